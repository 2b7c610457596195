//! What becomes of the volumes and the bind mounts of a Compose project.

use super::volume_project::{Network, Project};
use crate::support::assert_has;

/// The data of a volume follows its name, whatever happens to its service.
fn check_named_volumes(network: Network) {
    let project = Project::new(network);
    let cache = "  cache: {image: 'memcached:1'}\n".to_owned();
    project.write("data/value", "seed");
    project.define(&[
        project.service("b", "first:/app/data /spare", ""),
        project.service("c", "second:/data", "DATA_DIR: /data/kv"),
        cache.clone(),
    ]);
    project.up("--build");
    assert_eq!(project.get("b", "/app/data"), "value=seed");
    project.put("b", "/app/data/value", "x");
    project.put("b", "/spare/value", "anonymous");
    project.put("c", "/data/kv/value", "y");

    project.write("data/value", "newer seed");
    project.write("data/more", "seed");
    project.up("--build");
    assert_eq!(project.get("b", "/app/data"), "value=x");
    assert_eq!(project.get("b", "/spare"), "value=anonymous");

    // The new service comes first, `b` gets another volume, and its own goes to a renamed `c`.
    project.run("compose down");
    assert_eq!(
        project.read(".cluster-build/projects/shop/volumes/second/kv/value"),
        "y"
    );
    project.define(&[
        project.service("a", "second:/var/kv", ""),
        project.service("b", "third:/app/data /spare", ""),
        project.service("d", "first:/data", ""),
        cache,
    ]);
    project.up("");
    assert_eq!(project.get("a", "/var/kv/kv"), "value=y");
    assert_eq!(project.get("b", "/app/data"), "more=seed value=newer seed");
    assert_eq!(project.get("b", "/spare"), "");
    assert_eq!(project.get("d", "/data"), "value=x");

    project.run("compose down -v");
    assert!(!project.path(".cluster-build/projects/shop").exists());
}

/// A project with each kind of writable bind mount, and with a folder in the user's home directory.
fn project_with_binds(network: Network) -> Project {
    let project = Project::new(network);
    project.write("node1/.gitkeep", "");
    project.write("site/page.txt", "old");
    project.write("../conf/a", "mine");
    project.define(&[
        project.service("a", ".:/app ~/conf:/conf:ro", ""),
        project.service(
            "b",
            "./node1:/var/lib/kv ./data/b:/data ./site:/app/site",
            "",
        ),
    ]);
    project
}

/// Lets the nodes of [`project_with_binds`] write into each mount, and then wipes one.
fn write_and_wipe(project: &Project) {
    assert_eq!(project.get("a", "/conf/a"), "mine");
    project.put("a", "/app/site/page.txt", "x");
    for path in ["/var/lib/kv/value", "/data/value", "/app/site/page.txt"] {
        project.put("b", path, "x");
    }

    project.wipe("b");
    assert_eq!(project.get("b", "/app/site"), "page.txt=old");
}

fn check_copies_leave_the_project_alone(network: Network) {
    let project = project_with_binds(network);
    let before = project.snapshot("");

    let options = format!("--compose . --network {}", network.name());
    project.run(&format!("up -d --control-port 0 {options}"));
    write_and_wipe(&project);
    project.run("down");
    assert_eq!(project.snapshot(""), before);

    // These nodes end as soon as they have written, so the judge need not wait for a leader.
    let writing = "for folder in '.', 'site':\n    open(folder + '/started', 'w')\nraise SystemExit('I have written')";
    project.write("files.py", writing);
    let services = ["a", "b", "c"].map(|name| project.service(name, ".:/app ./site:/app/site", ""));
    project.define(&services);
    let before = project.snapshot("");
    let report = project.exits(1, &format!("grade --check starts {options}"));
    assert_has(&report, "I have written");
    assert_eq!(project.snapshot(""), before);
}

#[test]
fn named_volume_follows_its_name() {
    check_named_volumes(Network::Shared);
}

#[test]
fn judge_and_compose_option_never_change_the_project() {
    check_copies_leave_the_project_alone(Network::Shared);
}

#[test]
fn shared_network_never_changes_a_bind_mount() {
    let project = project_with_binds(Network::Shared);
    let before = project.snapshot("");

    project.up("");
    write_and_wipe(&project);
    project.put("b", "/data/value", "kept");
    project.run("compose down -v");
    assert_eq!(project.snapshot(""), before);

    // A file of the user does not hide what the node has kept.
    project.write("data/b/tool.py", "");
    assert_has(&project.up(""), "in place of ./data/b");
    assert_eq!(project.get("b", "/data/value"), "kept");
}

#[test]
fn added_service_does_not_take_the_copy_of_another() {
    let project = Project::new(Network::Shared);
    let service = |name| project.service(name, "first:/data", "");
    project.define(&[service("b")]);
    project.up("");
    project.put("b", "/data/value", "x");
    project.run("compose down");

    project.define(&[service("a"), service("b")]);
    assert_has(&project.up(""), "here each node has its own");

    assert_eq!(project.get("a", "/data"), "");
    assert_eq!(project.get("b", "/data"), "value=x");
}

