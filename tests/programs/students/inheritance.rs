//! What a service gets of the user's shell, and that it cannot change the user's files through what it gets.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

use super::volume_project::{Network, Project};
use crate::support::assert_has;

const SHELL: [(&str, &str); 7] = [
    ("AWS_SECRET_ACCESS_KEY", "of-the-shell"),
    ("CARGO_REGISTRY_TOKEN", "of-the-shell"),
    ("DATABASE_URL", "of-the-shell"),
    ("NPM_TOKEN", "of-the-shell"),
    ("LANG", "C"),
    ("NAMED_TOKEN", "named"),
    ("FILLED", "filled"),
];

/// Gives the project a Dockerfile with these `steps`, and with a command that runs `first` before the server.
fn write_dockerfile(project: &Project, steps: &str, first: &str) {
    let command = format!("CMD {first}; exec python3 -S files.py");
    let text = format!("FROM python:3\nWORKDIR /app\nCOPY . .\n{steps}\n{command}\n");
    project.write("Dockerfile", &text);
}

#[track_caller]
fn assert_has_only_named_variables(variables: &str) {
    for line in ["LANG=C\n", "NAMED_TOKEN=named\n", "OTHER=filled\n"] {
        assert_has(variables, line);
    }
    assert!(!variables.contains("of-the-shell"), "{variables}");
}

fn check_variables(network: Network) -> Project {
    let mut project = Project::new(network);
    project.shell = SHELL.into();
    write_dockerfile(&project, "RUN env > of-build", "env > of-service");
    project.define(&[project.service("a", "", "NAMED_TOKEN: , OTHER: '${FILLED}'")]);

    project.up("--build");

    assert_has_only_named_variables(&project.get("a", "/app/of-service"));
    let of_build = project.get("a", "/app/of-build");
    assert_has(&of_build, "LANG=C\n");
    assert!(!of_build.contains("of-the-shell"), "{of_build}");
    project
}

#[test]
fn service_and_build_get_no_secret_of_the_shell() {
    check_variables(Network::Shared);
}

#[test]
fn command_installs_packages_into_the_files_of_its_node() {
    let project = Project::new(Network::Shared);
    write_dockerfile(
        &project,
        "",
        "echo import sys > $PIP_TARGET/made.py; python3 -m made && echo $NPM_CONFIG_PREFIX > prefix",
    );
    project.define(&[project.service("a", "", "")]);

    project.up("");

    assert_has(&project.get("a", "/app/prefix"), "node-1.files/");
}

#[test]
fn node_cannot_change_the_dependencies_that_nodes_share() {
    let project = Project::new(Network::Shared);
    write_dockerfile(&project, "", "ls venv");
    project.define(&[project.service("a", "./lib:/lib2", "")]);

    // Each file of the user, with the path by which the node knows it.
    let files = [
        ("../node_modules/dep/index.js", "/node_modules/dep/index.js"),
        ("../workspace/index.js", "/node_modules/linked/index.js"),
        ("../.gem/ruby/gem.rb", "/root/.gem/ruby/gem.rb"),
        ("../tool", "/app/venv/bin/tool"),
        ("lib/code.js", "/app/lib/code.js"),
        ("lib/mounted.js", "/lib2/mounted.js"),
    ];
    for (file, _) in files {
        project.write(file, "original");
    }
    for file in [
        "package.json",
        "Gemfile",
        "venv/pyvenv.cfg",
        "venv/bin/activate",
    ] {
        project.write(file, "");
    }
    symlink("../workspace", project.path("../node_modules/linked")).unwrap();
    symlink(project.path("../tool"), project.path("venv/bin/tool")).unwrap();
    fs::set_permissions(project.path("../tool"), fs::Permissions::from_mode(0o755)).unwrap();

    let large = fs::File::create(project.path("lib/large")).unwrap();
    large.set_len(513 << 20).unwrap();

    assert_has(&project.up(""), "lib is too large to copy for each node");
    for (file, path) in files {
        assert_eq!(project.get("a", path), "original", "{path}");
        project.request("a", "PUT", path, "changed");
        project.request("a", "PUT", &format!("{path}.new"), "added");

        assert_eq!(project.read(file), "original", "{file}");
        assert_eq!(project.read(&format!("{file}.new")), "absent", "{file}");
    }
}

#[test]
fn node_js_finds_only_copies_of_the_packages_above_it() {
    let project = Project::new(Network::Shared);
    write_dockerfile(&project, "", "node change.js > found");
    project.write(".dockerignore", "node_modules/ignored");
    project.define(&[project.service("a", "", "")]);

    // The last one is required by a package that lies in a snapshot.
    let packages = [
        "node_modules/copied",
        "node_modules/ignored",
        "node_modules/@scope/near",
        "../node_modules/@scope/far",
        "../node_modules/indirect",
    ];
    let code_of = |package| format!("exports.name = '{package}'; exports.require = require;");
    for package in packages {
        project.write(&format!("{package}/index.js"), &code_of(package));
    }
    project.write(
        "change.js",
        "const fs = require('fs');
        const change = (require, name) => {
            console.log(require(name).name);
            fs.chmodSync(require.resolve(name), 0o644);
            fs.appendFileSync(require.resolve(name), '// changed');
        };
        for (const name of ['copied', 'ignored', '@scope/near', '@scope/far']) change(require, name);
        change(require('ignored').require, 'indirect');",
    );

    project.up("");

    let found = project.get("a", "/app/found");
    assert_eq!(Vec::from_iter(found.lines()), packages);

    for package in packages {
        assert_eq!(
            project.read(&format!("{package}/index.js")),
            code_of(package)
        );
    }
}

#[test]
fn node_gets_the_gems_of_the_user_without_their_credentials() {
    let project = Project::new(Network::Shared);
    project.define(&[project.service("a", "", "")]);
    project.write("Gemfile", "");

    let folders = [".gem", ".local/share/gem"];
    for folder in folders {
        project.write(&format!("../{folder}/ruby/gem.rb"), "gem");
        project.write(&format!("../{folder}/credentials"), "secret");
    }
    project.up("");

    for folder in folders {
        assert_eq!(
            project.get("a", &format!("/root/{folder}/ruby/gem.rb")),
            "gem"
        );
    }
    let copies = project.snapshot(".cluster-build/dependencies");
    assert!(copies.keys().all(|path| !path.ends_with("credentials")));
}

mod private_networks {
    use super::*;

    #[test]
    #[ignore = "needs user namespaces"]
    fn service_sees_the_tools_of_the_user_without_their_credentials() {
        let project = Project::new(Network::Private);
        project.define(&[project.service("a", "", "")]);

        let tools = [
            ".gem/ruby/gem.rb",
            ".local/lib/module",
            ".local/share/tool/data",
        ];
        let secrets = [
            ".gem/credentials",
            ".local/share/gem/credentials",
            ".local/share/keyrings/login.keyring",
        ];
        for file in tools.iter().chain(&secrets) {
            project.write(&format!("../{file}"), "text");
        }
        project.up("");

        let home = project.path("..").canonicalize().unwrap();
        let read = |file| project.get("a", home.join(file).to_str().unwrap());
        assert_eq!(tools.map(read), ["text"; 3]);
        assert_eq!(secrets.map(read), ["absent"; 3]);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn service_build_and_exec_get_no_secret_of_the_shell() {
        let project = check_variables(Network::Private);

        assert_has_only_named_variables(&project.run("compose exec -T a env"));
    }
}
