//! A service gets the files that its Dockerfile asks for, with their modes, and nothing of a build stays behind.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::{BINARY, Home, assert_has, await_that, clean, free_ports};

const TOKEN: &str = "secret-of-the-user";
/// A script of the service prints its results, and then this line.
const END: &str = "end-of-report";

/// A project with the service `a`. Its user has a home and a temporary directory of their own.
struct Project {
    state: Home,
    port: u16,
}

impl Project {
    /// The service runs `script` in `/app`.
    fn new(steps: &str, script: &str) -> Project {
        let project = Project {
            state: Home::new(),
            port: free_ports(1),
        };
        project.set_service("");
        project.write(
            "shop/report.sh",
            &format!("{script}\necho {END}\nexec python3 -m http.server -b 0.0.0.0 $PORT"),
        );
        project.write("home/.npmrc", &format!("//a.test/:_authToken={TOKEN}\n"));
        fs::create_dir(project.path("tmp")).unwrap();
        project.set_steps(steps);
        project
    }

    /// `settings` are further entries of a map.
    fn set_service(&self, settings: &str) {
        let usual = format!(
            "build: ., ports: ['{}:8080'], environment: [PORT=8080]",
            self.port
        );
        self.write(
            "shop/compose.yaml",
            &format!("services:\n  a: {{{usual}, {settings}}}"),
        );
    }

    fn set_steps(&self, steps: &str) {
        let start = "FROM debian\nWORKDIR /app\nCOPY report.sh .\nCMD [\"sh\", \"report.sh\"]";
        self.write("shop/Dockerfile", &format!("{start}\n{steps}\n"));
    }

    fn path(&self, name: &str) -> PathBuf {
        self.state.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        self.write_with_mode(name, text, 0o644);
    }

    fn write_with_mode(&self, name: &str, text: &str, mode: u32) {
        fs::write(self.with_parent(name), text).unwrap();
        fs::set_permissions(self.path(name), Permissions::from_mode(mode)).unwrap();
    }

    /// The file takes no room on the disk.
    fn write_large(&self, name: &str) {
        let file = File::create(self.with_parent(name)).unwrap();
        file.set_len(600 << 20).unwrap();
    }

    fn link(&self, name: &str, target: impl AsRef<Path>) {
        symlink(target, self.with_parent(name)).unwrap();
    }

    fn with_parent(&self, name: &str) -> PathBuf {
        let path = self.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        path
    }

    /// `$0` in the script is the program.
    fn shell(&self, launcher: &[&str], script: &str) -> Command {
        let mut command = Command::new(launcher[0]);
        clean(&mut command, self.state.path());
        command.args(&launcher[1..]).args(["-c", script, BINARY]);

        let own_programs = self.path("home/.local/bin");
        command.env(
            "PATH",
            format!("/usr/local/bin:/usr/bin:/bin:{}", own_programs.display()),
        );
        command.env("HOME", self.path("home"));
        command.env("TMPDIR", self.path("tmp"));
        command.current_dir(self.path("shop"));
        command
    }

    fn command(&self, line: &str) -> Command {
        self.shell(&["sh"], &format!("exec \"$0\" {line}"))
    }

    fn with_namespaces(&self, line: &str) -> Command {
        self.shell(&["sh"], &format!("exec \"$0\" {line}"))
    }

    /// The limit belongs to the new user namespace, and not to the machine.
    fn without_namespaces(&self, line: &str) -> Command {
        let script = format!("echo 0 >/proc/sys/user/max_user_namespaces && exec \"$0\" {line}");
        self.shell(&["unshare", "-Ur", "sh"], &script)
    }

    fn run(&self, line: &str) -> String {
        output_of(self.command(line), 0)
    }

    /// Returns what `up` has printed, and then the report of the service.
    fn report(&self, network: &str) -> String {
        let of_up = self.run(&format!("compose --network {network} up -d"));
        await_that("the report", || self.run("compose logs").contains(END));

        let of_service = self.run("compose logs");
        self.run("compose down -v");
        of_up + &of_service
    }

