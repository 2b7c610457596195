//! What `up`, `down` and a wipe keep, what they remove, and what they say about it.

use std::fs;
use std::thread;

use super::volume_project::{Network, Project};
use crate::support::assert_has;

/// The image has only the program, so an edit of the Compose file does not change it.
pub fn project_with_small_image(network: Network) -> Project {
    let project = Project::new(network);
    let dockerfile = project
        .read("Dockerfile")
        .replace("COPY . .", "COPY files.py .");
    project.write("Dockerfile", &dockerfile);
    project
}

fn check_build_keeps_unchanged_services(network: Network) {
    let project = project_with_small_image(network);
    let service = |name, variables| project.service(name, "", variables);
    project.define(&[service("b", ""), service("c", "")]);
    project.up("");
    project.put("b", "/app/own", "b");
    project.put("c", "/app/own", "c");

    // The same text with a later time is no change.
    project.write("files.py", &project.read("files.py"));
    assert_has(&project.up("--build"), "no service has changed");
    project.run("compose build");
    project.run("down");
    project.up("");
    assert_eq!(project.get("b", "/app/own"), "b");

    // The new service takes the first number.
    project.define(&[service("a", ""), service("b", ""), service("c", "MODE: x")]);
    project.up("--build");
    let found = ["a", "b", "c"].map(|name| project.get(name, "/app/own"));
    assert_eq!(found, ["absent", "b", "absent"]);

    project.write("files.py", &(project.read("files.py") + "\n# changed\n"));
    project.up("--build");
    assert_eq!(project.get("b", "/app/own"), "absent");
}

#[test]
fn build_keeps_unchanged_services() {
    check_build_keeps_unchanged_services(Network::Shared);
}

#[test]
fn copy_of_a_bind_mount_outlives_its_container() {
    let project = project_with_small_image(Network::Shared);
    project.write("db.json", "empty");
    let service = |name| project.service(name, "./db.json:/app/db.json", "");
    project.define(&[service("b")]);
    project.up("");
    project.put("b", "/app/db.json", "rows");

    project.up("--force-recreate");
    project.define(&[service("a"), service("b")]);
    project.write("files.py", &(project.read("files.py") + "\n# changed\n"));
    project.up("--build");

    assert_eq!(project.get("b", "/app/db.json"), "rows");
    assert_eq!(project.read("db.json"), "empty");

    project.run("compose down");
    assert_has(&project.up(""), "in place of ./db.json");
    assert_eq!(project.get("b", "/app/db.json"), "rows");

    project.write("db.json", "edited");
    project.run("compose down");
    project.up("");
    assert_eq!(project.get("b", "/app/db.json"), "edited");
}

#[test]
fn down_removes_and_names_only_the_volumes_of_its_file() {
    let project = Project::new(Network::Shared);
    project.define(&[project.service("a", "first:/data /spare", "")]);
    let service = project.service("a", "scratch:/data", "");
    project.write(
        "test.yaml",
        &format!("services:\n{service}volumes: {{scratch: }}\n"),
    );
    project.up("");
    project.put("a", "/data/value", "precious");
    project.put("a", "/spare/value", "anonymous");

    let said = project.run("compose -f compose.yaml -p shop down");
    assert_has(&said, "shop/dangling (/spare of a)");

    project.run("compose -f test.yaml up -d");
    project.put("a", "/data/value", "test");
    let said = project.run("compose -f test.yaml down -v");
    assert_has(&said, "removed: volume scratch\n");
    assert_has(&said, "does not mount them as its own: first");

    project.up("");
    assert_eq!(project.get("a", "/data/value"), "precious");
    assert_has(&project.run("kill a --wipe"), "removed: volume first");
}

#[test]
fn down_finds_the_project_of_a_file_that_is_broken_or_gone() {
    let project = Project::new(Network::Shared);
    let file = format!("name: named\nservices:\n{}", project.service("a", "", ""));

    project.write("compose.yaml", &file);
    let misspelled = file.replace("name:", "nmae:");
    for (name, broken) in [
        ("compose.yaml", "name: named\n  services"),
        ("compose.yaml", &misspelled),
        (".env", "A='open"),
    ] {
        project.up("");
        project.write(name, broken);
        assert_has(&project.run("compose down"), "cluster named is down");

        project.write("compose.yaml", &file);
        project.write(".env", "");
    }

    project.up("");
    project.run("down");
    fs::remove_file(project.path("compose.yaml")).unwrap();
    project.run("compose -f compose.yaml down");
    assert!(!project.path(".cluster-build/projects/named").exists());
}

#[test]
fn mount_that_leaves_and_returns_keeps_its_data_to_itself() {
    let project = project_with_small_image(Network::Shared);
    let start_with = |mounts| {
        project.define(&[project.service("a", mounts, "")]);
        project.up("");
    };
    start_with("first:/cache second:/data");
    project.put("a", "/cache/value", "cached");
    project.put("a", "/data/value", "stored");
    project.run("down");

    start_with("second:/data");
    assert_eq!(project.get("a", "/cache/value"), "absent");
    project.run("down");

    start_with("first:/cache second:/data");
    assert_eq!(project.get("a", "/cache"), "value=cached");
}

#[test]
fn deleted_file_leaves_the_copy_of_its_bind_mount() {
    let project = project_with_small_image(Network::Shared);
    project.write("src/old.py", "old");
    project.write("src/main.py", "main");
    project.define(&[project.service("a", "./src:/app/src", "")]);
    project.up("");
    project.put("a", "/app/src/written", "x");

    fs::remove_file(project.path("src/old.py")).unwrap();
    project.up("--build");

    assert_eq!(project.get("a", "/app/src"), "main.py=main written=x");
}