#[test]
fn name_of_a_volume_counts_and_not_its_key() {
    let project = Project::new(Network::Shared);
    project.write(".env", "STORE=orders");
    let define = |key: &str| {
        let service = project.service("a", &format!("{key}:/data"), "");
        let volumes = format!("volumes: {{{key}: {{name: '${{STORE}}'}}}}");
        project.write("compose.yaml", &format!("services:\n{service}{volumes}"));
    };
    define("first");
    project.up("");
    project.put("a", "/data/value", "x");

    define("second");
    project.up("--build");

    assert_eq!(project.get("a", "/data"), "value=x");
}

mod private_networks {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    #[ignore = "needs user namespaces"]
    fn named_volume_follows_its_name() {
        check_named_volumes(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn judge_and_compose_option_never_change_the_project() {
        check_copies_leave_the_project_alone(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn bind_mounts_are_the_users_folders() {
        let project = project_with_binds(Network::Private);
        assert_has(
            &project.up(""),
            "the services can change these files of yours: ./data/b, ./node1, ./site, the whole project\n",
        );

        assert_eq!(project.get("a", "/conf/a"), "mine");
        assert_eq!(project.request("a", "PUT", "/conf/a", "x"), "EROFS");
        project.write("site/page.txt", "new");
        assert_eq!(project.get("b", "/app/site/page.txt"), "new");

        project.put("a", "/app/store/value", "1");
        project.put("b", "/var/lib/kv/value", "2");
        project.put("b", "/data/value", "3");
        let written = ["store/value", "node1/value", "data/b/value"];
        assert_eq!(written.map(|file| project.read(file)), ["1", "2", "3"]);

        let before = project.snapshot("");
        project.wipe("a");
        project.wipe("b");
        project.run("compose down -v");
        assert_eq!(project.snapshot(""), before);
        assert_eq!(project.read("../conf/a"), "mine");

        fs::remove_dir_all(project.path("data")).unwrap();
        project.up("");
        assert_eq!(project.get("a", "/app/store/value"), "1");
        assert_eq!(project.get("b", "/var/lib/kv/value"), "2");
        assert_eq!(project.get("b", "/data/value"), "absent");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn services_share_a_volume_and_a_wipe_empties_only_the_nodes_own() {
        let project = Project::new(Network::Private);
        project.write("conf/a", "mine");
        project.define(&[
            project.service(
                "a",
                "first:/both second:/own ./conf:/own/conf:ro outside:/ext",
                "",
            ),
            project.service("b", "first:/both second:/view:ro", ""),
        ]);
        assert!(!project.up("").contains("can change these files"));

        project.put("a", "/both/value", "x");
        project.put("a", "/own/value", "y");
        assert_eq!(project.get("b", "/both"), "value=x");
        assert_eq!(project.get("b", "/view"), "value=y");
        assert_eq!(project.request("b", "PUT", "/view/value", "z"), "EROFS");

        let own = project.path(".cluster-build/projects/shop/volumes/second");
        fs::set_permissions(own, fs::Permissions::from_mode(0o500)).unwrap();
        project.wipe("a");
        assert_eq!(project.get("a", "/both"), "value=x");
        assert_eq!(project.get("a", "/own/conf"), "a=mine");
        project.put("a", "/own/later", "z");
        assert_eq!(project.get("b", "/view"), "later=z");

        project.put("a", "/ext/value", "kept");
        project.run("compose down -v");
        assert_eq!(
            project.read(".cluster-build/projects/shop/kept/outside/value"),
            "kept"
        );
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn node_that_becomes_another_service_changes_no_volume() {
        let project = Project::new(Network::Private);
        let define = |settings: &str| {
            project.define(&[
                project.service("a", "first:/data", ""),
                project.service("b", "", ""),
                format!("  c: {{build: ., {settings}}}\n"),
            ]);
        };
        define("environment: [PORT=8000]");
        project.up("");
        project.put("a", "/data/value", "x");
        project.run("compose down");

        define("command: sleep 600");
        project.up("");
        assert_has(&project.run("status"), "are not nodes: c");

        assert_eq!(project.get("a", "/data"), "value=x");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn failed_first_start_pins_no_kind_of_network() {
        let project = Project::new(Network::Private);
        let program = project.read("files.py");
        project.define(&[project.service("a", "first:/data outside:/ext", "")]);
        project.write(
            "files.py",
            "open('../data/value', 'w').write('x')\nraise SystemExit(1)",
        );
        project.exits(1, "compose --network shared up -d");

        project.write("files.py", &program);
        assert_has(&project.run("compose up -d --build"), "network: private");
        assert_eq!(project.get("a", "/data"), "value=x");
    }
}
