//! Data that no command has named stays on the disk: anonymous volumes, and files that the project's list lacks.

use std::fs;

use super::volume_commands::project_with_small_image;
use super::volume_project::{Network, Project};
use crate::support::assert_has;

const FOLDER: &str = ".cluster-build/projects/shop";

/// Returns the texts of all files called `value` in a folder of the project's data, in their order.
fn values_in(project: &Project, folder: &str) -> Vec<String> {
    let mut unread = vec![project.path(FOLDER).join(folder)];
    let mut values = Vec::new();

    while let Some(folder) = unread.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            if entry.file_type().unwrap().is_dir() {
                unread.push(entry.path());
            } else if entry.file_name() == "value" {
                values.push(fs::read_to_string(entry.path()).unwrap());
            }
        }
    }

    values.sort();
    values
}

/// Returns a project without a process, whose container has two volumes among its files.
fn stopped_project() -> Project {
    let project = project_with_small_image(Network::Shared);
    project.define(&[project.service("a", "first:/data second:/more", "")]);
    project.up("");
    project.put("a", "/data/value", "1");
    project.put("a", "/more/value", "2");
    project.run("down");
    project
}

#[test]
fn volumes_are_saved_and_named_if_their_list_is_lost() {
    for command in ["compose down", "compose down -v", "compose up -d"] {
        let project = stopped_project();
        fs::remove_file(project.path(FOLDER).join("containers.json")).unwrap();

        assert_has(
            &project.run(command),
            "kept/+unlisted: node-1, node-1.files",
        );
        project.run("compose down -v");

        assert_eq!(values_in(&project, "kept/+unlisted"), ["1", "2"]);
    }
}

#[test]
fn damaged_list_stops_each_command_and_stays() {
    let project = stopped_project();
    let list = format!("{FOLDER}/containers.json");
    let whole = project.read(&list);

    for damaged in ["", "{}", "null", &whole[..whole.len() / 2]] {
        project.write(&list, damaged);

        for command in ["compose down -v", "compose up -d", "compose rm -f"] {
            let said = project.exits(1, command);
            assert_has(&said, "containers.json is damaged");
            assert_has(&said, "restore it from a backup");
        }
        assert_eq!(project.read(&list), damaged);
    }

    project.write(&list, &whole);
    project.up("");
    assert_eq!(project.get("a", "/more/value"), "2");
}

#[test]
fn lost_folder_of_a_node_is_no_wipe() {
    let project = stopped_project();
    fs::remove_dir_all(project.path(FOLDER).join("data/node-1")).unwrap();

    project.run("compose down");

    assert_eq!(values_in(&project, "volumes"), ["2"]);
}

#[test]
fn files_of_the_user_among_ours_outlive_down_with_volumes() {
    let project = stopped_project();
    let places = [
        "backup/value",
        "data/backup/value",
        "data/value",
        "waiting/old/value",
    ];
    for place in places {
        project.write(&format!("{FOLDER}/{place}"), place);
    }

    project.run("compose down -v");

    assert_eq!(values_in(&project, ""), places);
}

#[test]
fn folders_of_the_user_inside_ours_are_saved_and_named() {
    let places = [
        ".directory",
        ".tmp-backup",
        ".tmpbackup",
        "anonymous/.old",
        "anonymous/a",
        "copied/mine",
        "dangling/notes",
        "hidden/data",
        "rebuilt",
        "volumes/.orders.bak",
        "waiting/.earlier",
        "waiting/a/saved",
        "waiting/a@2",
    ];

    for command in ["compose down", "compose down -v", "compose up -d"] {
        let project = project_with_small_image(Network::Shared);
        project.define(&[project.service("a", "", "")]);
        project.up("");
        project.run("down");
        for place in places {
            project.write(&format!("{FOLDER}/{place}/value"), place);
        }

        let said = project.run(command);

        for place in places {
            assert_has(&said, place.rsplit('/').next().unwrap());
        }
        assert_eq!(values_in(&project, "kept/+unlisted"), places);
    }
}

#[test]
fn backup_with_the_name_of_a_volume_outlives_down_with_volumes() {
    let project = project_with_small_image(Network::Shared);
    project.define(&[project.service("a", "first:/data /spare", "")]);
    project.up("");
    project.put("a", "/data/value", "named");
    project.put("a", "/spare/value", "anonymous");
    project.run("compose down");

    let places = [
        "anonymous/a@%2Fspare.old",
        "dangling/a@%2Fspare.bak",
        "volumes/first@monday",
    ];
    for place in places {
        project.write(&format!("{FOLDER}/{place}/value"), place);
    }
    project.run("compose down -v");

    assert_eq!(values_in(&project, ""), places);
    assert_eq!(values_in(&project, "kept/+unlisted"), places);
}

