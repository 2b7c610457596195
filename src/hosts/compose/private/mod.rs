//! Describes services that run in private networks. Their commands, variables and files stay as they are.
//!
//! Each gets what Docker would add: an address, `/etc/hosts`, and the directories that every image has.

pub(super) mod images;
mod roles;
mod variables;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::Path;

use super::container::{self, Container};
use super::dockerfile::BIN_DIRECTORIES;
use super::service::{self, Service};
use super::{Members, Project, in_service, literals, paths};
use crate::base::text::join;
use crate::hosts::student::{BorrowedVolume, Entry, Files, Isolation, Launch};
use crate::os::process::find_program;

const SUBNET: Ipv4Addr = Ipv4Addr::new(172, 30, 0, 0);
/// Nothing listens there, so an unknown name fails at once.
const DNS_SERVER: &str = "127.0.0.11";
/// A program may write into these without making them.
const DIRECTORIES: [&str; 10] = [
    "/etc",
    "/home",
    "/mnt",
    "/opt",
    "/run",
    "/srv",
    "/var/cache",
    "/var/lib",
    "/var/log",
    "/var/tmp",
];
/// Comes first in `PATH`, and has links to the project's programs and to those that the machine calls otherwise.
const OWN_PROGRAMS: &str = "/.cluster/bin";
const OTHER_NAMES: [(&str, &str); 2] = [("python", "python3"), ("ash", "sh")];
/// These only pass signals on, and the supervisor does that itself.
const INIT_PROGRAMS: [&str; 2] = ["dumb-init", "tini"];
/// The values of an image name installations that the machine has elsewhere.
const IMAGE_VARIABLES: [&str; 3] = ["JAVA_HOME", "PYTHONHOME", "VIRTUAL_ENV"];

/// By the names of the volumes.
type LentVolumes<'a> = BTreeMap<&'a str, LentVolume<'a>>;

/// A volume that lies among the files of one service, and that others mount too.
struct LentVolume<'a> {
    /// The position of that service.
    owner: usize,
    path: &'a Path,
}

impl Project {
    pub(super) fn isolate(&mut self, services: &[Service]) -> Result<Members, String> {
        let (services, mut containers) = self.containers_in_order(services)?;
        let count = services.iter().filter(|service| service.is_node).count();
        containers.iter_mut().for_each(prefer_published_port);
        self.choose_ids(&mut containers, count)?;

        let lent = self.share_volumes(&services, &mut containers, count);
        let (addresses, gateway) = addresses(&services)?;
        variables::complete(&mut containers, self);

        let mut nodes = Vec::new();
        for (position, mut own) in containers.into_iter().enumerate() {
            let service = services[position];
            self.warn_of_dns_server(&own);

            let borrowed = borrowed_volumes(position, service, &lent);
            for volume in &borrowed {
                own.files.add_directory(&volume.target);
            }

            if !service.is_node {
                own.id = container::id_by_name(&own.name)?;
            }

            let hosts = hosts_file(position, &services, &addresses, gateway);
            self.complete_command(&mut own);
            self.complete_variables(&mut own, &service.hostname);
            complete_files(&mut own.files, &service.hostname, hosts);

            let isolation = Isolation {
                command: own.command.clone(),
                env: own.env.clone(),
                hostname: service.hostname.clone(),
                hosts: [own.hosts.clone(), vec![addresses[position][0].to_string()]].concat(),
                addresses: addresses[position].clone(),
                gateway,
                port: own.port,
                is_port_certain: own.published_port.is_some() || own.env.contains_key("PORT"),
                borrowed,
                is_installed: own.server.is_some(),
            };
            nodes.push(own.into_program(Launch::Private(isolation)));
        }

        let beside = nodes.split_off(count);
        if !beside.is_empty() && !self.only_runs {
            self.note(format!(
                "note: these services are no nodes, so they run without faults: {}; to choose the nodes yourself: cluster up --compose . --services NAMES",
                join(beside.iter().map(|service| &service.id), ", ")
            ));
        }
        Ok(Members { nodes, beside })
    }

