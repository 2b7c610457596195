//! What a wipe and a broken Compose file do to volumes, and when the image fills them again.

use super::volume_project::{Network, Project};

const TARGETS: [&str; 3] = ["/app/named", "/app/anonymous", "/site"];

fn write_image(project: &Project, text: &str) {
    project.write("named/value", text);
    project.write("anonymous/value", text);
}

fn project_with_data(network: Network) -> Project {
    let project = Project::new(network);
    let mounts = "first:/app/named /app/anonymous ../site:/site";
    project.define(&[project.service("a", mounts, "")]);
    write_image(&project, "old");

    project.up("");
    assert_eq!(values(&project), ["old", "old", "absent"]);

    for target in TARGETS {
        project.put("a", &format!("{target}/value"), "stored");
    }
    project
}

fn values(project: &Project) -> [String; 3] {
    TARGETS.map(|target| project.get("a", &format!("{target}/value")))
}

fn check_wipe(network: Network, left_in_bind: &str) {
    let project = project_with_data(network);

    write_image(&project, "new");
    project.up("--build");
    assert_eq!(values(&project), ["stored"; 3]);

    write_image(&project, "newer than the container");
    project.run("compose build");
    project.wipe("a");
    assert_eq!(values(&project), ["new", "new", left_in_bind]);
}

#[test]
fn wipe_fills_volumes_from_the_image_of_the_container() {
    check_wipe(Network::Shared, "absent");
}

#[test]
fn shared_network_refuses_to_wipe_a_node_with_an_external_volume() {
    let project = Project::new(Network::Shared);
    project.define(&[project.service("a", "outside:/ext", "")]);
    project.up("");
    project.put("a", "/ext/value", "stored");

    project.exits(1, "kill a --wipe");
    assert_eq!(project.get("a", "/ext/value"), "stored");
}

#[test]
fn broken_file_removes_no_volume() {
    let project = project_with_data(Network::Shared);
    let file = project.read("compose.yaml");

    // Each file would name another project, if it had no mistake.
    for head in ["name: other\n  x: [", "nmae: other", "name: [other]"] {
        project.write("second.yaml", &format!("{head}\n{file}"));
        project.exits(2, "compose -f second.yaml down -v");
    }

    project.write("compose.yaml", "services: [\n");
    project.exits(2, "compose down -v");
    assert_eq!(values(&project), ["stored"; 3]);

    project.run("compose down");
    project.exits(2, "compose down -v");
    project.write("compose.yaml", &file);
    project.up("");
    assert_eq!(values(&project), ["stored", "old", "stored"]);
}

mod private_networks {
    use super::*;

    #[test]
    #[ignore = "needs user namespaces"]
    fn wipe_fills_volumes_from_the_image_of_the_container() {
        check_wipe(Network::Private, "stored");
    }
}
