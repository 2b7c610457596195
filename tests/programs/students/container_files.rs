//! What a start does to the files of a container that stays. `down` without `compose` stands for Ctrl-C.

use std::fs;
use std::os::unix::fs::symlink;

use super::volume_project::{Network, Project};
use crate::support::assert_has;

const FOLDER: &str = ".cluster-build/projects/shop";
const ROOT: &str = ".cluster-build/projects/shop/data/node-1.files";
const DOCKERFILE: &str = "FROM python:3\nWORKDIR /app\nCOPY files.py .\nCOPY src src\nCMD [\"python3\", \"-S\", \"files.py\"]\n";

/// Starts a service that changes some of the files which it has from `src`.
fn project_with_changes(network: Network, mounts: &str) -> Project {
    let project = Project::new(network);
    project.write("Dockerfile", DOCKERFILE);
    project.define(&[project.service("a", mounts, "")]);
    for name in ["both", "code", "db", "deleted", "sub/file"] {
        project.write(&format!("src/{name}"), "seed");
    }

    project.up("");
    project.put("a", "/app/src/both", "ours");
    project.put("a", "/app/src/db", "ours");
    fs::remove_file(project.path(&format!("{ROOT}/app/src/deleted"))).unwrap();
    project
}

fn edit_and_touch(project: &Project) {
    for (name, text) in [
        ("both", "edit"),
        ("code", "edit"),
        ("db", "seed"),
        ("deleted", "seed"),
        ("new", "edit"),
    ] {
        project.write(&format!("src/{name}"), text);
    }
}

fn assert_merged(project: &Project, said: &str) {
    assert_eq!(
        project.get("a", "/app/src"),
        "both=edit code=edit db=ours new=edit"
    );
    assert_has(
        said,
        "warning: you and the service a have both changed ./src/both;",
    );
    assert_eq!(
        project.read(&format!("{FOLDER}/kept/+copies/a@%2Fapp%2Fsrc%2Fboth")),
        "ours"
    );
}

fn check_image(network: Network) {
    let project = project_with_changes(network, "");
    project.run("down");

    edit_and_touch(&project);
    assert_merged(&project, &project.up(""));
}

fn check_volume_line(network: Network) {
    let project = project_with_changes(network, "");
    project.put("a", "/data/value", "x");

    for line in ["VOLUME /data /app/src", ""] {
        project.run("down");
        project.write("Dockerfile", &format!("{DOCKERFILE}{line}"));
        project.up("");
        assert_eq!(project.get("a", "/data/value"), "x", "{line}");
        assert_eq!(project.get("a", "/app/src/db"), "ours", "{line}");
    }
}

#[test]
fn container_keeps_its_changes_and_gets_real_edits() {
    check_image(Network::Shared);
}

#[test]
fn volume_line_without_a_build_hides_nothing() {
    check_volume_line(Network::Shared);
}

#[test]
fn container_without_a_manifest_survives_a_touch() {
    let project = project_with_changes(Network::Shared, "");
    project.run("down");
    fs::remove_file(project.path(&format!("{ROOT}/.cluster-copied"))).unwrap();

    project.write("src/db", "seed");
    project.up("");
    assert_eq!(project.get("a", "/app/src/db"), "ours");
}

#[test]
fn restart_brings_mounted_code_up_to_date() {
    let project = project_with_changes(Network::Shared, "./src:/app/src");

    edit_and_touch(&project);
    fs::remove_file(project.path("src/sub/file")).unwrap();
    assert_merged(&project, &project.run("compose restart"));
    assert_eq!(project.get("a", "/app/src/sub/file"), "absent");

    project.run("compose down -v");
    project.write("src/db", "seed");
    assert_has(
        &project.up(""),
        "warning: a keeps using its old data in place of ./src",
    );
    assert_eq!(project.get("a", "/app/src/db"), "ours");
}

#[test]
fn down_keeps_a_write_with_the_size_and_time_of_the_original() {
    let project = project_with_changes(Network::Shared, "./src:/app/src");
    for name in ["src/both", "src/db"] {
        let original = fs::metadata(project.path(name)).unwrap();
        let copy = fs::File::open(project.path(&format!("{ROOT}/app/{name}"))).unwrap();
        copy.set_modified(original.modified().unwrap()).unwrap();
    }

    project.run("compose down");
    project.up("");
    assert_eq!(project.get("a", "/app/src/db"), "ours");
}

#[test]
fn update_follows_no_link_of_the_service() {
    let project = project_with_changes(Network::Shared, "./src:/app/src");
    project.write("other/file", "seed");
    let folder = project.path(&format!("{ROOT}/app/src/sub"));
    fs::remove_dir_all(&folder).unwrap();
    symlink(project.path("other"), folder).unwrap();

    project.write("src/sub/file", "edit");
    project.run("compose restart");
    assert_eq!(project.get("a", "/app/src/sub/file"), "edit");
    assert_eq!(project.read("other/file"), "seed");
}

mod private_networks {
    use super::*;

    #[test]
    #[ignore = "needs user namespaces"]
    fn container_keeps_its_changes_and_gets_real_edits() {
        check_image(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn volume_line_without_a_build_hides_nothing() {
        check_volume_line(Network::Private);
    }
}
