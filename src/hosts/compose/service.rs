//! Reads one entry of `services`, in the short and the long spellings of its settings.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;

use serde_json::Value;

use super::building::BuiltImage;
use super::keys::Level;
use super::{Env, Project, env_file, lifecycle, paths, read, words};
use crate::base::text::join;
use crate::hosts::student::ServiceSettings;

const TMPFS_WARNING: &str =
    "warning: a tmpfs keeps its files when its node is killed, unlike in Docker; use kill --wipe";

pub(super) struct Service {
    pub(super) name: String,
    /// The names under which other services reach this one.
    pub(super) hosts: Vec<String>,
    /// `SERVICE:ALIAS`: the names that only this service uses for others.
    pub(super) links: Vec<String>,
    pub(super) image: Option<String>,
    pub(super) build: Option<Build>,
    pub(super) entrypoint: Option<Vec<String>>,
    pub(super) command: Option<Vec<String>>,
    pub(super) working_dir: Option<String>,
    pub(super) env: Env,
    pub(super) ports: Vec<Port>,
    pub(super) volumes: Vec<Volume>,
    pub(super) settings: ServiceSettings,
    /// Only a private network uses the rest.
    pub(super) is_node: bool,
    pub(super) hostname: String,
    pub(super) addresses: Vec<Ipv4Addr>,
}

#[derive(Clone)]
pub(super) struct Build {
    pub(super) context: PathBuf,
    pub(super) file_name: String,
    pub(super) text: String,
    pub(super) target: Option<String>,
    pub(super) args: Env,
    /// Where a build without namespaces has installed packages and programs. `context` is then its copy.
    pub(super) tools: Option<PathBuf>,
    pub(super) image: Option<Arc<BuiltImage>>,
}

pub(super) struct Port {
    pub(super) target: u16,
    pub(super) published: Option<u16>,
}

pub(super) struct Volume {
    /// The path on this machine, for a bind mount.
    pub(super) source: Option<PathBuf>,
    /// The name of the volume or the path of the mount, as written. Empty for an anonymous volume.
    pub(super) name: String,
    pub(super) target: PathBuf,
    pub(super) is_read_only: bool,
    pub(super) is_tmpfs: bool,
}

/// Programs may talk through a volume that they share. A mount of the project's code says nothing about that.
pub(super) fn warn_of_shared_volumes<'a>(
    services: impl IntoIterator<Item = &'a Service>,
    except: &[&str],
    project: &mut Project,
) {
    let mut users = BTreeMap::new();
    for service in services {
        for volume in &service.volumes {
            let is_data = volume.source.is_none() || paths::looks_like_data(&volume.target);
            if is_data
                && !volume.is_read_only
                && !volume.name.is_empty()
                && !except.contains(&volume.name.as_str())
                && *users.entry(&volume.name).or_insert(&service.name) != &service.name
            {
                project.note(format!(
                    "warning: in Docker the services share the volume {}, and here each node has its own",
                    volume.name
                ));
            }
        }
    }
}

/// One service may build the image that the others name. That may be one of `omitted`.
pub(super) fn share_builds(services: &mut [Service], omitted: &[Service]) {
    let image = |service: &Service| {
        Some(
            service
                .image
                .as_ref()?
                .trim_end_matches(":latest")
                .to_owned(),
        )
    };
    let builds = services.iter().chain(omitted).rev();
    let builds = BTreeMap::from_iter(builds.filter_map(|it| Some((image(it)?, it.build.clone()?))));
    for service in services
        .iter_mut()
        .filter(|service| service.build.is_none())
    {
        service.build = image(service).and_then(|name| builds.get(&name).cloned());
    }
}

