//! Which containers `up`, `start`, `rm` and `down` keep. `down` without `compose` stands for Ctrl-C.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::Value;

use super::volume_commands::project_with_small_image;
use super::volume_project::{Network, Project};
use crate::support::assert_has;

const FOLDER: &str = ".cluster-build/projects/shop";

fn edit_code(project: &Project) {
    project.write("files.py", &(project.read("files.py") + "\n# changed\n"));
}

fn has_new_code(project: &Project, service: &str) -> bool {
    project.get(service, "/app/files.py").contains("# changed")
}

fn check_new_volume(network: Network) {
    let project = project_with_small_image(network);
    let service = |name, mounts| project.service(name, mounts, "");
    project.define(&[service("a", ""), service("b", ""), service("c", "")]);
    project.up("a b");
    project.put("a", "/app/own", "a");

    project.define(&[
        service("a", ""),
        service("b", "first:/data"),
        service("c", ""),
    ]);
    project.up("b");
    project.put("b", "/data/value", "x");
    assert_eq!(project.get("a", "/app/own"), "a");
    assert!(!project.run("compose ps").contains("shop-c-1"));

    project.run("compose down");
    project.up("b");
    assert_eq!(project.get("b", "/data/value"), "x");
}

fn check_start(network: Network) {
    let project = project_with_small_image(network);
    let define = |variables| project.define(&[project.service("a", "", variables)]);
    define("PASSWORD: secret");
    project.up("");
    project.put("a", "/app/own", "x");
    assert!(
        !project
            .read(&format!("{FOLDER}/containers.json"))
            .contains("secret")
    );
    project.run("stop");

    define("");
    for start in ["compose start", "start shop"] {
        assert_has(&project.run(start), "up -d a");
        assert_eq!(project.get("a", "/app/own"), "x");
        project.run("stop");
    }

    define("PASSWORD: secret");
    edit_code(&project);
    project.run("compose build");
    project.run("start shop");
    assert_eq!(project.get("a", "/app/own"), "x");
    assert!(!has_new_code(&project, "a"));

    assert_has(&project.up(""), "replaced: a");
    assert!(has_new_code(&project, "a"));
}

fn check_mounted_code(network: Network) {
    let project = project_with_small_image(network);
    project.write("src/main.py", "old");
    project.define(&[project.service("a", "./src:/app/src", "")]);
    project.up("");
    project.put("a", "/app/own", "x");
    project.put("a", "/app/src/written", "y");

    project.write("src/main.py", "newer");
    assert_has(&project.up("--build"), "files of their bind mounts: a");
    assert_eq!(project.get("a", "/app/own"), "x");
    assert_eq!(project.get("a", "/app/src"), "main.py=newer written=y");

    project.run("compose down -v");
    project.up("");
    assert_eq!(project.get("a", "/app/src"), "main.py=newer written=y");
}

/// Leaves the files as a version without records has written them. That version did not lend the copy at /app/src.
fn forget_records(project: &Project) {
    let file = format!("{FOLDER}/containers.json");
    let mut list: Value = serde_json::from_str(&project.read(&file)).unwrap();
    list["lent"]
        .as_object_mut()
        .unwrap()
        .remove("node-1.files/app/src");

    let known = ["services", "lent", "targets", "holders", "has_copies"];
    list.as_object_mut()
        .unwrap()
        .retain(|key, _| known.contains(&key.as_str()));
    project.write(&file, &list.to_string());

    for later in ["lent.json", "names.json"] {
        fs::remove_file(project.path(&format!("{FOLDER}/{later}"))).unwrap();
    }
}

fn check_upgrade(network: Network) {
    let project = project_with_small_image(network);
    let service = project.service("a", "first:/one second:/two ./src:/app/src /spare", "");
    let volumes = "volumes: {first: , second: {name: orders}}";
    project.write("compose.yaml", &format!("services:\n{service}{volumes}"));
    project.write("src/main.py", "");

    let paths = ["/one/f", "/two/f", "/app/src/f", "/spare/f", "/app/f"];
    let found = || paths.map(|path| project.get("a", path));
    project.up("");
    paths.iter().for_each(|path| project.put("a", path, "x"));

    forget_records(&project);
    let refusal = project.exits(1, &format!("compose --network {} up -d", network.name()));
    assert_has(&refusal, "runs without records");

    let (_, hint) = refusal.rsplit_once(": cluster ").expect("a command");
    project.run(hint);
    project.up("");
    project.up("--build");
    assert_eq!(found(), ["x"; 5]);

    forget_records(&project);
    project.run("compose down");
    assert_eq!(project.read(&format!("{FOLDER}/volumes/orders/f")), "x");
    project.up("");
    assert_eq!(found(), ["x", "x", "x", "absent", "absent"]);
}

#[test]
fn up_applies_a_new_volume_and_starts_no_other_service() {
    check_new_volume(Network::Shared);
}