    /// Returns the files outside the user's home that have the token.
    fn copies_of_token(&self) -> String {
        let mut search = self.shell(&["sh"], &format!("grep -rls {TOKEN} . ../tmp"));
        String::from_utf8(search.output().unwrap().stdout).unwrap()
    }
}

#[track_caller]
fn output_of(mut command: Command, exit: i32) -> String {
    let output = command.output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(exit), "{command:?}: {text}");
    text
}

#[test]
fn text_that_is_no_mode_is_refused() {
    for mode in ["rwx", "888", "17777", "u+q", "u+x,"] {
        let project = Project::new(&format!("COPY --chmod={mode} report.sh x"), "");
        let text = output_of(project.command("compose build"), 2);
        assert_has(&text, &format!("line 5: --chmod={mode} is no mode"));
    }
}

#[test]
fn each_command_removes_the_settings_that_version_0_3_has_left() {
    let project = Project::new("", "");
    project.write("shop/.cluster-build/layers/0a1b/settings/of-image", "kept");

    for line in ["compose down", "compose build"] {
        project.write("shop/.cluster-build/layers/draftAb12/settings/npmrc", TOKEN);
        project.write("shop/.cluster-build/images/1f0c93aa/settings/npmrc", TOKEN);
        assert_has(&project.run(line), "had left a copy of your settings");
        assert_eq!(project.copies_of_token(), "");
    }
    assert!(
        project
            .path("shop/.cluster-build/layers/0a1b/settings/of-image")
            .exists()
    );
}

#[test]
fn variable_whose_name_begins_with_port_keeps_its_value() {
    let project = Project::new(
        "ENV PORT_RAFT=9090 PORT2=7\nCMD echo 0.0.0.0:$PORT_RAFT :$PORT2; sh report.sh",
        "",
    );
    assert_has(&project.report("shared"), "0.0.0.0:9090 :7\n");
}

#[test]
fn chain_of_links_stays_in_the_copy() {
    let script = "echo found $(cat sub/l9/app/notes); echo spoiled >sub/l6/notes";
    let project = Project::new("COPY . .", script);
    project.write("shop/notes", "precious");
    project.link("shop/sub/l0", "..");
    for number in 1..=9 {
        project.link(
            &format!("shop/sub/l{number}"),
            format!("l{}/..", number - 1),
        );
    }

    assert_has(&project.report("shared"), "found precious");
    assert_eq!(
        fs::read_to_string(project.path("shop/notes")).unwrap(),
        "precious"
    );
}

#[test]
fn refusals_of_docker_name_the_next_step() {
    let project = Project::new("", "");
    project.write("shop/deploy/compose.yaml", "services:\n  a: {image: shop}");
    project.write("shop/deploy/Dockerfile", "FROM debian");
    project.link("home/.local/bin/docker", BINARY);

    for (line, advice) in [
        (
            "network create -d bridge lan",
            "this step is not needed here",
        ),
        ("network rm lan", "this step is not needed here"),
        ("volume create data", "this step is not needed here"),
        ("build -t other .", "`build: .` in compose.yaml"),
        (
            "build -t shop -f deploy/Dockerfile .",
            "`build: {context: .., dockerfile: deploy/Dockerfile}` in deploy/compose.yaml",
        ),
        (
            "buildx build deploy --no-cache --target=prod --build-arg A=1",
            "`build: {context: deploy, target: prod, args: [A=1]}` in compose.yaml",
        ),
    ] {
        let docker = project.shell(&["sh"], &format!("~/.local/bin/docker {line}"));
        assert_has(&output_of(docker, 2), advice);
    }
}

/// `scripts/test` leaves out the tests of a module with this name if the system forbids user namespaces.
mod private_networks {
    use std::io::{BufRead, BufReader};
    use std::os::unix::process::CommandExt;
    use std::process::Stdio;

    use super::*;