impl Service {
    /// Returns `None` for a service that Compose would not start.
    pub(super) fn parse(
        name: &str,
        entry: &Value,
        project: &mut Project,
    ) -> Result<Option<Service>, String> {
        if !entry.is_object() {
            return Err("it has no settings; check the indentation".to_owned());
        }
        if !is_started(name, entry, project)? {
            project.note(format!(
                "note: the service {name} does not start, because of its profiles or replicas"
            ));
            return Ok(None);
        }
        if let Some(mode) = text(entry, "network_mode")?.filter(|mode| mode != "bridge") {
            return Err(format!(
                "`network_mode: {mode}` is not supported, because no fault could reach such a service; name each peer as SERVICE:PORT"
            ));
        }
        project.check_keys(entry, Level::Service)?;

        let settings = lifecycle::read(name, entry, project)?;
        let hosts = hosts(name, entry)?;
        if !entry["tmpfs"].is_null() {
            project.note(TMPFS_WARNING.to_owned());
        }
        let volumes = items(&entry["volumes"])
            .iter()
            .map(|item| volume(item, project));
        Ok(Some(Service {
            volumes: volumes.collect::<Result<_, _>>()?,
            name: name.to_owned(),
            is_node: true,
            settings,
            hostname: text(entry, "hostname")?.unwrap_or(name.to_owned()),
            addresses: hosts.iter().filter_map(|it| it.parse().ok()).collect(),
            hosts,
            links: texts(entry, "links")?,
            image: text(entry, "image")?,
            build: build(&entry["build"], project)?,
            entrypoint: command(entry, "entrypoint", project)?,
            command: command(entry, "command", project)?,
            working_dir: text(entry, "working_dir")?,
            env: environment(entry, project)?,
            ports: ports(entry, project)?,
        }))
    }
}

fn is_started(name: &str, entry: &Value, project: &Project) -> Result<bool, String> {
    let active = project
        .variables
        .get("COMPOSE_PROFILES")
        .map_or("", String::as_str);
    let is_active = |profile: &String| {
        active
            .split(',')
            .any(|name| name.trim() == profile || name == "*")
    };
    let profiles = texts(entry, "profiles")?;
    let is_chosen = project.chosen.iter().any(|chosen| chosen == name);
    if !is_chosen && !profiles.is_empty() && !profiles.iter().any(is_active) {
        return Ok(false);
    }
    match text(entry, "scale")?
        .or(text(&entry["deploy"], "replicas")?)
        .as_deref()
    {
        None | Some("1") => Ok(true),
        Some("0") => Ok(false),
        Some(count) => Err(format!(
            "{count} replicas would share one name and one NODE_ID; write one service for each node"
        )),
    }
}

pub(super) fn hosts(name: &str, entry: &Value) -> Result<Vec<String>, String> {
    let mut hosts = vec![name.to_owned()];
    hosts.extend(text(entry, "container_name")?);
    hosts.extend(text(entry, "hostname")?);
    for (_, network) in entry["networks"].as_object().into_iter().flatten() {
        hosts.extend(texts(network, "aliases")?);
        hosts.extend(text(network, "ipv4_address")?);
    }
    Ok(hosts)
}

fn build(entry: &Value, project: &mut Project) -> Result<Option<Build>, String> {
    let context = match entry {
        Value::Null => return Ok(None),
        Value::Object(_) => text(entry, "context")?.unwrap_or_default(),
        _ => scalar(entry, "build")?,
    };
    if context.contains("://") || context.starts_with("git@") {
        return Err(format!(
            "`build` names {context}, and nothing is downloaded; clone it, and name its directory"
        ));
    }
    project.check_keys(entry, Level::Build)?;
    let context = paths::join(&project.directory, &context);
    if !context.is_dir() {
        return Err(format!(
            "`build` names {}, which is no directory",
            context.display()
        ));
    }
    let default = ["Dockerfile", "dockerfile"]
        .into_iter()
        .find(|name| context.join(name).exists());
    let file_name =
        text(entry, "dockerfile")?.unwrap_or(default.unwrap_or("Dockerfile").to_owned());
    let mut args = Env::new();
    assign(entry, "args", &project.variables, &mut args)?;
    Ok(Some(Build {
        text: text(entry, "dockerfile_inline")?
            .map_or_else(|| read(&context.join(&file_name)), Ok)?,
        target: text(entry, "target")?,
        context,
        file_name,
        args,
        tools: None,
        image: None,
    }))
}