#[test]
fn start_never_replaces_a_container() {
    check_start(Network::Shared);
}

#[test]
fn mounted_code_starts_again_with_its_files() {
    check_mounted_code(Network::Shared);
}

#[test]
fn upgrade_replaces_no_container() {
    check_upgrade(Network::Shared);
}

#[test]
fn second_file_keeps_the_orphans_and_the_volumes_of_the_first() {
    let project = project_with_small_image(Network::Shared);
    project.define(&[project.service("a", "first:/one second:/two", "")]);
    let service = project.service("b", "scratch:/one second:/two", "");
    let volumes = "volumes: {scratch: {name: first}, second: }";
    project.write("other.yaml", &format!("services:\n{service}{volumes}"));

    let paths = ["/one/f", "/two/f", "/app/f"];
    let found = || paths.map(|path| project.get("a", path));
    project.up("");
    paths.iter().for_each(|path| project.put("a", path, "x"));

    project.run("compose -f other.yaml up -d");
    assert_eq!(project.get("b", "/one"), "");
    project.run("compose -f other.yaml down -v");
    project.up("");
    assert_eq!(found(), ["x"; 3]);

    project.run("compose -f other.yaml up -d --remove-orphans");
    project.up("");
    assert_eq!(found(), ["x", "x", "absent"]);
}

#[test]
fn new_volume_only_hides_what_a_service_wrote_to_a_bind_mount() {
    let project = project_with_small_image(Network::Shared);
    project.write("src/main.py", "");
    let start_with = |mounts| {
        project.define(&[project.service("a", mounts, "")]);
        project.up("");
    };
    start_with("./src:/app/src");
    project.put("a", "/app/src/db/value", "x");

    start_with("./src:/app/src first:/app/src/db");
    assert_eq!(project.get("a", "/app/src/db"), "");
    project.run("compose down -v");

    start_with("./src:/app/src");
    assert_eq!(project.get("a", "/app/src/db"), "value=x");
}

#[test]
fn change_of_a_source_loses_nothing_that_the_service_wrote_to_it() {
    let project = project_with_small_image(Network::Shared);
    project.define(&[project.service("a", "./src:/app/src", "")]);
    for name in ["edited", "mode", "removed"] {
        project.write(&format!("src/{name}"), "seed");
    }
    project.up("");
    for name in ["edited", "mode", "removed"] {
        project.put("a", &format!("/app/src/{name}"), name);
    }
    project.run("compose down");

    project.write("src/edited", "new");
    fs::set_permissions(project.path("src/mode"), fs::Permissions::from_mode(0o664)).unwrap();
    fs::remove_file(project.path("src/removed")).unwrap();

    assert_has(&project.up(""), "kept/+copies");
    assert_eq!(project.get("a", "/app/src"), "edited=new mode=mode");
    for name in ["edited", "removed"] {
        assert_eq!(
            project.read(&format!("{FOLDER}/kept/+copies/a@%2Fapp%2Fsrc%2F{name}")),
            name
        );
    }
}

#[test]
fn service_has_its_data_again_after_another_one_has_got_its_volume() {
    let project = project_with_small_image(Network::Shared);
    let service = |name| project.service(name, "first:/data", "");
    project.define(&[service("a")]);
    project.up("");
    project.put("a", "/data/value", "x");

    project.define(&[service("b")]);
    project.up("");
    project.define(&[service("a"), service("b")]);
    project.up("");

    assert_eq!(
        ["a", "b"].map(|name| project.get(name, "/data/value")),
        ["x"; 2]
    );
}

#[test]
fn former_container_is_saved_if_the_file_no_longer_says_where_it_has_copies() {
    let project = project_with_small_image(Network::Shared);
    project.write("src/main.py", "");
    project.define(&[project.service("a", "./src:/app/src", "")]);
    project.up("");
    project.put("a", "/app/src/value", "x");
    project.run("down");

    forget_records(&project);
    project.define(&[project.service("b", "", "")]);
    project.run("compose down --remove-orphans");

    assert_eq!(
        project.read(&format!("{FOLDER}/kept/+copies/a@%2F/app/src/value")),
        "x"
    );
}

mod private_networks {
    use super::*;

    #[test]
    #[ignore = "needs user namespaces"]
    fn up_applies_a_new_volume_and_starts_no_other_service() {
        check_new_volume(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn start_never_replaces_a_container() {
        check_start(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn mounted_code_starts_again_with_its_files() {
        check_mounted_code(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn upgrade_replaces_no_container() {
        check_upgrade(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn build_of_a_service_reaches_its_dependency() {
        let project = project_with_small_image(Network::Private);
        let client = project
            .service("a", "", "")
            .replace("build: .,", "build: ., depends_on: [b],");
        project.define(&[client, project.service("b", "", "")]);
        project.up("--services a");

        edit_code(&project);
        project.up("--build a");

        assert!(has_new_code(&project, "b"));
    }
}
