//! A build does what its Dockerfile says, and changes nothing outside.

/// `scripts/test` leaves out the tests of a module with this name if the system forbids user namespaces.
mod private_networks {
    use std::collections::BTreeMap;
    use std::fs;
    use std::io::{BufRead, BufReader};
    use std::os::unix::fs::PermissionsExt;
    use std::path::{Path, PathBuf};
    use std::process::{Command, Stdio};

    use crate::support::command::without_wait_notes;
    use crate::support::{
        BINARY, Home, ask, assert_has, await_that, clean, descendants, free_ports, process_state,
        signal,
    };

    const TOKEN: &str = "secret-of-the-user";
    const WHEEL: &str = r#"import zipfile
files = {
    "shop_tool.py": "def main(): print('from the wheel')",
    "shop_tool-1.dist-info/METADATA": "Metadata-Version: 2.1\nName: shop_tool\nVersion: 1\n",
    "shop_tool-1.dist-info/RECORD": "",
    "shop_tool-1.dist-info/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n",
    "shop_tool-1.dist-info/entry_points.txt": "[console_scripts]\nshop-tool = shop_tool:main\n",
}
with zipfile.ZipFile("shop_tool-1-py3-none-any.whl", "w") as wheel:
    for name, text in files.items():
        wheel.writestr(name, text)"#;
    const SERVE: &str = r#"CMD ["python", "-m", "http.server", "8000"]"#;

    /// A project with one service, which serves the files of its working directory. Its user has a home of their own.
    struct Project {
        state: Home,
        port: u16,
    }

    impl Project {
        fn new(steps: &str) -> Project {
            let project = Project {
                state: Home::new(),
                port: free_ports(1),
            };
            let service = format!("a: {{build: ., ports: ['{}:8000']}}", project.port);
            project.write("shop/compose.yaml", &format!("services:\n  {service}"));
            project.write(
                "home/.npmrc",
                &format!("//a.test/:_authToken={TOKEN}\nfund=false\n"),
            );
            project.write(
                "home/.config/pip/pip.conf",
                &format!("[global]\n# {TOKEN}\ntimeout = 77\n"),
            );
            project.set_steps(steps);
            project
        }

        fn path(&self, name: &str) -> PathBuf {
            self.state.path().join(name)
        }

        fn write(&self, name: &str, text: &str) {
            fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
            fs::write(self.path(name), text).unwrap();
        }

        fn set_steps(&self, steps: &str) {
            let text = format!("FROM python:3-slim\nWORKDIR /app\n{SERVE}\n{steps}\n");
            self.write("shop/Dockerfile", &text);
        }

        /// `$0` in the script is the program.
        fn shell(&self, launcher: &[&str], script: &str) -> Command {
            let mut command = Command::new(launcher[0]);
            clean(&mut command, self.state.path());
            command.args(&launcher[1..]).args(["-c", script, BINARY]);
            command.env("HOME", self.path("home"));
            command.env("OF_SHELL", TOKEN);
            // A version manager would look for its Python in that home.
            command.env("PATH", "/usr/local/bin:/usr/bin:/bin");
            command.current_dir(self.path("shop"));
            command
        }

        fn exits(&self, exit: i32, line: &str) -> String {
            output_of(self.shell(&["sh"], &format!("exec \"$0\" {line}")), exit)
        }

        /// The limit belongs to the new user namespace, and not to the machine.
        fn exits_without_namespaces(&self, exit: i32, line: &str) -> String {
            let script =
                format!("echo 0 >/proc/sys/user/max_user_namespaces && exec \"$0\" {line}");
            output_of(self.shell(&["unshare", "-Ur", "sh"], &script), exit)
        }

        fn serves(&self, file: &str) -> Option<String> {
            let url = format!("http://127.0.0.1:{}", self.port);
            let (status, _, text) = ask(&url, "GET", &format!("/{file}"), b"");
            (status == 200).then(|| text.trim().to_owned())
        }
    }

