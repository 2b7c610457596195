//! The settings for storage in a Compose file are honoured, or get a warning. Only a danger to data is refused.

use std::fs;
use std::os::unix::fs::symlink;

use super::volume_project::{Network, Project};
use crate::support::{assert_has, cluster_in};

const OURS: &str = ".cluster-build/projects/shop";

/// Writes a file with the service `a`. `settings` and `volumes` are the entries of two maps.
fn define(project: &Project, settings: &str, volumes: &str) {
    let port = project.port("a");
    let service =
        format!("build: ., ports: ['{port}:8000'], environment: {{PORT: 8000}}, {settings}");
    let file = format!("services:\n  a: {{{service}}}\nvolumes: {{{volumes}}}\n");
    project.write("compose.yaml", &file);
}

#[test]
fn unsafe_or_invalid_storage_is_refused_before_anything_changes() {
    let project = Project::new(Network::Shared);
    symlink(".cluster-build/projects", project.path("link")).unwrap();
    let refuses = |settings: &str, volumes: &str, reason: &str| {
        define(&project, settings, volumes);
        assert_has(&project.exits(2, "compose --network shared up -d"), reason);
        assert!(!project.path(".cluster-build").exists(), "{settings}");
    };

    for (mount, reason) in [
        ("'./a:/'", "its target is \"/\""),
        ("'./.cluster-build/projects:/a'", "no service may reach"),
        ("'./link/shop:/a'", "no service may reach"),
        (
            "{type: bind, source: '${UNSET}', target: /a}",
            "whole project",
        ),
        ("{type: bind, source: ./a}", "no `target`"),
        (
            "'db:/all', {type: volume, source: db, target: /a, volume: {subpath: x}}",
            "`subpath` is not supported",
        ),
    ] {
        refuses(&format!("volumes: [{mount}]"), "db: ", reason);
    }
}

fn check_harmless_mistakes_keep_data(network: Network) {
    let project = Project::new(network);
    let mounts = [
        "'undeclared:/a'",
        "{source: ./typeless, target: /b}",
        "{type: volume, source: db, target: c, volume: {subpath: x}, colour: red}",
        "'remote:/d'",
        "'guarded:/e'",
        "'${UNSET}:/f'",
        "{type: bind, source: ./g, target: /g, bind: {recursive: disabled, create_host_path: false}}",
    ];
    let settings = format!("volumes: [{}], tmpfs: /a, volume: [/h]", mounts.join(", "));
    define(
        &project,
        &settings,
        "db: , remote: {driver: nfs}, guarded: {extern: true}",
    );
    let files = ["/a/value", "/b/value", "/c/value", "/d/value", "/e/value"];
    let stored = || files.map(|file| project.get("a", file));

    let text = project.up("");
    for warning in [
        "Docker refuses this: the file does not declare the volume undeclared",
        "./typeless counts as the name of a volume",
        "counts as /c",
        "`subpath` has no effect",
        "`driver: nfs` has no effect",
        "`extern` is unknown",
        "`down` removes its data",
        "`create_host_path` is false",
        "two mounts have the target /a",
        "Docker refuses the key `volume`",
    ] {
        assert_has(&text, warning);
    }

    for file in files {
        project.put("a", file, "x");
    }
    project.run("compose down");
    project.up("");
    assert_eq!(stored(), ["x"; 5]);

    project.run("compose down -v");
    project.up("");
    assert_eq!(stored(), ["absent", "x", "absent", "x", "x"]);
}

#[test]
fn harmless_mistakes_keep_data() {
    check_harmless_mistakes_keep_data(Network::Shared);
}

#[test]
fn down_removes_volumes_unless_an_override_protects_them() {
    let project = Project::new(Network::Shared);
    fill_volumes(&project, &[("/data/value", "x")]);
    let file = project.read("compose.yaml");
    project.write("compose.yaml", &format!("common: &common {{}}\n{file}"));

    for (protecting, exit) in [
        ("volumes: {db: {external: true}}", 0),
        ("name: other", 0),
        ("volumes: [db]", 2),
        ("[", 2),
    ] {
        project.write("compose.override.yaml", protecting);
        let said = project.exits(exit, "compose down -v");
        assert!(!said.contains("removed: volume"), "{said}");
    }

    project.write("compose.override.yaml", "services: {a: {tty: true}}");
    assert_has(&project.run("compose down -v"), "removed: volume");
}