fn environment(entry: &Value, project: &mut Project) -> Result<Env, String> {
    let (mut own, mut env) = (Env::new(), Env::new());
    assign(entry, "environment", &project.variables, &mut own)?;
    for file in items(&entry["env_file"]) {
        let path = paths::join(
            &project.directory,
            scalar(file.get("path").unwrap_or(file), "env_file")?,
        );
        if text(file, "required")?.as_deref() == Some("false") && !path.exists() {
            continue;
        }
        if file["format"] == "raw" {
            env_file::load_raw(&path, &project.variables, &mut env)?;
        } else {
            env_file::load(
                &path,
                &[&project.variables, &own],
                &mut env,
                &mut project.interpolator,
            )?;
        }
    }
    assign(entry, "environment", &project.variables, &mut env)?;
    if let Some(name) = text(entry, "hostname")? {
        env.entry("HOSTNAME".to_owned()).or_insert(name);
    }
    Ok(env)
}

/// Applies a list of `NAME=VALUE`, or a map, to `env`. A name without a value takes that of `outer`.
fn assign(entry: &Value, key: &str, outer: &Env, env: &mut Env) -> Result<(), String> {
    let mut set = |name: &str, value: Option<String>| {
        if name.is_empty() || name.contains(|c: char| c == '=' || c.is_whitespace()) {
            return Err(format!(
                "`{key}` has the invalid name {name:?}; write `- NAME=VALUE` or `NAME: VALUE`"
            ));
        }
        match value.or_else(|| outer.get(name).cloned()) {
            Some(value) => env.insert(name.to_owned(), value),
            None => env.remove(name),
        };
        Ok(())
    };
    match &entry[key] {
        Value::Object(map) => map
            .keys()
            .try_for_each(|name| set(name, text(&entry[key], name)?)),
        list @ (Value::Array(_) | Value::Null) if !items(list).iter().any(Value::is_object) => {
            texts(entry, key)?
                .iter()
                .try_for_each(|item| match item.split_once('=') {
                    Some((name, value)) => set(name, Some(value.to_owned())),
                    None => set(item, None),
                })
        }
        _ => Err(format!(
            "`{key}` needs lines of `- NAME=VALUE` or of `NAME: VALUE`"
        )),
    }
}

fn ports(entry: &Value, project: &mut Project) -> Result<Vec<Port>, String> {
    let mut ports = Vec::new();
    for item in items(&entry["ports"]).iter().chain(items(&entry["expose"])) {
        let short = short_port(item)?;
        let (numbers, protocol) = short.split_once('/').unwrap_or((&short, "tcp"));
        if !protocol.eq_ignore_ascii_case("tcp") {
            project.ignored.insert(format!("port {short}"));
            continue;
        }
        let number = |text: &str| {
            text.parse::<u16>().map_err(|_| {
            format!("cannot use the port {short:?}: a port is one number, up to 65535; write it as \"4001:4000\"")
        })
        };
        let mut fields = numbers.rsplitn(3, ':');
        let target = number(fields.next().unwrap_or_default())?;
        // Any port of a published range will do.
        let published = fields.next().and_then(|range| range.split('-').next());
        let published = published
            .filter(|port| !["", "0"].contains(port))
            .map(number)
            .transpose()?;
        if let Some(host) = fields.next().filter(|host| *host != "127.0.0.1") {
            project
                .ignored
                .insert(format!("the address {host} in ports"));
        }
        ports.push(Port { target, published });
    }
    Ok(ports)
}

