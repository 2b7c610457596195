//! A project for the tests of volumes. Its services show and store any of their files.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::support::stored_ports::own_range;
use crate::support::{Home, ask, cluster_in, free_ports};

/// The services are called `a` to `h`, or begin with such a letter. That letter decides the published port.
const MOST_SERVICES: u16 = 8;
pub const VOLUMES: [&str; 6] = ["first", "second", "third", "fourth", "fifth", "sixth"];
/// Without a `RUN`, each start would take the present files of the project.
const DOCKERFILE: &str = "FROM python:3\nWORKDIR /app\nCOPY . .\nRUN touch built\nCMD [\"python3\", \"-S\", \"files.py\"]\n";

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Network {
    Private,
    Shared,
}

impl Network {
    pub fn name(self) -> &'static str {
        match self {
            Network::Private => "private",
            Network::Shared => "shared",
        }
    }
}

pub struct Project {
    home: Home,
    pub network: Network,
    first_port: u16,
    /// A command may run in a thread that gives up its own range before the project ends.
    stored_ports: String,
    /// Further variables of the user's shell.
    pub shell: Vec<(&'static str, &'static str)>,
}

impl Project {
    pub fn new(network: Network) -> Project {
        let project = Project {
            home: Home::new(),
            network,
            first_port: free_ports(MOST_SERVICES),
            stored_ports: own_range().unwrap_or_default(),
            shell: Vec::new(),
        };
        project.write("Dockerfile", DOCKERFILE);
        project.write("files.py", include_str!("nodes/files.py"));
        project
    }

    /// The folder above the project is the user's home directory.
    pub fn path(&self, file: &str) -> PathBuf {
        self.home.path().join("shop").join(file)
    }

    pub fn write(&self, file: &str, text: &str) {
        let path = self.path(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    pub fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).unwrap_or("absent".to_owned())
    }

    /// Returns all that is in a folder of the user, apart from our own results. A folder has no text.
    pub fn snapshot(&self, folder: &str) -> BTreeMap<PathBuf, Option<String>> {
        let mut all = BTreeMap::new();
        add_entries(&self.path(folder), &mut all);
        all
    }

    pub fn port(&self, service: &str) -> u16 {
        self.first_port + u16::from(service.as_bytes()[0] - b'a')
    }

    /// Returns the line of a service. Spaces separate its `mounts`, and `variables` are further entries of a map.
    pub fn service(&self, name: &str, mounts: &str, variables: &str) -> String {
        let port = self.port(name);
        let mounts = Vec::from_iter(mounts.split_whitespace());
        format!(
            "  {name}: {{build: ., ports: ['{port}:8000'], volumes: {mounts:?}, environment: {{PORT: 8000, {variables}}}}}\n"
        )
    }

    /// Writes the Compose file. The volume `outside` is external.
    pub fn define(&self, services: &[String]) {
        let volumes = VOLUMES.map(|name| format!("  {name}:\n")).concat();
        let services = services.concat();
        let file =
            format!("services:\n{services}volumes:\n{volumes}  outside: {{external: true}}\n");
        self.write("compose.yaml", &file);
    }

    /// Returns the standard output, and then the standard error.
    #[track_caller]
    pub fn exits(&self, exit: i32, line: &str) -> String {
        let words = Vec::from_iter(line.split_whitespace());
        let mut command = cluster_in(self.home.path(), &words);
        command.env("HOME", self.home.path());
        command.env("CLUSTER_STORED_PORTS", &self.stored_ports);
        command.envs(self.shell.iter().copied());
        let output = command.current_dir(self.path("")).output().unwrap();

        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(exit), "{line}: {text}");
        text
    }

    #[track_caller]
    pub fn run(&self, line: &str) -> String {
        self.exits(0, line)
    }

    #[track_caller]
    pub fn up(&self, flags: &str) -> String {
        let network = self.network.name();
        self.run(&format!("compose --network {network} up -d {flags}"))
    }

    #[track_caller]
    pub fn wipe(&self, service: &str) {
        self.run(&format!("kill {service} --wipe"));
        self.run(&format!("revive {service}"));
    }

    /// Returns the text of a file, `absent`, or a list such as `one=1 two=2` for a folder.
    pub fn get(&self, service: &str, path: &str) -> String {
        self.request(service, "GET", path, "")
    }

    #[track_caller]
    pub fn put(&self, service: &str, path: &str, text: &str) {
        assert_eq!(self.request(service, "PUT", path, text), "stored", "{path}");
    }

    pub fn request(&self, service: &str, method: &str, path: &str, text: &str) -> String {
        let url = format!("http://127.0.0.1:{}", self.port(service));
        let (status, head, body) = ask(&url, method, path, text.as_bytes());
        assert_eq!(status, 200, "{method} {path} at {service}: {head}{body}");
        body
    }
}

fn add_entries(folder: &Path, all: &mut BTreeMap<PathBuf, Option<String>>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.ends_with(".cluster-build") {
            continue;
        }

        if path.is_dir() {
            add_entries(&path, all);
        }
        all.insert(path.clone(), fs::read_to_string(path).ok());
    }
}