#[test]
fn refusal_says_where_the_data_is() {
    let project = Project::new(Network::Shared);
    project.write(&format!("{OURS}/volumes/db/value"), "x");
    define(&project, "volumes: ['db:/']", "db: ");

    let text = project.exits(2, "compose --network shared up -d");

    assert_has(&text, &format!("stays in ./{OURS}/volumes/db"));
}

#[test]
fn harmless_settings_run_with_a_note() {
    let project = Project::new(Network::Shared);
    project.write("one/value", "earlier");
    project.write("two/value", "later");
    project.write("seed/value", "of the image");
    let mounts = "'./one:/conf', './two:/conf/:cached', 'db:/app/seed:nocopy'";
    define(
        &project,
        &format!("volumes: [{mounts}], read_only: 'yes', tty: maybe, tmpfs: '/run:size=1m'"),
        "db: {driver: local, labels: [a], x-mine: 1}, unused: {driver: nfs, name: 12}",
    );

    let text = project.up("");

    for note in [
        "read_only, the mount mode cached, the tmpfs option size=1m, volume.labels",
        "names /conf twice",
        "unused volume unused",
        "the name 12 of a volume is a number",
        "`tty` is \"maybe\"",
    ] {
        assert_has(&text, note);
    }
    assert_eq!(project.get("a", "/conf"), "value=later");
    assert_eq!(project.get("a", "/app/seed"), "");
}

#[test]
fn empty_lists_of_volumes_get_a_note() {
    let project = Project::new(Network::Shared);
    let file = "services: {a: {build: ., volumes: }}\nvolumes:\n";
    project.write("compose.yaml", file);

    // The unknown service ends the command after the file is read.
    let text = project.exits(2, "compose --network shared up -d nobody");

    assert_has(&text, "the empty `volumes`");
    assert_has(&text, "the top-level `volumes` is no map");
}

/// Stores `files` in the volumes `db` at /data and `logs` at /logs, and ends the project.
fn fill_volumes(project: &Project, files: &[(&str, &str)]) {
    define(
        project,
        "volumes: ['db:/data', 'logs:/logs']",
        "db: , logs: ",
    );
    project.up("");

    for (path, text) in files {
        project.put("a", path, text);
    }
    project.run("compose down");
}

fn check_tmpfs_hides_what_lies_below(network: Network) {
    let project = Project::new(network);
    project.write("site/page.txt", "page");
    project.write("site/cache/value", "mine");
    fill_volumes(&project, &[("/data/tmp/value", "stored")]);
    let mounts = "'./site:/site', 'db:/data', {type: tmpfs, target: /data/tmp}";
    let settings = format!("volumes: [{mounts}], tmpfs: [/site/cache, /data/new]");
    define(&project, &settings, "db: ");

    project.up("");
    for folder in ["/site/cache", "/data/tmp", "/data/new"] {
        assert_eq!(project.get("a", folder), "", "{folder}");
        project.put("a", &format!("{folder}/value"), "temporary");
    }
    project.put("a", "/data/value", "x");
    project.run("compose down");

    assert_eq!(project.read("site/cache/value"), "mine");
    let stored = |path: &str| project.read(&format!("{OURS}/volumes/db/{path}"));
    assert_eq!(
        ["tmp/value", "new/value", "value"].map(stored),
        ["stored", "absent", "x"]
    );
}