fn short_port(item: &Value) -> Result<String, String> {
    if !item.is_object() {
        return scalar(item, "ports");
    }
    Ok(format!(
        "{}{}:{}/{}",
        text(item, "host_ip")?
            .map(|host| host + ":")
            .unwrap_or_default(),
        text(item, "published")?.unwrap_or_default(),
        text(item, "target")?
            .ok_or("an entry of `ports` has no `target`; write it as \"4001:4000\"")?,
        text(item, "protocol")?.as_deref().unwrap_or("tcp"),
    ))
}

fn volume(item: &Value, project: &mut Project) -> Result<Volume, String> {
    if item["type"] == "tmpfs" {
        project.note(TMPFS_WARNING.to_owned());
    }
    let on_machine = |source: &str| match (source.strip_prefix('~'), project.variables.get("HOME"))
    {
        (Some(inside), Some(home)) => paths::join(home, inside.trim_start_matches('/')),
        _ => paths::join(&project.directory, source),
    };
    if item.is_object() {
        return Ok(Volume {
            source: text(item, "source")?
                .as_deref()
                .filter(|_| item["type"] == "bind")
                .map(on_machine),
            target: paths::join(
                "/",
                text(item, "target")?.ok_or("an entry of `volumes` has no `target`")?,
            ),
            name: text(item, "source")?.unwrap_or_default(),
            is_read_only: item["read_only"] == true,
            is_tmpfs: item["type"] == "tmpfs",
        });
    }
    let short = scalar(item, "volumes")?;
    let (source, rest) = short.split_once(':').unwrap_or(("", &short));
    let (target, modes) = rest.split_once(':').unwrap_or((rest, ""));
    Ok(Volume {
        source: source
            .starts_with(['.', '/', '~'])
            .then(|| on_machine(source)),
        target: paths::join("/", target),
        name: source.to_owned(),
        is_read_only: modes.split(',').any(|mode| mode == "ro"),
        is_tmpfs: false,
    })
}

fn command(entry: &Value, key: &str, project: &mut Project) -> Result<Option<Vec<String>>, String> {
    let line = match &entry[key] {
        Value::Null => return Ok(None),
        Value::String(line) => line,
        _ => return texts(entry, key).map(Some),
    };
    let advice = "for a shell, write sh -c '…'";
    let (words, dropped) = words::split(line).ok_or(format!(
        "`{key}` has a quote that is not closed, or a parenthesis; {advice}"
    ))?;
    if !dropped.is_empty() {
        project.note(format!(
            "warning: `{key}` ends before {:.60}, as in Docker; {advice}",
            format!("{:?}", dropped.trim())
        ));
    }
    Ok(Some(words))
}

pub(super) fn items(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        _ => std::slice::from_ref(value),
    }
}

fn texts(entry: &Value, key: &str) -> Result<Vec<String>, String> {
    items(&entry[key])
        .iter()
        .map(|item| scalar(item, key))
        .collect()
}

pub(super) fn text(entry: &Value, key: &str) -> Result<Option<String>, String> {
    (!entry[key].is_null())
        .then(|| scalar(&entry[key], key))
        .transpose()
}

fn scalar(value: &Value, key: &str) -> Result<String, String> {
    match value {
        Value::String(text) if !text.contains('\0') => Ok(text.clone()),
        Value::Number(_) | Value::Bool(_) => Ok(value.to_string()),
        _ => Err(format!(
            "`{key}` needs text, and has {:.60}",
            value.to_string()
        )),
    }
}

/// Fails if services would wait for each other for ever.
pub(super) fn check_order(services: &[Service]) -> Result<(), String> {
    let mut waiting = Vec::from_iter(services);

    while !waiting.is_empty() {
        let names = Vec::from_iter(waiting.iter().map(|service| &service.name));
        waiting.retain(|service| {
            let mut dependencies = service.settings.dependencies.keys();
            dependencies.any(|name| names.contains(&name))
        });

        if waiting.len() == names.len() {
            return Err(format!(
                "`depends_on` has a cycle among {}",
                join(names, ", ")
            ));
        }
    }
    Ok(())
}
