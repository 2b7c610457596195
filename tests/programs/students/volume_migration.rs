//! Opens what version 0.3 has stored for a project. The tests write its files as that version left them.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use serde_json::{Map, Value, json};

use super::volume_project::{Network, Project};
use crate::support::{assert_has, free_ports};

const FOLDER: &str = ".cluster-build/projects/shop";

/// The files of version 0.3. All places are relative to its data directory.
struct Former<'a> {
    project: &'a Project,
    services: Vec<&'a str>,
    paths: Map<String, Value>,
}

impl<'a> Former<'a> {
    /// The first `nodes` of the services are nodes.
    fn new(project: &'a Project, services: &[&'a str], nodes: usize) -> Former<'a> {
        let former = Former {
            project,
            services: services.to_vec(),
            paths: Map::new(),
        };
        for number in 1..=services.len() {
            former.make_folder(&format!("node-{number}"));
            former.make_folder(&format!("node-{number}.files"));
        }

        let manifest = json!({
            "engine": "your-node",
            "nodes": Vec::from_iter((0..nodes).map(|position| former.ports(position, nodes))),
            "network": project.network.name(),
        });
        former.write("engine.json", &manifest.to_string());
        former
    }

    fn ports(&self, position: usize, nodes: usize) -> Value {
        let private = free_ports(1);
        let front = self.project.port(self.services[position]);
        let mut ports = json!({"client": {"private": private, "front": front}});
        if self.project.network == Network::Shared {
            for other in (0..nodes).filter(|other| *other != position) {
                let link = json!({"private": private, "front": free_ports(1)});
                ports[format!("from-{}", other + 1)] = link;
            }
        }
        ports
    }

    fn path(&self, place: &str) -> PathBuf {
        self.project.path(&format!("{FOLDER}/data/{place}"))
    }

    fn make_folder(&self, place: &str) {
        fs::create_dir_all(self.path(place)).unwrap();
    }

    fn write(&self, place: &str, text: &str) {
        self.project.write(&format!("{FOLDER}/data/{place}"), text);
    }

    /// Adds a place to the list, with whether `down -v` removes it.
    fn list(&mut self, place: &str, is_removable: bool) {
        self.paths.insert(place.to_owned(), is_removable.into());
        let list = json!({"services": self.services, "paths": self.paths});
        self.project
            .write(&format!("{FOLDER}/volumes.json"), &list.to_string());
    }

    fn volume(&mut self, place: &str, value: &str) {
        self.list(place, true);
        self.write(&format!("{place}/value"), value);
    }

    /// An external volume, or data in place of a bind mount.
    fn kept(&mut self, place: &str, value: &str) {
        self.list(place, false);
        self.write(&format!("{place}/value"), value);
    }

    /// On a shared network, a link at `target` leads to the directory of the node, which has the data.
    fn data_directory(&mut self, node: &str, target: &str, value: &str) {
        let place = format!("{node}.files{target}");
        if self.project.network == Network::Shared {
            fs::create_dir_all(self.path(&place).parent().unwrap()).unwrap();
            symlink(self.path(node), self.path(&place)).unwrap();
            self.list(node, true);
        }
        self.write(&format!("{place}/value"), value);
    }

    /// Ctrl-C leaves the files of the containers, which `down` removes.
    fn stop(&self) {
        for number in 1..=self.services.len() {
            self.make_folder(&format!("node-{number}.files/tmp"));
        }
    }
}

/// Each service and folder of [`store_everything`] that outlives `down`, with its value.
const LASTING: [(&str, &str, &str); 10] = [
    ("a", "/data", "outer"),
    ("a", "/data/kv", "part"),
    ("a", "/data/inner", "inner"),
    ("a", "/app/seed", "written"),
    ("a", "/ext", "external"),
    ("a", "/state", "in place"),
    ("a", "/shared", "of a"),
    ("b", "/shared", "of b"),
    ("b", "/conf", "at home"),
    ("b", "/data", "plain"),
];

fn store_everything(project: &Project) -> Former<'_> {
    project.write("seed/value", "seed");
    project.write("state/value", "mine");
    project.write("../conf/value", "mine");
    project.write("site/.gitkeep", "");
    let of_a = "first:/data second:/data/inner third:/app/seed outside:/ext ./state:/state fourth:/shared /spare ./site:/site";
    project.define(&[
        project.service("a", of_a, "DATA_DIR: /data/kv"),
        project.service("b", "~/conf:/conf fifth:/data fourth:/shared", ""),
    ]);

    let mut former = Former::new(project, &["a", "b"], 2);
    former.volume("node-1.files/data", "outer");
    former.data_directory("node-1", "/data/kv", "part");
    former.volume("node-1.files/data/inner", "inner");
    former.volume("node-1.files/app/seed", "written");
    former.kept("node-1.files/ext", "external");
    former.kept("node-1.files/state", "in place");
    former.volume("node-1.files/shared", "of a");

    // That version took `~/conf` for the name of a volume. As the first one, it was the node's data directory.
    former.data_directory("node-2", "/conf", "at home");
    former.list("node-2.files/conf", true);
    former.volume("node-2.files/data", "plain");
    former.volume("node-2.files/shared", "of b");
    former
}

#[track_caller]
fn assert_opens_whole(project: &Project, notes: &str) {
    for (service, folder, value) in LASTING {
        let found = project.get(service, &format!("{folder}/value"));
        assert_eq!(found, value, "{folder} of {service}:\n{notes}");
    }

    assert_has(notes, "in place of ./state");
    assert!(!notes.contains("no service mounts at"), "{notes}");
    assert_eq!(project.read("state/value"), "mine");
    assert_eq!(project.read("../conf/value"), "mine");
}