fn check_each_start_empties_only_the_tmpfs(network: Network) {
    let project = Project::new(network);
    project.write("site/page", "mine");
    let mounts = "'db:/data', 'logs:/run/app/logs', './site:/run/site', 'memory:/memory'";
    let settings = format!("volumes: [{mounts}], tmpfs: [/run, /data/tmp]");
    let volumes = "db: , logs: , memory: {driver_opts: {type: tmpfs, device: tmpfs}}";
    define(&project, &settings, volumes);
    let temporary = [
        "/run/pid",
        "/run/app/pid",
        "/run/new/pid",
        "/data/tmp/lock",
        "/memory/value",
    ];
    let lasting = ["/data/value", "/run/app/logs/value", "/app/value"];

    project.up("");
    for path in lasting {
        project.put("a", path, "stored");
    }

    for commands in [["kill a", "revive a"], ["compose stop", "compose start"]] {
        for path in temporary {
            project.put("a", path, "temporary");
        }
        for command in commands {
            project.run(command);
        }

        assert_eq!(temporary.map(|path| project.get("a", path)), ["absent"; 5]);
        assert_eq!(lasting.map(|path| project.get("a", path)), ["stored"; 3]);
        assert_eq!(project.get("a", "/run/site/page"), "mine");
    }
    project.run("compose down");
}

fn check_emptying_a_tmpfs_follows_no_link(network: Network) {
    let project = Project::new(network);
    let links = "ln -s ../data ../one/link; rmdir ../two; ln -s data ../two";
    let command = format!("command: [sh, -c, '{links}; exec python3 -S files.py']");
    let settings = format!("volumes: ['db:/data'], tmpfs: [/one, /two], {command}");
    define(&project, &settings, "db: ");

    project.up("");
    project.put("a", "/data/value", "stored");
    assert_eq!(project.get("a", "/one/link/value"), "stored");
    assert_eq!(project.get("a", "/two/value"), "stored");

    project.run("compose restart");
    assert_eq!(project.get("a", "/data/value"), "stored");
    project.run("compose down");
}

/// An earlier version kept such a volume under its key, among those of the project.
fn check_misread_external_volume_opens(network: Network) {
    let project = Project::new(network);
    fill_volumes(&project, &[("/data/value", "x"), ("/logs/value", "y")]);
    define(
        &project,
        "volumes: ['db:/data', 'logs:/logs']",
        "db: {external: {name: orders}}, logs: {external: '${UNSET:-true}'}",
    );

    project.up("");
    assert_eq!(project.get("a", "/data"), "value=x");
    assert_eq!(project.get("a", "/logs"), "value=y");
    project.run("compose down -v");

    assert_eq!(project.read(&format!("{OURS}/kept/orders/value")), "x");
    assert_eq!(project.read(&format!("{OURS}/kept/logs/value")), "y");
}

fn check_own_folder_is_out_of_reach(network: Network) {
    let project = Project::new(network);
    let secret = "projects/shop/volumes/other/value";
    project.write(&format!(".cluster-build/{secret}"), "ours");
    project.write(&format!("../lab/.cluster-build/{secret}"), "theirs");
    symlink("..", project.path("above")).unwrap();
    project.write(".dockerignore", "above\nsite");
    fs::create_dir(project.path("site")).unwrap();
    symlink(project.path(".cluster-build"), project.path("site/link")).unwrap();
    define(
        &project,
        "volumes: ['./site:/site:ro', '../lab:/lab:ro']",
        "",
    );
    if network == Network::Private {
        let mounts = "'..:/home', './above:/lab/linked', '../lab:/lab', './site:/site'";
        define(&project, &format!("volumes: [{mounts}]"), "");
    }

    project.up("");

    for folder in [
        "/site/link",
        "/lab/.cluster-build",
        "/home/shop/.cluster-build",
        "/home/lab/.cluster-build",
        "/lab/linked/shop/.cluster-build",
    ] {
        let path = format!("{folder}/{secret}");
        assert_eq!(project.get("a", &path), "absent", "{path}");
    }
}

#[test]
fn each_start_empties_only_the_tmpfs() {
    check_each_start_empties_only_the_tmpfs(Network::Shared);
}

#[test]
fn emptying_a_tmpfs_follows_no_link() {
    check_emptying_a_tmpfs_follows_no_link(Network::Shared);
}