    const COPIES: &str = "ARG MODE=640
COPY --chmod=755 one number
COPY one plain
COPY --chmod=$MODE --chown=app:app one variable
COPY --chmod=u+x,go-r one changed
COPY --chmod=4750 one special
COPY --chmod=600 tree/*.txt matched/
COPY --chmod=750 tree folder
COPY --chmod=u=rwX,g=rX,o= tree capital
COPY --chmod=555 tree closed
COPY --chmod=600 one again
COPY one again
COPY --from=first --chmod=g+w /x staged
COPY --from=busybox --chmod=755 /bin/sh outside";
    const MODES: &str = "number=755 plain=644 variable=640 changed=700 special=4750 matched/a.txt=600 \
        folder=750 folder/inner=750 folder/inner/tool=750 capital/a.txt=640 capital/inner=750 capital/inner/tool=750 \
        closed/a.txt=555 closed/inner=755 again=644 staged=720";

    fn project_with_modes(last_step: &str) -> Project {
        let pairs = MODES.split(' ').filter_map(|pair| pair.split_once('='));
        let names = Vec::from_iter(pairs.map(|(name, _)| name)).join(" ");
        let project = Project::new("", &format!("echo $(stat -c %n=%a {names})"));
        project.write("shop/one", "true");
        project.write("shop/tree/a.txt", "");
        project.write_with_mode("shop/tree/inner/tool", "", 0o755);

        project.set_steps(&format!("{COPIES}\n{last_step}"));
        let last_stage = fs::read_to_string(project.path("shop/Dockerfile")).unwrap();
        let first_stage = "FROM debian AS first\nCOPY --chmod=700 one /x";
        project.write("shop/Dockerfile", &format!("{first_stage}\n{last_stage}"));
        project
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn mode_holds_at_each_target_with_and_without_a_build() {
        for last_step in ["", "RUN ./number\nRUN true"] {
            for network in ["private", "shared"] {
                let text = project_with_modes(last_step).report(network);
                assert_has(&text, MODES);
                assert_has(&text, "despite --chmod, the owner can still");
            }
        }
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn mode_holds_in_a_build_without_namespaces() {
        let project = project_with_modes("RUN ./number");
        output_of(project.without_namespaces("compose build"), 0);

        assert_has(&project.report("shared"), MODES);
        let original = fs::metadata(project.path("shop/one")).unwrap();
        assert_eq!(original.permissions().mode() & 0o777, 0o644);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn build_warns_of_each_source_at_which_docker_would_fail() {
        for last_step in ["", "RUN true"] {
            let project = Project::new(&format!("COPY absent hidden ./\n{last_step}"), "");
            project.write("shop/hidden", "");
            project.write("shop/.dockerignore", "hidden");

            let text = project.run("compose build");
            assert_has(&text, "copies absent, which does not exist");
            assert_has(&text, "copies hidden, which .dockerignore would hide");
        }
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn up_after_stop_warns_of_the_old_build() {
        for last_step in ["", "RUN true"] {
            let project = Project::new(&format!("COPY version .\n{last_step}"), "");

            for (version, warnings) in [("old", 0), ("old", 0), ("new", 1)] {
                project.write("shop/version", version);
                let text = project.run("compose up -d");
                assert_eq!(
                    text.matches("have changed since").count(),
                    warnings,
                    "{text}"
                );
                project.run("compose stop");
            }
            project.run("compose down");
        }
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn messages_name_the_file_of_the_user_and_not_its_copy() {
        for launch in [Project::with_namespaces, Project::without_namespaces] {
            let project = Project::new("COPY src/ pkg/\nRUN touch built", "");
            project.write("shop/src/store.py", "open('/data/log')");
            project.set_service("volumes: [/data]");

            let text = output_of(
                launch(&project, "compose --network shared up -d --build"),
                2,
            );
            assert_has(&text, "/shop/src/store.py names /data");
        }

        let project = Project::new("COPY setup.py .\nRUN python3 setup.py", "");
        project.write("shop/setup.py", "raise RuntimeError('no luck')");
        let text = output_of(project.without_namespaces("compose build"), 1);
        assert_has(&text, "/shop/setup.py\", line 1");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn mode_holds_in_a_volume() {
        let project = Project::new(
            "COPY --chmod=710 tree /data",
            "echo $(stat -c %a /data /data/a)",
        );
        project.write("shop/tree/a", "");
        project.set_service("volumes: [/data]");
        assert_has(&project.report("private"), "710 710");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn build_names_all_that_it_leaves_out() {
        let project = Project::new("COPY . .\nRUN true", "");
        project.write_large("shop/lib/model.bin");
        project.write("shop/.git/HEAD", "");
        project.write("shop/venv/pyvenv.cfg", "");
        project.link("shop/dangling", "/no/such/file");

        for build in [
            project.without_namespaces("compose build"),
            project.command("compose build"),
        ] {
            let text = output_of(build, 0);
            assert_has(&text, "warning: lib is too large to copy");
            assert_has(&text, "the build leaves out .git, dangling, venv");
        }
        assert_has(
            &project.report("private"),
            "warning: lib is too large to copy",
        );

        project.set_steps("COPY . .\nRUN ls lib/model.bin");
        let text = output_of(project.command("compose build"), 1);
        assert_has(&text, "warning: lib is too large to copy");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn no_copy_of_the_settings_outlives_a_build_that_gets_a_signal() {
        let project = Project::new("COPY wait.sh .\nRUN sh wait.sh", "");
        project.write("shop/wait.sh", "echo begun; exec sleep 600");

        for signal in ["INT", "TERM", "KILL"] {
            for mut command in [
                project.with_namespaces("compose build"),
                project.without_namespaces("compose build"),
            ] {
                let mut build = command
                    .stderr(Stdio::piped())
                    .process_group(0)
                    .spawn()
                    .unwrap();
                let mut lines = BufReader::new(build.stderr.take().unwrap()).lines();
                assert!(lines.any(|line| line.unwrap() == "begun"));

                let copies = project.copies_of_token();
                assert!(
                    copies.starts_with("../tmp/") && copies.lines().count() == 1,
                    "{copies}"
                );

                let kill = format!("kill -s {signal} -- -{}", build.id());
                output_of(project.shell(&["sh"], &kill), 0);
                build.wait().unwrap();
                await_that("the removal of the copy", || {
                    project.copies_of_token().is_empty()
                });
            }
        }
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn build_says_that_it_waits_for_another_one() {
        let project = Project::new("RUN true", "");
        let lock = File::create(project.with_parent("shop/.cluster-build/lock")).unwrap();
        lock.lock().unwrap();

        let mut build = project
            .command("compose build")
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(build.stderr.take().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap() == "waiting for another build of this project"));

        drop(lock);
        assert!(build.wait().unwrap().success());
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn size_of_a_real_mount_does_not_hide_its_program() {
        let project = Project::new("", "");
        project.set_service("command: /srv/bin/start, volumes: ['./srv:/srv']");
        project.write_with_mode(
            "shop/srv/bin/start",
            "#!/bin/sh\nexec sh /app/report.sh",
            0o755,
        );
        project.write_large("shop/srv/bin/large");
        project.write_large("shop/srv/large");

        assert_has(&project.report("private"), END);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn mount_points_that_a_start_makes_are_no_change_of_the_user() {
        const OUTDATED: &str = "your files have changed since";
        let project = Project::new("COPY . .\nRUN true", "");
        let mounts = "['.:/app', /app/web/deps, './report.sh:/app/conf', './new:/new']";
        project.set_service(&format!("volumes: {mounts}"));

        project.report("private");
        let text = project.report("private");
        assert!(!text.contains(OUTDATED), "{text}");

        project.write("shop/__init__.py", "");
        assert_has(&project.report("private"), OUTDATED);
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn tool_behind_links_runs_in_a_build_and_in_a_service() {
        let project = Project::new("RUN greet >built", "echo $(cat built) $(greet)");
        let script = "#!/bin/sh\ncat \"$(dirname \"$(readlink -f \"$0\")\")/../word\"";
        project.write_with_mode("home/sdk/v1/bin/greet", script, 0o755);
        project.write("home/sdk/v1/word", "hello");
        project.link("home/sdk/current", "v1");
        project.link("home/sdk/stable/greet", "../current/bin/greet");
        project.link(
            "home/.local/bin/greet",
            project.path("home/sdk/stable/greet"),
        );

        assert_has(&project.report("private"), "hello hello");
    }
}