fn check_stopped_containers(network: Network) {
    let project = Project::new(network);
    let former = store_everything(&project);
    former.stop();
    former.write("node-1.files/spare/value", "anonymous");
    former.write("node-1.files/site/value", "in the copy");

    assert_opens_whole(&project, &project.up(""));
    assert_eq!(project.get("a", "/spare/value"), "anonymous");
    assert_eq!(project.get("a", "/site/value"), "in the copy");

    let notes = project.up("--build --force-recreate");
    assert_opens_whole(&project, &notes);
    assert_eq!(project.get("a", "/spare/value"), "anonymous");
    assert_eq!(project.read("site/value"), "absent");
    if network == Network::Private {
        let copy = format!("{FOLDER}/kept/+copies/a@%2Fsite");
        assert_has(&notes, &format!("{FOLDER}/kept/+copies"));
        assert_eq!(project.read(&format!("{copy}/value")), "in the copy");
    }
}

fn check_down_first(network: Network) {
    let project = Project::new(network);
    store_everything(&project);

    assert_has(&project.run("compose down"), "its volumes stay");
    assert_opens_whole(&project, &project.up(""));
}

fn check_down_with_volumes(network: Network) {
    let project = Project::new(network);
    store_everything(&project);

    assert_has(&project.run("compose down -v"), "external volumes stays in");
    project.up("");

    assert_eq!(project.get("a", "/data/kv/value"), "absent");
    assert_eq!(project.get("a", "/app/seed/value"), "seed");
    assert_eq!(project.get("a", "/ext/value"), "external");
    assert_eq!(project.get("a", "/state/value"), "in place");
    assert_eq!(project.read("state/value"), "mine");
}

/// Returns the list that a migration writes first, and its moves in their order.
fn steps_of_migration(network: Network) -> (Value, Vec<(&'static str, &'static str)>) {
    let outer = "volumes/@a@%2Efiles%2Fdata";
    let inner = "volumes/@a@%2Efiles%2Fdata%2Finner";
    let part = "volumes/@a@";
    let mut lent = json!({"node-1.files/data": outer, "node-1.files/data/inner": inner});
    let mut moves = vec![
        ("data/node-1.files/data/inner", inner),
        ("data/node-1.files/data", outer),
        ("data/node-1", part),
        (outer, "volumes/first"),
        (part, "volumes/first/kv"),
        (inner, "volumes/second"),
    ];
    if network == Network::Shared {
        lent["node-1"] = part.into();
    } else {
        moves.retain(|(from, to)| *from != part && *to != part);
    }

    let targets = Vec::from_iter(lent.as_object().unwrap().keys());
    let list = json!({"services": ["a"], "lent": lent, "targets": targets, "holders": {}, "has_copies": false});
    (list, moves)
}

/// Stops a migration after each of its moves, before that move has put an empty folder at the place.
fn check_interruptions(network: Network) {
    let (list, moves) = steps_of_migration(network);
    let project = Project::new(network);
    let mounts = "first:/data second:/data/inner";
    project.define(&[project.service("a", mounts, "DATA_DIR: /data/kv")]);
    let path = |name: &str| project.path(&format!("{FOLDER}/{name}"));

    for done in 0..=moves.len() {
        let mut former = Former::new(&project, &["a"], 1);
        former.volume("node-1.files/data", "outer");
        former.data_directory("node-1", "/data/kv", "part");
        former.volume("node-1.files/data/inner", "inner");

        fs::write(path("containers.json"), list.to_string()).unwrap();
        fs::create_dir(path("volumes")).unwrap();
        for (from, to) in &moves[..done] {
            if path(to).is_symlink() {
                fs::remove_file(path(to)).unwrap();
            }
            fs::rename(path(from), path(to)).unwrap();
        }

        project.up("");
        let found = ["/data", "/data/kv", "/data/inner"].map(|folder| project.get("a", folder));
        assert_eq!(
            found,
            ["value=outer", "value=part", "value=inner"],
            "after {done} moves"
        );
        project.run("compose down -v");
    }
}

#[test]
fn stopped_containers_open_whole() {
    check_stopped_containers(Network::Shared);
}

#[test]
fn volumes_outlive_down() {
    check_down_first(Network::Shared);
}

#[test]
fn down_with_volumes_removes_only_named_ones() {
    check_down_with_volumes(Network::Shared);
}

#[test]
fn interrupted_migration_goes_on() {
    check_interruptions(Network::Shared);
}

mod private_networks {
    use super::*;

    #[test]
    #[ignore = "needs user namespaces"]
    fn stopped_containers_open_whole() {
        check_stopped_containers(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn volumes_outlive_down() {
        check_down_first(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn down_with_volumes_removes_only_named_ones() {
        check_down_with_volumes(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn interrupted_migration_goes_on() {
        check_interruptions(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn volume_of_a_service_beside_the_nodes_stays_shared() {
        let project = Project::new(Network::Private);
        project.define(&[
            project.service("a", "first:/view:ro", ""),
            project.service("b", "", ""),
            "  store: {image: alpine, command: sleep 600, volumes: ['first:/data']}\n".to_owned(),
        ]);
        let mut former = Former::new(&project, &["a", "b", "store"], 2);
        former.list("node-1.files/view", true);
        former.volume("node-3.files/data", "x");
        former.stop();

        project.up("");
        assert_has(&project.run("status"), "are not nodes: store");
        assert_eq!(project.get("a", "/view"), "value=x");

        project.run("compose down");
        assert_eq!(project.read(&format!("{FOLDER}/volumes/first/value")), "x");
    }
}