#[test]
fn tmpfs_hides_what_lies_below() {
    check_tmpfs_hides_what_lies_below(Network::Shared);
}

#[test]
fn misread_external_volume_opens() {
    check_misread_external_volume_opens(Network::Shared);
}

#[test]
fn own_folder_is_out_of_reach() {
    check_own_folder_is_out_of_reach(Network::Shared);
}

mod private_networks {
    use super::*;

    #[test]
    #[ignore = "needs user namespaces"]
    fn harmless_mistakes_keep_data() {
        check_harmless_mistakes_keep_data(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn misspelled_read_only_protects_the_files() {
        let project = Project::new(Network::Private);
        project.write("site/value", "mine");
        let bind = "type: bind, source: site";
        let mounts = format!(
            "'./site:/a:ro:z', {{{bind}, target: /b, readonly: true}}, {{{bind}, target: /c, read_only: 1}}"
        );
        define(&project, &format!("volumes: [{mounts}]"), "");

        project.up("");

        for file in ["/a/value", "/b/value", "/c/value"] {
            assert_eq!(project.request("a", "PUT", file, "x"), "EROFS");
        }
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn start_makes_a_removed_folder_again() {
        let project = Project::new(Network::Private);
        define(&project, "volumes: ['./data/a:/data']", "");
        project.up("");
        project.run("compose stop a");
        fs::remove_dir_all(project.path("data")).unwrap();

        project.run("compose start a");

        assert!(project.path("data/a").is_dir());
    }

    /// Runs `cluster` with only a shell and an empty `redis-server` in its PATH, and returns its standard error.
    fn with_few_programs(project: &Project, words: &[&str]) -> String {
        let home = tempfile::tempdir().unwrap();
        symlink("/bin/sh", home.path().join("sh")).unwrap();
        symlink("/bin/true", home.path().join("redis-server")).unwrap();

        let mut command = cluster_in(home.path(), words);
        command.env("PATH", home.path()).env("HOME", home.path());
        let output = command.current_dir(project.path("")).output().unwrap();
        String::from_utf8(output.stderr).unwrap()
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn volume_that_a_server_does_not_use_gets_a_warning() {
        let project = Project::new(Network::Private);

        for (settings, is_unused) in [
            ("volumes: ['db:/bitnami']", true),
            ("volumes: ['db:/bitnami'], command: --dir /bitnami", false),
            ("volumes: ['db:/data']", false),
        ] {
            let services = format!("a: {{build: .}}, cache: {{image: bitnami/redis, {settings}}}");
            project.write("compose.yaml", &format!("services: {{{services}}}"));

            let text = with_few_programs(&project, &["compose", "up", "-d", "nobody"]);

            assert_eq!(text.contains("gets no data"), is_unused, "{text}");
        }
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn failed_build_names_the_missing_language() {
        let project = Project::new(Network::Private);
        define(&project, "", "");
        project.write("Dockerfile", "FROM elixir:1\nRUN exit 127\nCMD mix\n");

        let text = with_few_programs(&project, &["compose", "build"]);

        assert_has(&text, "Elixir is not installed");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn each_start_empties_only_the_tmpfs() {
        check_each_start_empties_only_the_tmpfs(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn emptying_a_tmpfs_follows_no_link() {
        check_emptying_a_tmpfs_follows_no_link(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn tmpfs_hides_what_lies_below() {
        check_tmpfs_hides_what_lies_below(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn misread_external_volume_opens() {
        check_misread_external_volume_opens(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn own_folder_is_out_of_reach() {
        check_own_folder_is_out_of_reach(Network::Private);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn read_only_may_come_from_a_variable() {
        let project = Project::new(Network::Private);
        project.write("site/value", "mine");
        let mount = "{type: bind, source: site, target: /site, read_only: '${RO:-true}'}";
        define(&project, &format!("volumes: [{mount}]"), "");

        project.up("");

        assert_eq!(project.request("a", "PUT", "/site/value", "x"), "EROFS");
    }
}