    /// Returns the services that can run, and the container of each. The nodes come first.
    fn containers_in_order<'a>(
        &mut self,
        services: &'a [Service],
    ) -> Result<(Vec<&'a Service>, Vec<Container>), String> {
        let mut all = Vec::new();
        for service in services {
            let container = Container::new(service, self);
            match container.map_err(|why| in_service(&service.name)(why.to_string())) {
                Ok(container) => all.push((service, container)),
                Err(why) if service.is_node => return Err(why),
                Err(why) => self.note(format!("warning: left out: {why}")),
            }
        }

        all.sort_by_key(|(service, container)| (!service.is_node, container.id.clone()));
        Ok(all.into_iter().unzip())
    }

    /// The configuration of nginx often names it, and then reads no `/etc/hosts`.
    fn warn_of_dns_server(&mut self, container: &Container) {
        if container.server.is_none() {
            return;
        }

        let texts = literals::texts(container);
        if texts.iter().any(|(_, text)| text.contains(DNS_SERVER)) {
            self.note(format!(
                "warning: {} asks Docker's DNS server ({DNS_SERVER}), which does not exist here; write the names of the services without a variable and a `resolver`, or use Docker or Podman",
                container.name
            ));
        }
    }

    /// The first `nodes` of the containers are the nodes. Docker does not mind if they share a `NODE_ID`.
    fn choose_ids(&self, containers: &mut [Container], nodes: usize) -> Result<(), String> {
        let nodes = &mut containers[..nodes];
        if self.only_runs && container::check_distinct(nodes).is_err() {
            for node in nodes.iter_mut() {
                node.id = container::id_by_name(&node.name)?;
            }
        }

        container::check_distinct(nodes)
    }

    /// Real mounts share a volume by themselves. For copies, this returns [`lent_volumes`].
    fn share_volumes<'a>(
        &mut self,
        services: &[&'a Service],
        containers: &mut [Container],
        nodes: usize,
    ) -> LentVolumes<'a> {
        if let Some(volumes) = &self.volumes {
            volumes.mount_all(containers, nodes);
            return BTreeMap::new();
        }

        let lent = lent_volumes(services);
        let names = Vec::from_iter(lent.keys().copied());
        service::warn_of_shared_volumes(services.iter().copied(), &names, self);
        lent
    }

    fn complete_command(&mut self, own: &mut Container) {
        if let Some(server) = own.server {
            server.prepare(&mut own.command, &mut own.files);
            self.note(format!(
                "note: your installed {} runs in place of its image",
                server.program()
            ));
        }
        find_own_program(own);
    }

    fn complete_variables(&self, own: &mut Container, hostname: &str) {
        let search_path = self.search_path(own);

        let Container { env, files, .. } = own;
        env.retain(|name, value| {
            let is_in_build = files.is_built && files.has_contents(value.as_ref());
            !IMAGE_VARIABLES.contains(&name.as_str()) || is_in_build
        });

        env.insert("PATH".to_owned(), search_path);
        env.entry("HOME".to_owned()).or_insert("/root".to_owned());
        env.entry("HOSTNAME".to_owned())
            .or_insert(hostname.to_owned());
    }

    /// The project's programs come first, and then the machine's in their usual order.
    fn search_path(&self, own: &mut Container) -> String {
        let mut links = Vec::new();
        for (name, other) in OTHER_NAMES
            .iter()
            .filter(|(name, _)| find_program(name).is_none())
        {
            links.extend(find_program(other).map(|path| (Path::new(name).to_owned(), path)));
        }
        for (path, _) in own.files.origins() {
            let places = BIN_DIRECTORIES
                .iter()
                .filter_map(|it| path.strip_prefix(it).ok());
            links.extend(places.map(|name| (name.to_owned(), path.to_owned())));
        }
        for (name, target) in links {
            own.files
                .insert(&Path::new(OWN_PROGRAMS).join(name), Entry::Link(target));
        }
        let is_own = |path: &&Path| {
            own.files.is_directory(path) && !BIN_DIRECTORIES.iter().any(|it| path == it)
        };
        let ours = own.image_path().filter(is_own).filter_map(Path::to_str);
        let machine = self.variables.get("PATH").map(String::as_str);
        join(
            ours.chain([OWN_PROGRAMS])
                .chain(machine)
                .chain(BIN_DIRECTORIES),
            ":",
        )
    }
}

/// Adds the directories that every image has, and the files that Docker writes. `hosts` is the text of `/etc/hosts`.
fn complete_files(files: &mut Files, hostname: &str, hosts: String) {
    files.become_root();
    for directory in DIRECTORIES {
        files.add_directory(Path::new(directory));
    }

    let texts = [
        ("/etc/hostname", format!("{hostname}\n")),
        ("/etc/hosts", hosts),
        // Several services may have one alias.
        ("/etc/host.conf", "multi on\n".to_owned()),
        ("/etc/resolv.conf", format!("nameserver {DNS_SERVER}\n")),
    ];
    for (path, text) in texts {
        files.insert(Path::new(path), Entry::Text(text));
    }

    if !files.contains(Path::new("/var/run")) {
        files.insert(Path::new("/var/run"), Entry::Link("../run".into()));
    }
}

/// Clients can use only a published port, whatever `PORT` says.
fn prefer_published_port(own: &mut Container) {
    if own.published_port.is_none()
        && let Some(first) = own.settings.publications.first()
    {
        own.published_port = Some(first.outer);
        own.port = Some(first.inner);
    }
}