    fn output_of(mut command: Command, exit: i32) -> String {
        let output = command.output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(exit), "{command:?}: {text}");
        without_wait_notes(&text)
    }

    /// Returns each file with its bytes, and each folder with none. It follows no link.
    fn contents(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut all = BTreeMap::new();
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_symlink() {
                continue;
            }
            if path.is_dir() {
                all.extend(contents(&path));
            }
            all.insert(path.clone(), fs::read(path).unwrap_or_default());
        }
        all
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn steps_run_as_written_and_change_nothing_outside() {
        let project = Project::new("");
        project.write("outside/canary", "alive");
        project.set_steps(&format!(
            r#"COPY . .
COPY ../a.conf above
ARG COUNT=2
ENV OUTSIDE={}
RUN sed -i "s/=1/=$COUNT/" a.conf && rm old.db && mv wheel.py make.py
RUN apt-get install -y gcc && useradd app && chown app . && rm /etc/no-such-file; rm -rf "$OUTSIDE" ~/.config
RUN npm set strict-ssl false && npm get fund >of-npmrc && pip config list | grep timeout >of-pip-conf
RUN python make.py && pip install --no-index *.whl && npm install -g --offline ./tool
RUN mkdir -p locked/inner && chmod 555 locked && ln -s "$OUTSIDE" link && (sleep 600 &)
COPY old.db link/
RUN --mount=type=cache,target=/c ls /c && echo "[$OF_SHELL]" >of-shell
RUN --mount=type=bind,source=old.db,target=lent cp lent seen
CMD shop-tool >of-pip && hello >of-npm && cp ~/.npmrc npmrc && exec python -m http.server 8000"#,
            project.path("outside").display()
        ));
        project.write("shop/a.conf", "quorum=1");
        project.write("shop/old.db", "stale");
        project.write("shop/wheel.py", WHEEL);
        project.write(
            "shop/tool/main.js",
            "#!/usr/bin/env node\nconsole.log('hi')",
        );
        let package = r#"{"name": "hello", "version": "1.0.0", "bin": "main.js"}"#;
        project.write("shop/tool/package.json", package);
        let untouched = || ["home", "outside"].map(|name| contents(&project.path(name)));
        let before = untouched();

        let text = project.exits(0, "compose up -d");

        for name in ["apt-get", "useradd", "chown"] {
            assert_has(&text, &format!("cluster: {name} does nothing here"));
        }
        assert_has(
            &text,
            "goes on without this change to the base image: rm /etc/no-such-file",
        );
        for (file, expected) in [
            ("a.conf", Some("quorum=2")),
            ("above", Some("quorum=1")),
            ("old.db", None),
            ("wheel.py", None),
            ("of-pip", Some("from the wheel")),
            ("of-npm", Some("hi")),
            ("of-npmrc", Some("false")),
            ("npmrc", Some("strict-ssl=false")),
            ("link/old.db", Some("stale")),
            ("link/canary", None),
            ("of-shell", Some("[]")),
            ("seen", Some("stale")),
            ("lent", None),
        ] {
            assert_eq!(project.serves(file).as_deref(), expected, "{file}");
        }
        assert_has(&project.serves("of-pip-conf").unwrap(), "77");

        project.exits(0, "compose down");
        assert_eq!(untouched(), before);
        assert_eq!(
            fs::read_to_string(project.path("shop/a.conf")).unwrap(),
            "quorum=1"
        );
        for (path, bytes) in contents(&project.path("shop/.cluster-build")) {
            assert!(!String::from_utf8_lossy(&bytes).contains(TOKEN), "{path:?}");
        }
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn only_steps_with_new_inputs_run_and_the_last_good_build_stays() {
        let project =
            Project::new("COPY list .\nRUN echo installs-$(cat list)\nCOPY . .\nRUN sh make.sh");
        project.write("shop/list", "one");
        project.write("shop/make.sh", "echo first >result");
        assert_has(&project.exits(0, "compose up -d"), "installs-one");

        project.write("shop/make.sh", "echo second >result");
        project.write("shop/list", "one");
        let text = project.exits(0, "compose build");
        assert!(!text.contains("installs-one"), "{text}");
        assert_eq!(project.serves("result").unwrap(), "first");
        project.exits(0, "compose up -d");
        assert_eq!(project.serves("result").unwrap(), "second");
        assert_has(
            &project.exits(0, "compose build --no-cache"),
            "installs-one",
        );

        project.write("shop/make.sh", "echo third >result; exit 3");
        let text = project.exits(1, "compose up -d --build");
        assert_has(&text, "failed in line 7 (exit status: 3)");
        assert_eq!(project.serves("result").unwrap(), "second");

        project.write(
            "shop/make.sh",
            "echo fourth >result; echo waiting; sleep 600",
        );
        interrupt_build(&project);
        project.exits(0, "compose down");
        assert_has(
            &project.exits(0, "compose up -d"),
            "your files have changed since",
        );
        assert_eq!(project.serves("result").unwrap(), "second");
    }

    fn interrupt_build(project: &Project) {
        let mut command = project.shell(&["sh"], "exec \"$0\" compose build");
        let mut build = command.stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(build.stderr.take().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap() == "waiting"));
        let processes = descendants(build.id());

        signal(build.id(), "KILL");
        build.wait().unwrap();
        await_that("the end of the build's processes", || {
            let has_ended = |pid: &u32| matches!(process_state(*pid), None | Some('Z'));
            processes.iter().all(has_ended)
        });
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn later_stage_gets_the_results_and_packages_of_an_earlier_one_on_both_networks() {
        let project = Project::new("");
        project.write("shop/wheel.py", WHEEL);
        project.write(
            "shop/Dockerfile",
            r#"FROM python:3.99 AS builder
COPY wheel.py /src/
RUN cd /src && /usr/local/bin/python wheel.py && pip install --no-index --prefix /install *.whl
RUN pip install --no-index /src/*.whl && install -o app -g app /bin/true /bin/shop-check
FROM python:3.99
COPY --from=builder /install/lib/python3.99/site-packages /home/app/.local/lib/python3.99/site-packages
USER app
ARG TARGETOS
RUN test "$TARGETOS $HOME" = "linux /home/app" && python -c 'import shop_tool'
COPY --from=builder /usr/local/lib/python3.99/site-packages /usr/local/lib/python3.99/site-packages
COPY --from=builder /bin/shop-check /usr/local/bin/
ENV PORT=8000
CMD shop-check && shop-tool && exec python -m http.server $PORT"#,
        );

        for network in ["private", "shared"] {
            let up = format!("up --compose . --build --contract none --network {network}");
            // The server starts only after both programs have run.
            project.exits(0, &format!("{up} -- true"));
        }
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn failure_names_line_ends_of_windows_and_not_the_interpreter() {
        let project = Project::new("");
        project.write(
            "shop/start.sh",
            "#!/bin/sh\r\nexec python -m http.server 8000\r\n",
        );
        let executable = fs::Permissions::from_mode(0o755);
        fs::set_permissions(project.path("shop/start.sh"), executable).unwrap();

        for step in ["RUN ./start.sh", "CMD [\"./start.sh\"]"] {
            project.write(
                "shop/Dockerfile",
                &format!("FROM python:3.99-slim\nWORKDIR /app\nCOPY . .\n{step}"),
            );
            let text = project.exits(1, "compose up -d --build");
            assert_has(&text, "/app/start.sh has the line ends of Windows");
            assert!(!text.contains("FROM asks for"), "{text}");
        }
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn failed_installation_names_a_newer_interpreter() {
        let project = Project::new("");
        let dockerfile =
            "FROM python:3.1\nRUN python -c 'from collections import Mapping'\nCMD true";
        project.write("shop/Dockerfile", dockerfile);

        let text = project.exits(1, "compose up -d --build");
        assert_has(&text, "FROM asks for python:3.1, but your python3 is newer");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn project_that_is_built_by_hand_runs_although_its_build_fails() {
        let project = Project::new("COPY . .\nRUN no-such-compiler -o result");
        assert_has(&project.exits(1, "compose up -d"), "failed in line 5");

        project.write("shop/result", "by hand");
        assert_has(
            &project.exits(0, "compose up -d"),
            "what you have built by hand",
        );
        assert_eq!(project.serves("result").unwrap(), "by hand");
    }

    #[test]
    #[ignore = "needs user namespaces"]
    fn build_without_namespaces_says_what_it_leaves_out_and_keeps_the_users_settings() {
        let project = Project::new(
            "COPY . .\nRUN cp wheel.py make.py && rm wheel.py && make install
RUN npm set strict-ssl false && python make.py && pip install --user --no-index shop_tool-1-py3-none-any.whl
ENV PORT=8000\nCMD shop-tool && exec python -m http.server $PORT",
        );
        project.write("shop/wheel.py", WHEEL);
        let before = contents(&project.path("home"));
        let up = "up --compose . --contract none";

        let text = project.exits_without_namespaces(1, &format!("{up} -- true"));
        assert_has(&text, "add --build");
        assert!(!text.contains("--network private"), "{text}");

        let text = project.exits_without_namespaces(0, &format!("{up} --build -- true"));
        for part in [
            "your files are not isolated",
            "the setting user.max_user_namespaces allows no more",
            "because it could change your machine: rm wheel.py",
            "$ # this changes your own files, so decide yourself: make install",
        ] {
            assert_has(&text, part);
        }
        assert_eq!(contents(&project.path("home")), before);
        assert!(!project.path("shop/make.py").exists());

        project.set_steps("COPY . .\nENV MODE=prod\nRUN printenv MODE && false\nENV PORT=8000\nCMD shop-tool && exec python -m http.server $PORT");
        let text = project.exits_without_namespaces(1, &format!("{up} --build -- true"));
        assert_has(
            &text,
            "\nprod\n$ false\ncluster: service a: the build of Dockerfile failed",
        );
        // The image of this build also serves a system with namespaces.
        assert_has(
            &project.exits(0, "compose up -d"),
            "the nodes run the last build",
        );
    }
}