#[test]
fn list_from_a_backup_removes_no_later_volume() {
    let project = project_with_small_image(Network::Shared);
    let list = format!("{FOLDER}/containers.json");
    project.define(&[project.service("a", "", "")]);
    project.up("");
    let backup = project.read(&list);

    project.define(&[project.service("a", "first:/data /spare", "")]);
    project.up("");
    project.put("a", "/data/value", "1");
    project.put("a", "/spare/value", "2");
    project.write(&list, &backup);

    project.exits(1, "compose rm -sf");
    project.run("compose down");

    assert_eq!(values_in(&project, "kept/+unlisted"), ["1", "2"]);
}

/// The anonymous volume at /data has `DATA_DIR` and a named volume in it, and the Dockerfile has another one.
fn check_anonymous_volumes(network: Network) {
    let project = project_with_small_image(network);
    project.write(
        "Dockerfile",
        &(project.read("Dockerfile") + "VOLUME /spare\n"),
    );
    let both = [
        project.service("a", "", ""),
        project.service("b", "/data first:/data/named", "DATA_DIR: /data/kv"),
    ];
    project.define(&both);

    let mut expected = Vec::new();
    let mut start_and_write = |round: usize| {
        project.up("");
        for folder in ["/data", "/data/kv", "/spare"] {
            let path = format!("{folder}/value");
            assert_eq!(project.get("b", &path), "absent", "{path} in round {round}");
            project.put("b", &path, &format!("{round}{folder}"));
            expected.push(format!("{round}{folder}"));
        }
    };

    start_and_write(1);
    project.put("b", "/data/named/value", "named");
    assert_has(
        &project.run("compose rm -sf b"),
        "(/data of b, /spare of b)",
    );
    start_and_write(2);
    assert_has(&project.run("compose down"), "(/data of b, /spare of b)");
    start_and_write(3);
    project.run("down");
    project.run("compose rm -f b");
    start_and_write(4);
    project.define(&both[..1]);
    project.up("--remove-orphans");
    assert_eq!(values_in(&project, "dangling"), expected);

    project.define(&both);
    project.up("");
    project.put("b", "/data/value", "5");
    project.run("compose rm -sfv b");
    assert_eq!(values_in(&project, "dangling"), expected);
    assert_eq!(values_in(&project, "").len(), expected.len() + 1);

    project.up("");
    project.put("b", "/data/value", "of a stopped project");
    project.run("down");
    project.run("compose rm -fv b");
    assert_eq!(values_in(&project, "dangling"), expected);
    assert_eq!(values_in(&project, "").len(), expected.len() + 1);

    project.up("");
    assert_eq!(project.get("b", "/data/named/value"), "named");
    project.put("b", "/data/value", "6");
    project.run("compose down");

    let said = project.run("compose down -v");
    assert_has(&said, "removed: the dangling volume of b at /data (");
    assert_has(&said, "dangling/b@%2Fspare@4)");
    assert!(!project.path(FOLDER).exists());
}

#[test]
fn rm_with_volumes_spares_a_volume_that_only_an_earlier_container_had() {
    let project = project_with_small_image(Network::Shared);
    project.define(&[project.service("a", "/spare", "")]);
    project.up("");
    project.put("a", "/spare/value", "1");
    project.define(&[project.service("a", "", "")]);
    project.up("");

    project.run("compose rm -sfv a");

    assert_eq!(values_in(&project, "dangling"), ["1"]);
}

#[test]
fn only_the_flag_for_volumes_removes_anonymous_ones() {
    check_anonymous_volumes(Network::Shared);
}

#[test]
fn volume_outlives_its_line_in_the_dockerfile_and_then_its_container() {
    let project = project_with_small_image(Network::Shared);
    let dockerfile = project.read("Dockerfile");
    project.write("Dockerfile", &format!("{dockerfile}VOLUME /spare\n"));
    project.define(&[project.service("a", "", "")]);
    project.up("");
    project.put("a", "/spare/value", "1");
    project.run("down");

    project.write("Dockerfile", &dockerfile);
    project.up("");
    project.run("compose down");

    assert_eq!(values_in(&project, "dangling"), ["1"]);
}

mod private_networks {
    use super::*;

    #[test]
    #[ignore = "needs user namespaces"]
    fn only_the_flag_for_volumes_removes_anonymous_ones() {
        check_anonymous_volumes(Network::Private);
    }
}