/// The base image may have a program at another path than the machine. One that should come from the project must not
/// come from the machine.
fn find_own_program(own: &mut Container) {
    if INIT_PROGRAMS
        .iter()
        .any(|it| Path::new(&own.command[0]).ends_with(it))
    {
        let start = own
            .command
            .iter()
            .skip(1)
            .position(|word| !word.starts_with('-'));
        own.command.drain(..start.map_or(0, |it| it + 1));
    }
    let word = &own.command[0];
    let (name, path) = (
        word.rsplit('/').next().unwrap_or(word),
        paths::join(&own.workdir, word),
    );
    let is_python = name.starts_with("python");
    own.command[0] = match own.missing_copy(word) {
        _ if word.contains('/') && own.files.contains(&path) => return,
        Some(path) => path.display().to_string(),
        None if name.starts_with("python3") && find_program(name).is_none() => "python3".to_owned(),
        None if is_python
            || word.starts_with('/') && !path.exists() && !own.is_in_workdir(&path) =>
        {
            name.to_owned()
        }
        None => return,
    };
}

/// Returns the addresses of each service, and the gateway. Those that the file leaves open follow its first one.
fn addresses(services: &[&Service]) -> Result<(Vec<Vec<Ipv4Addr>>, Ipv4Addr), String> {
    let (mut all, mut taken) = (Vec::new(), BTreeSet::new());
    for service in services {
        let is_unusable = |it: &&Ipv4Addr| {
            it.is_loopback() || it.is_multicast() || it.is_unspecified() || it.is_broadcast()
        };
        if let Some(address) = service
            .addresses
            .iter()
            .find(|it| is_unusable(it) || !taken.insert(**it))
        {
            return Err(in_service(&service.name)(format!(
                "it cannot have the ipv4_address {address}; give each service its own, such as 10.5.0.2"
            )));
        }
        all.push(service.addresses.clone());
    }
    let [a, b, c, _] = taken.first().unwrap_or(&SUBNET).octets();
    let mut free = (1..255)
        .map(|d| Ipv4Addr::new(a, b, c, d))
        .filter(|it| !taken.contains(it));
    let mut next = || free.next().ok_or("its services have too many addresses");
    let gateway = next()?;
    for addresses in all.iter_mut().filter(|it| it.is_empty()) {
        addresses.push(next()?);
    }
    Ok((all, gateway))
}

/// The service's own host name leads only to itself, even if others have it too.
fn hosts_file(
    own: usize,
    services: &[&Service],
    addresses: &[Vec<Ipv4Addr>],
    gateway: Ipv4Addr,
) -> String {
    let mut text = "127.0.0.1 localhost\n::1 ip6-localhost ip6-loopback\n".to_owned();
    for position in [own]
        .into_iter()
        .chain((0..services.len()).filter(|it| *it != own))
    {
        let service = services[position];
        let mut known =
            BTreeSet::from_iter((position != own).then_some(services[own].hostname.as_str()));
        let links = services[own].links.iter();
        let aliases = links.filter_map(|it| it.strip_prefix(&service.name)?.strip_prefix(':'));
        let names = [&service.hostname]
            .into_iter()
            .chain(&service.hosts)
            .chain([&service.settings.container])
            .chain(&service.settings.former_container)
            .map(String::as_str);
        let is_name =
            |name: &&str| name.parse::<Ipv4Addr>().is_err() && !name.contains(char::is_whitespace);
        let names = join(
            names
                .chain(aliases)
                .filter(is_name)
                .filter(|it| known.insert(*it)),
            " ",
        );
        text += &format!("{} {names}\n", addresses[position][0]);
    }
    text + &format!("{gateway} host.docker.internal\n")
}

/// Returns the named volumes that a service beside the nodes shares with others, each with that service and its path
/// there. A volume that is one node's own disk stays with that node, so that a wipe reaches it.
fn lent_volumes<'a>(services: &[&'a Service]) -> LentVolumes<'a> {
    let mut lent = BTreeMap::new();
    for (position, service) in services.iter().enumerate().filter(|(_, it)| !it.is_node) {
        for volume in service
            .volumes
            .iter()
            .filter(|it| it.source.is_none() && !it.name.is_empty())
        {
            let of_nodes = services
                .iter()
                .filter(|it| it.is_node)
                .flat_map(|it| &it.volumes);
            if of_nodes
                .filter(|it| it.name == volume.name && !it.is_read_only)
                .count()
                != 1
            {
                lent.entry(volume.name.as_str()).or_insert(LentVolume {
                    owner: position,
                    path: &volume.target,
                });
            }
        }
    }
    lent
}

fn borrowed_volumes(position: usize, service: &Service, lent: &LentVolumes) -> Vec<BorrowedVolume> {
    let mut borrowed = Vec::new();
    for volume in &service.volumes {
        if let Some(lent) = lent.get(volume.name.as_str())
            && lent.owner != position
        {
            borrowed.push(BorrowedVolume {
                owner: lent.owner,
                path_at_owner: lent.path.to_owned(),
                target: volume.target.clone(),
            });
        }
    }
    borrowed
}