#[test]
fn down_keeps_the_files_of_an_orphan_and_the_volume_of_another_profile() {
    let project = project_with_small_image(Network::Shared);
    let first = project.service("a", "", "");
    let second = project.service("b", "first:/data /spare", "");
    let with_profile = second.replace("build: .,", "build: ., profiles: [db],");
    project.define(&[first.clone(), second.clone()]);
    project.up("");
    let paths = ["/data/value", "/spare/value", "/app/own"];
    paths.iter().for_each(|path| project.put("b", path, "x"));

    project.define(&[first.clone(), with_profile]);
    assert_has(&project.run("compose down -v"), "the files of b stay");

    project.define(&[first.clone(), second.clone()]);
    project.up("");
    assert_eq!(paths.map(|path| project.get("b", path)), ["x"; 3]);

    project.define(&[first]);
    project.run("compose down -v --remove-orphans");

    // The file still declares the volume, but no service mounts it.
    project.define(&[second]);
    project.up("");
    assert_eq!(
        paths.map(|path| project.get("b", path)),
        ["x", "absent", "absent"]
    );
}

#[test]
fn renamed_file_goes_on_and_a_renamed_volume_gets_a_note() {
    let project = project_with_small_image(Network::Shared);
    project.define(&[project.service("a", "first:/data", "")]);
    project.up("");
    project.put("a", "/data/value", "x");
    project.put("a", "/app/own", "y");

    let renamed = project.read("compose.yaml").replace("first:/", "second:/");
    project.write("docker-compose.yml", &renamed);
    fs::remove_file(project.path("compose.yaml")).unwrap();

    assert_has(
        &project.up(""),
        "their data stays: ./.cluster-build/projects/shop/volumes/first",
    );
    assert_eq!(project.get("a", "/app/own"), "absent");
}

#[test]
fn volume_opens_without_a_data_directory() {
    let project = Project::new(Network::Shared);
    project.define(&[project.service("a", "first:/data", "")]);
    project.write(".cluster-build/projects/shop/volumes/first/value", "x");

    project.up("");

    assert_eq!(project.get("a", "/data"), "value=x");
}

#[test]
fn two_commands_at_once_leave_a_usable_project() {
    let project = Project::new(Network::Shared);
    project.define(&[project.service("a", "first:/data", "")]);

    thread::scope(|scope| {
        scope.spawn(|| project.up(""));
        scope.spawn(|| project.up(""));
    });
    project.put("a", "/data/value", "x");
    thread::scope(|scope| {
        scope.spawn(|| project.run("compose down"));
        scope.spawn(|| project.up("--force-recreate"));
    });

    project.up("");
    assert_eq!(project.get("a", "/data/value"), "x");
}

#[test]
fn project_that_has_lost_its_list_starts_again() {
    let project = Project::new(Network::Shared);
    project.define(&[project.service("a", "", "")]);
    fs::create_dir_all(project.path(".cluster-build/projects/shop/data")).unwrap();

    project.up("");
    project.run("compose down -v");

    assert!(!project.path(".cluster-build/projects/shop").exists());
}

mod private_networks {
    use super::*;

    #[test]
    #[ignore = "needs user namespaces"]
    fn build_keeps_unchanged_services() {
        check_build_keeps_unchanged_services(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn redis_keeps_its_keys_until_down() {
        let project = Project::new(Network::Private);
        let redis = "  cache: {image: 'redis:7'}\n".to_owned();
        project.define(&[project.service("a", "", ""), redis]);
        let ask = |words: &str| project.run(&format!("compose exec -T cache redis-cli {words}"));
        project.up("");
        crate::support::await_that("Redis", || {
            project
                .run("compose logs cache")
                .contains("Ready to accept")
        });
        ask("set k precious");

        project.up("--build");
        assert_eq!(ask("get k"), "precious\n");

        project.up("--force-recreate");
        crate::support::await_that("the keys", || {
            project.run("compose logs cache").contains("keys loaded: 1")
        });
        assert_has(&project.run("compose down"), "dangling (/data of cache)");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn wipe_keeps_an_external_volume() {
        let project = Project::new(Network::Private);
        project.define(&[project.service("a", "first:/data outside:/ext", "")]);
        project.up("");
        project.put("a", "/data/value", "x");
        project.put("a", "/ext/value", "kept");

        let said = project.run("kill a --wipe");
        project.run("revive a");

        assert!(said.ends_with("removed: volume first\n"), "{said}");
        assert_eq!(project.get("a", "/data"), "");
        assert_eq!(project.get("a", "/ext"), "value=kept");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn wait_fails_if_a_service_has_crashed() {
        let project = Project::new(Network::Private);
        let worker = "  worker: {image: alpine, command: sh -c 'exit 7'}\n";
        // The job makes `up` wait for the end of the worker, however slowly that one starts.
        let end = "{condition: service_completed_successfully, required: false}";
        let job =
            format!("  job: {{image: alpine, command: 'true', depends_on: {{worker: {end}}}}}\n");
        project.define(&[project.service("a", "", ""), worker.into(), job]);

        let said = project.exits(1, "compose up -d --wait");

        assert_has(&said, "cluster: container shop-worker-1 exited (7)\n");
        project.run("compose up --wait a");
    }
}
