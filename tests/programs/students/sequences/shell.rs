//! Writes the model's folder to the disk, and types its commands. `docker` is a link to our program, or to the one that
//! `CLUSTER_BINARY` names.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::process::{Child, Command as Process, Stdio};

use serde_json::{Map, Value, json};

use super::image_files::{DATABASE, ORIGINAL, REMOVED, removal_script};
use crate::docker_model::folder::{Declaration, Folder, Mount, Service};
use crate::docker_model::{BUILDER, Name, PROFILE, PROJECT, SERVICES};
use crate::students::volume_project::{Network, Project};
use crate::support::{BINARY, clean, exit_code};

/// Each service prints this when it starts.
pub const GREETING: &str = "hello from the service";
const SHARED_IMAGE: &str = "kv";
const OUTPUT: &str = "../output";
const DOCKER: &str = "../docker";

pub struct Shell {
    pub project: Project,
    services_with_run: Vec<Name>,
}

impl Shell {
    pub fn new(network: Network, services_with_run: Vec<Name>) -> Shell {
        let project = Project::new(network);
        let program = std::env::var("CLUSTER_BINARY").unwrap_or(BINARY.to_owned());
        symlink(fs::canonicalize(program).unwrap(), project.path(DOCKER)).unwrap();

        // The other bound folder does not exist yet.
        project.write("papers/of-the-user/note", "mine");
        Shell {
            project,
            services_with_run,
        }
    }

    pub fn save(&self, folder: &Folder) {
        let mut services = Map::new();
        for (&name, service) in &folder.file.services {
            self.save_code(name, folder.code[name]);
            services.insert(name.to_owned(), self.service(name, service));
        }

        let mut volumes = Map::new();
        for (&key, declaration) in &folder.file.volumes {
            let settings = match declaration {
                Declaration::Plain => json!({}),
                Declaration::Renamed(name) => json!({"name": name}),
                Declaration::External(name) => json!({"name": name, "external": true}),
            };
            volumes.insert(key.to_owned(), settings);
        }

        let file = json!({"name": PROJECT, "services": services, "volumes": volumes});
        self.project.write(folder.file.name, &format!("{file:#}"));
    }

    pub fn touch(&self, folder: &Folder) {
        for service in SERVICES {
            for (path, text) in self.code(service, folder.code[service]) {
                self.project.write(&path, &text);
            }
        }
    }

    fn save_code(&self, service: Name, version: usize) {
        for (path, text) in self.code(service, version) {
            if self.project.read(&path) != text {
                self.project.write(&path, &text);
            }
        }
    }

    /// The text of each file in the build context, by its path.
    fn code(&self, service: Name, version: usize) -> BTreeMap<String, String> {
        let mut dockerfile = "FROM python:3\nWORKDIR /app\nCOPY . .\n".to_owned();
        if self.services_with_run.contains(&service) {
            dockerfile.push_str("RUN touch built\n");
        }

        let removal = removal_script();
        let start = format!(
            "{removal}\necho $VARIABLE >variable\necho {GREETING}\nexec python3 -S files.py\n"
        );

        let files = [
            ("Dockerfile", dockerfile),
            ("files.py", self.project.read("files.py")),
            ("start.sh", start),
            ("version", version.to_string()),
            (DATABASE, ORIGINAL.to_owned()),
            (REMOVED, String::new()),
        ];
        files
            .map(|(name, text)| (format!("{service}/{name}"), text))
            .into()
    }

    fn service(&self, name: Name, service: &Service) -> Value {
        let mounts = service.configuration.mounts.iter();
        let mounts = mounts.map(|(&target, mount)| match mount {
            Mount::Anonymous => target.to_owned(),
            Mount::Named(key) => format!("{key}:{target}"),
            Mount::Bind(folder) => format!("./{folder}:{target}"),
        });

        let mut settings = json!({
            "command": "sh start.sh",
            "ports": [format!("{}:8000", self.project.port(name))],
            "environment": {"PORT": 8000, "VARIABLE": service.configuration.variable},
            "volumes": Vec::from_iter(mounts),
            "depends_on": service.depends_on.as_slice(),
            "profiles": service.has_profile.then_some(PROFILE).as_slice(),
        });

        let shares_image = service.configuration.shares_image;
        if !shares_image {
            settings["build"] = json!(name);
        }
        if shares_image || name == BUILDER {
            settings["image"] = json!(SHARED_IMAGE);
        }
        settings
    }

    pub fn spawn(&self, folder: &Folder, words: &[&str]) -> Child {
        let home = fs::canonicalize(self.project.path("..")).unwrap();
        let profiles = if folder.profile_is_on { PROFILE } else { "" };
        let output = fs::File::create(self.project.path(OUTPUT)).unwrap();

        let mut process = Process::new(self.project.path(DOCKER));
        clean(&mut process, &home);
        process.env("HOME", home).env("COMPOSE_PROFILES", profiles);
        process.current_dir(self.project.path(""));

        process.args(["compose", "--network", self.project.network.name()]);
        process.args(["-f", folder.file.name]).args(words);

        process.stdin(Stdio::null());
        process.stderr(output.try_clone().unwrap()).stdout(output);
        process.spawn().unwrap()
    }

    pub fn succeeds(&self, folder: &Folder, words: &[&str]) -> bool {
        exit_code(&mut self.spawn(folder, words)) == Some(0)
    }

    /// What the last command has printed so far.
    pub fn output(&self) -> String {
        self.project.read(OUTPUT)
    }

    pub fn answers(&self, service: Name) -> bool {
        let url = format!(
            "http://127.0.0.1:{}/app/version",
            self.project.port(service)
        );
        !crate::support::get(&url).is_empty()
    }
}
