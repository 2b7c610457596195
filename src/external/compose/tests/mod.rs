mod builds;
mod ports;
mod shared_builds;

use std::fs;

use super::*;
use crate::external::programs::{Part, Text};

const DOCKERFILE: &str =
    "FROM python\nWORKDIR /app\nCOPY . .\nEXPOSE 4000\nCMD [\"python\", \"src/node.py\"]\n";

/// The first node as text, in which `~` is the root of its copy.
#[derive(Debug)]
struct First {
    command: String,
    env: Env,
    directory: String,
    /// Each file of the container, with its origin in the project.
    files: Env,
    published: Option<u16>,
    notes: String,
    /// Without the `cd` to the context, and with `@` for a folder of results.
    build_lines: Vec<String>,
}

fn try_load(yaml: &str, files: &[(&str, &str)]) -> Result<First, String> {
    let directory = tempfile::Builder::new()
        .prefix("my project")
        .tempdir()
        .unwrap();
    let root = directory.path().canonicalize().unwrap();
    fs::create_dir(root.join("src")).unwrap();
    for (name, text) in [
        ("compose.yml", yaml),
        ("Dockerfile", DOCKERFILE),
        ("src/node.py", ""),
    ]
    .iter()
    .chain(files)
    {
        fs::create_dir_all(root.join(name).parent().unwrap()).unwrap();
        fs::write(root.join(name), text).unwrap();
    }
    let shell = [("SET", "shell"), ("EMPTY", ""), ("PATH", "/bin")]
        .map(|(name, value)| (name.into(), value.into()));
    let Compose { nodes, notes, .. } = load_with(&root.join("compose.yml"), shell.into(), &[])?;
    let short = |text: &str| text.replace(&format!("{}/", root.display()), "");
    let part = |part: &Part| match part {
        Part::Literal(text) => short(text),
        Part::OwnPort => "<port>".to_owned(),
        Part::DataDir => "<data>".to_owned(),
        Part::Root => "~".to_owned(),
        Part::ClosedPort => "<closed>".to_owned(),
        Part::OwnFurtherPort(port) => format!("<own {port}>"),
        Part::FurtherPortOf(position, port) => format!("<{port} of {}>", nodes[*position].id),
        Part::PortOf(position) => format!("<port of {}>", nodes[*position].id),
        Part::LinkTo(position) => format!("<{}>", nodes[*position].id),
    };
    let show = |text: &Text| text.iter().map(part).collect::<String>();
    let rewritten = nodes[0].rewritten().unwrap();
    Ok(First {
        command: Vec::from_iter(rewritten.command.iter().map(show)).join("|"),
        env: rewritten
            .env
            .iter()
            .map(|(name, text)| (name.clone(), show(text)))
            .collect(),
        directory: short(nodes[0].directory.to_str().unwrap()),
        files: nodes[0]
            .files
            .as_ref()
            .unwrap()
            .origins()
            .map(|(inside, origin)| {
                (
                    inside.display().to_string(),
                    short(origin.to_str().unwrap()),
                )
            })
            .collect(),
        published: nodes[0].published_port,
        notes: short(&notes.join("\n")),
        build_lines: builds::shortened(&nodes[0].build_lines, &root),
    })
}

/// Returns a file with the services `a`, which has `settings`, and `b`.
fn pair(settings: &str) -> String {
    format!(
        "x-node: &node {{build: .}}\nservices:\n  a:\n    <<: *node\n    {}\n  b:\n    <<: *node\n    image: ours\n    \
        container_name: store-b\n    hostname: bee\n    ports: ['4002:4000']\n    networks: {{net: {{aliases: [second]}}}}\n",
        settings.replace('\n', "\n    ")
    )
}

fn first(settings: &str, files: &[(&str, &str)]) -> First {
    try_load(&pair(settings), files).unwrap()
}

fn assert_variables(settings: &str, cases: &[(&str, &str, &str)]) {
    for (name, value, expected) in cases {
        let node = first(
            &format!("{settings}\nenvironment:\n  {name}: {value}"),
            &[(".env", "SET=file\nDOT=dot")],
        );
        assert_eq!(node.env[*name], *expected, "{name}: {value}");
    }
}

#[test]
fn values_are_interpolated_and_scalars_become_text() {
    assert_variables(
        "",
        &[
            ("A", "12", "12"),
            ("A", "0.5", "0.5"),
            ("A", "true", "true"),
            ("A", "no", "no"),
            ("A", "''", ""),
            ("SET", "", "shell"),
            ("A", "$SET-${DOT}", "shell-dot"),
            ("A", "$$SET $1 é$", "$SET $1 é$"),
            ("A", "${EMPTY:-x},${EMPTY-x},${NO-x}", "x,,x"),
            ("A", "${EMPTY:+x},${EMPTY+x},${NO+x}", ",x,"),
            ("A", "${NO:-${NONE:-$DOT}}!", "dot!"),
            ("A", "${SET:-${NO?}}${EMPTY?}", "shell"),
        ],
    );
}

#[test]
fn environment_overrides_env_files_which_override_the_image() {
    let node = first(
        "env_file: [one, {path: raw, format: raw}, {path: none, required: false}]\nenvironment: [A=x=y, GONE]",
        &[
            (
                "Dockerfile",
                "FROM x\nENV A=0 B=0 \\\n# why\n  C=\"c d\"\nenv D $C e\nCMD x",
            ),
            (
                "one",
                "\u{feff}# it's\r\nA=1\r\nexport B = bb # why\nE='$B\\t'\nF=\"$B\\t\n#\\$B\" # why\nGONE=1\nSET",
            ),
            ("raw", "G=\"$B\""),
        ],
    );
    assert_eq!(
        Vec::from_iter(node.env.values()),
        [
            "x=y",
            "bb",
            "c d",
            "c d e",
            "$B\\t",
            "bb\t\n#$B",
            "\"$B\"",
            "shell"
        ]
    );
}

#[test]
fn addresses_of_nodes_become_links() {
    assert_variables(
        "links: ['b:other']",
        &[
            (
                "PEERS",
                "http://b:4000/data, store-b:4000,BEE:4000",
                "http://<b>/data, <b>,<b>",
            ),
            (
                "PEERS",
                "b=second:4000;b@other:4000;b:b:4000",
                "b=<b>;b@<b>;b:<b>",
            ),
            ("PEERS", "'[\"http://b:4000\"]'", "[\"http://<b>\"]"),
            ("SELF", "http://a:4000", "http://<a>"),
            ("MODE", "b", "b"),
            ("BIND", "0.0.0.0:4000", "0.0.0.0:<port>"),
            ("HTTP_PORT", "4000", "<port>"),
            ("TIMEOUT", "4000", "4000"),
            ("A", "web:4000", "web:4000"),
        ],
    );
}

#[test]
fn paths_of_data_never_name_this_machine() {
    assert_variables(
        "volumes: ['disk:/disk', {type: bind, source: ./a, target: /kept}]",
        &[
            ("DATA_DIR", "/etc", "<data>"),
            ("DATA_DIR", ".", "<data>"),
            ("A", "/disk/x.db", "<data>/x.db"),
            ("A", "/kept/", "~/kept/"),
            ("A", "/var/lib/x.json", "~/var/lib/x.json"),
            ("LOG_DIR", "/logs", "~/logs"),
            ("STATE_FILE", "/app/x", "~/app/x"),
            (
                "STATE_FILE",
                "/etc/no-such-store/x",
                "~/etc/no-such-store/x",
            ),
            ("HOSTS_FILE", "/etc/passwd", "/etc/passwd"),
            ("A", "sqlite:////disk/x.db", "sqlite:///<data>/x.db"),
            ("DB_PATH", "x.db", "x.db"),
            ("LOG_INTERVAL", "0.5", "0.5"),
            ("A", "/status", "/status"),
            ("LOG_FILE", "/dev/stdout", "/dev/stdout"),
            ("PYTHONPATH", "/app:/app/src", "~/app:~/app/src"),
            ("PATH", "/app/src:/opt/bin", "~/app/src:/bin"),
        ],
    );
}

#[test]
fn all_forms_of_ports_are_read() {
    for (port, expected) in [
        ("4001:4000", Some(4001)),
        ("'[::1]:4001:4000/tcp'", Some(4001)),
        ("{target: 4000, published: '4001'}", Some(4001)),
        ("9229:9229\n- 4001:4000", Some(4001)),
        ("4000", None),
        ("127.0.0.1::4000", None),
        ("4001:4000/udp", None),
    ] {
        assert_eq!(
            first(&format!("ports:\n- {port}"), &[]).published,
            expected,
            "{port}"
        );
    }
}

#[test]
fn command_and_entrypoint_override_the_image() {
    let image = [("Dockerfile", "FROM x\nCMD [\"c\"]\nENTRYPOINT [\"e\"]")];
    for (settings, expected) in [
        ("command:", "e|c"),
        ("command: x 'y z'", "e|x|y z"),
        ("command: []", "e"),
        ("entrypoint: f", "f"),
        ("entrypoint: ''\ncommand: [x, 1]", "x|1"),
    ] {
        assert_eq!(first(settings, &image).command, expected);
    }
}

#[test]
fn commands_get_local_programs_paths_and_ports() {
    for (command, expected) in [
        (
            "/usr/local/bin/python /app/src/node.py",
            "python3|~/app/src/node.py",
        ),
        (
            "x --port=4000 --timeout 4000 --data-dir /x --peers b:4000",
            "x|--port=<port>|--timeout|4000|--data-dir|~/x|--peers|<b>",
        ),
        (
            "sh -c 'cd /app && exec python x \"/data\" b:$$PORT 2>/dev/null'",
            r#"sh|-c|cd "$CONTAINER_ROOT"/app && exec python3 x """$CONTAINER_ROOT""/data" <b> 2>/dev/null"#,
        ),
        (
            r#"sh -c 'rm -r /cache/* src; sed -i "s/@A@/data/;/x/d" /etc/x; x >/out'"#,
            r#"sh|-c|rm -r "$CONTAINER_ROOT"/cache/* src; sed -i "s/@A@/data/;/x/d" "$CONTAINER_ROOT"/etc/x; x >"$CONTAINER_ROOT"/out"#,
        ),
    ] {
        assert_eq!(first(&format!("command: {command}"), &[]).command, expected);
    }
}

#[test]
fn files_are_found_where_copy_takes_them() {
    let project = [
        ("tools/check", ""),
        ("out", ""),
        ("dist/a.js", ""),
        ("data/old.json", ""),
    ];
    for (lines, command, files) in [
        (
            "WORKDIR /a\nCOPY src .\nCOPY tools .\nCMD python node.py",
            "/bin/sh|-c|python3 node.py",
            "/a/check /a/node.py",
        ),
        (
            "COPY --chown=1 src/node.py .\nCMD [\"./node.py\"]",
            "~/node.py",
            "/node.py",
        ),
        (
            "COPY tools /a/\nCOPY out /a\nCOPY src/*.p[x-z] /b/\nCMD [\"x\"]",
            "x",
            "/a/check /a/out /b/node.py",
        ),
        (
            "COPY tools/ /usr/local/bin/\nCMD [\"node\"]",
            "node",
            "/usr/local/bin/check",
        ),
        (
            "WORKDIR /s\nFROM y\nCOPY --from=0 /s/out /bin/kv\nCMD [\"/bin/kv\"]",
            "~/bin/kv",
            "/bin/kv",
        ),
        (
            "WORKDIR /s\nFROM y\nCOPY --from=0 /s/out /usr/local/bin\nCMD [\"out\"]",
            "out",
            "/usr/local/bin/out",
        ),
        (
            "COPY src /s/lib\nCOPY out /s/\nFROM y\nCOPY --from=0 /s /a\nCMD [\"x\"]",
            "x",
            "/a/lib/node.py /a/out",
        ),
        (
            "WORKDIR /a\nCOPY src src\nRUN mkdir data && tsc\nCMD [\"x\"]",
            "x",
            "/a/dist/a.js /a/src/node.py",
        ),
    ] {
        let dockerfile = format!("FROM x\n{lines}");
        let node = first("", &[&project[..], &[("Dockerfile", &dockerfile)]].concat());
        assert_eq!(
            (&*node.command, &*listing(&node)),
            (command, files),
            "{lines}"
        );
    }
}

fn listing(node: &First) -> String {
    Vec::from_iter(node.files.keys().cloned()).join(" ")
}

#[test]
fn programs_that_are_copied_into_the_image_come_first_in_its_path() {
    let dockerfile = "FROM node\nCOPY src/ /usr/local/bin/\nCMD [\"node\"]";
    let node = first("", &[("Dockerfile", dockerfile)]);
    assert_eq!(node.env["PATH"], "~/usr/local/bin:/bin");
}

#[test]
fn dockerignore_leaves_out_all_but_the_results_of_run_lines() {
    let files = |run: &str| {
        let dockerfile = format!("FROM x\nWORKDIR /a\nCOPY . .\n{run}\nCMD x");
        let ignore =
            "# why\n.*\nDockerfile\n*.yml\n**/*.log\n/data/\nnode_modules\ndocs\n!docs/keep*";
        let mut project = vec![("Dockerfile", &*dockerfile), (".dockerignore", ignore)];
        let others = [
            "src/x.log",
            "data/x",
            "node_modules/m/x.log",
            "docs/y",
            "docs/keep.txt",
            "venv/pyvenv.cfg",
            "kept/engine.json",
        ];
        project.extend(others.map(|name| (name, r#"{"engine": "your-node", "nodes": []}"#)));
        listing(&first("", &project))
    };
    assert_eq!(files(""), "/a/docs/keep.txt /a/src/node.py");
    assert_eq!(
        files("RUN npm ci"),
        "/a/docs/keep.txt /a/node_modules/m/x.log /a/src/node.py"
    );
}

#[test]
fn bind_mounts_lie_over_the_image_unless_they_hold_data() {
    let node = first(
        "volumes: ['./a.json:/app/conf.json', './conf:/conf', './data1:/disk', './store:/store']",
        &[
            ("a.json", ""),
            ("conf.json", ""),
            ("conf/x", ""),
            ("store/x.py", ""),
            ("data1/x", ""),
        ],
    );
    assert_eq!(node.files["/app/conf.json"], "a.json");
    assert_eq!(node.files["/conf/x"], "conf/x");
    assert_eq!(node.files["/store/x.py"], "store/x.py");
    assert!(!node.files.contains_key("/disk/x"));
    assert!(node.notes.contains("/disk starts empty"), "{}", node.notes);
}

#[test]
fn project_beyond_the_size_limit_is_refused() {
    let project = tempfile::tempdir().unwrap();
    let file = project.path().join("compose.yml");
    fs::write(&file, pair("")).unwrap();
    fs::write(project.path().join("Dockerfile"), DOCKERFILE).unwrap();
    let big = fs::File::create(project.path().join("big")).unwrap();
    big.set_len(513 << 20).unwrap();
    let error = load_with(&file, Env::new(), &[]).unwrap_err();
    assert!(error.contains("big they exceed 512 MiB"), "{error}");
    fs::write(project.path().join(".dockerignore"), "big").unwrap();
    load_with(&file, Env::new(), &[]).unwrap();

    let modules = project.path().join("node_modules");
    fs::create_dir(&modules).unwrap();
    fs::rename(project.path().join("big"), modules.join("addon")).unwrap();
    let Compose { nodes, notes, .. } = load_with(&file, Env::new(), &[]).unwrap();
    assert!(notes.concat().contains("node_modules is too large to copy"));
    let files = nodes[0].files.as_ref().unwrap();
    let inside = Path::new("/app/node_modules");
    assert!(files.contains(inside) && !files.is_directory(inside));
}

#[test]
fn mount_hides_the_image_except_in_a_volume() {
    let dockerfile = "FROM x\nWORKDIR /a\nCOPY old .\nRUN npm ci\nCMD x";
    let files = [
        ("Dockerfile", dockerfile),
        ("old", ""),
        ("node_modules/m", ""),
    ];
    let listed = |volumes| listing(&first(volumes, &files));
    assert_eq!(listed("volumes: ['./src:/a']"), "/a/node.py");
    assert_eq!(
        listed("volumes: ['./src:/a', /a/node_modules]"),
        "/a/node.py /a/node_modules/m"
    );
}

#[test]
fn only_a_command_that_runs_cargo_gets_its_intermediate_files() {
    let files = [
        ("target/debug/.cargo-lock", ""),
        ("target/debug/deps/x", ""),
    ];
    let has = |command| {
        first(command, &files)
            .files
            .contains_key("/app/target/debug/deps/x")
    };
    assert!(has("command: cargo run") && !has("command: target/debug/kv"));
}

#[test]
fn copy_that_differs_from_docker_is_refused_or_named() {
    for (line, expected) in [
        ("COPY --parents src/node.py .", "--parents is not supported"),
        (
            "COPY --exclude=*.md src .",
            "--exclude=*.md is not supported",
        ),
        ("ADD a.tar.gz .", "only Docker unpacks a.tar.gz"),
        ("COPY src /data/", "without /data/node.py"),
    ] {
        let dockerfile = format!("FROM x\nENV DATA_DIR=/data\n{line}\nCMD x");
        let loaded = try_load(&pair(""), &[("Dockerfile", &dockerfile)]);
        let said = loaded.map_or_else(|error| error, |node| node.notes);
        assert!(said.contains(expected), "{said}");
    }
}

#[test]
fn pointer_in_a_file_of_routes_is_no_shared_path() {
    let says_shared = |text: &str| {
        let files = [("Dockerfile", "FROM x\nCOPY . .\nCMD x"), ("a.toml", text)];
        let said = try_load(&pair(""), &files).map_or_else(|error| error, |node| node.notes);
        said.contains("which all nodes would share")
    };
    assert!(says_shared("[get]\nvalue = '/data/content'"));
    assert!(!says_shared("[put]\n[get]\nvalue = '/data/content'"));
}

#[test]
fn unreadable_directory_is_left_out_with_a_warning() {
    use std::os::unix::fs::PermissionsExt;
    let project = tempfile::tempdir().unwrap();
    let file = project.path().join("compose.yml");
    let locked = project.path().join("pg");
    fs::write(&file, pair("volumes: ['.:/app']")).unwrap();
    fs::write(project.path().join("Dockerfile"), DOCKERFILE).unwrap();
    fs::create_dir(&locked).unwrap();
    fs::set_permissions(&locked, fs::Permissions::from_mode(0o000)).unwrap();
    let notes = load_with(&file, Env::new(), &[]).unwrap().notes.concat();
    // Root reads everything.
    assert_eq!(
        notes.contains("you may not read"),
        fs::read_dir(&locked).is_err()
    );
    fs::set_permissions(&locked, fs::Permissions::from_mode(0o700)).unwrap();
}

/// The expected values here and in the next two tests are those of `docker-compose config` 5.5.1.
#[test]
fn unquoted_scalars_get_the_values_of_compose() {
    let changed = "01=1 08540=8540 010=8 -010=-8 0o17=15 0X1f=31 -0b11=-3 +12=12 1__000=1000 2.0=2 2.50=2.5 .5=0.5 5.=5 \
        1E3=1000 0.00001=1e-05 100000.0=100000 1000000.0=1e+06 1234567.5=1.2345675e+06 089999999=8.9999999e+07 \
        -0.0=-0 18446744073709551616=1.8446744073709552e+19 True=true FALSE=false '010'=010 \"2.0\"=2.0";
    let kept =
        "0 0.0001 9223372036854775808 1e400 1:30 1.2.3 _1 0x ._5 inf tRUE yes OFF 2024-13-45 -x's";
    let cases = changed.split(' ').map(|case| case.split_once('=').unwrap());
    let cases = cases
        .chain(kept.split(' ').map(|text| (text, text)))
        .chain([
            ("!!str 010", "010"),
            ("&é 010 # 010", "8"),
            ("2024-1-2", "2024-01-02 00:00:00 +0000 UTC"),
            ("2024-01-02T03:04:05.50Z", "2024-01-02 03:04:05.5 +0000 UTC"),
            (
                "2024-01-02T03:04:05+02:00",
                "2024-01-02 03:04:05 +0200 +0200",
            ),
        ]);
    for (value, expected) in cases {
        assert_variables("", &[("A", value, expected)]);
    }
}

#[test]
fn env_files_get_the_values_of_compose() {
    for (text, expected) in [
        ("A=kv-${OWN}", "kv-1"),
        ("OWN=9\nA=$OWN", "1"),
        ("SET=file\nA=$SET", "shell"),
        ("B=1\nB=2\nA=$B$C\nC=3", "2"),
        ("A= #c", "#c"),
        ("A=a\t#c #d", "a\t#c"),
        ("B='x' A=2", "2"),
        ("export\tA: 010", "010"),
        (r#"A="\a\v\0101\x41\c\\n""#, "\x07\x0bA\\x41\\c\\n"),
        (r"A='x\'y\\'", r"x'y\\"),
    ] {
        let node = first("env_file: e\nenvironment: {OWN: 01}", &[("e", text)]);
        assert_eq!(node.env["A"], expected, "{text}");
    }
}

#[test]
fn command_strings_are_split_as_compose_does() {
    for (line, expected) in [
        ("x --quiet > /dev/null 2>&1", "x|--quiet"),
        ("x 2>y", "x"),
        ("x 2b>y", "x|2b"),
        ("x && y", "x"),
        ("x ';'; y", "x|;"),
        ("x v#w '' c\\ d 'e'\"f\"", "x|v#w||c d|ef"),
        (">\n  x #y", "x|#y"),
        (r#"x "1\n2" '3\n4' "\$$y""#, "x|1\n2|3\\n4|$y"),
        ("x $$(y; z) `y z`", "x|$(y; z)|`y z`"),
    ] {
        assert_eq!(first(&format!("command: {line}"), &[]).command, expected);
    }
    let notes = first("command: x && y", &[]).notes;
    assert!(notes.contains(r#"ends before "&& y""#), "{notes}");
}

#[test]
fn host_is_replaced_together_with_its_port() {
    let node = first(
        "environment: {LEADER_HOST: b, LEADER_PORT: 4000, MY_HOST: a, MY_PORT: 4000, HTTP_PORT: 4000}",
        &[],
    );
    assert_eq!(
        Vec::from_iter(node.env.values()),
        [
            "<port>",
            "127.0.0.1",
            "<port of b>",
            "localhost",
            "<port of a>"
        ]
    );
    for (command, expected) in [
        (
            "x --seed-host=bee --seed-port 4000 --port 4000",
            "x|--seed-host=127.0.0.1|--seed-port|<port of b>|--port|<port>",
        ),
        ("x a 4000 b 4000", "x|a|<port>|127.0.0.1|<port of b>"),
        (
            "sh -c 'echo b; nc -z b 4000; x 4000'",
            "sh|-c|echo b; nc -z 127.0.0.1 <port of b>; x <port>",
        ),
    ] {
        assert_eq!(first(&format!("command: {command}"), &[]).command, expected);
    }
}

#[test]
fn name_that_is_an_id_stays() {
    let settings = "environment: {NODE_ID: a, LEADER: b, LEADER_ID: b, MEMBERS: 'a,b', PEERS: 'b:4000'}\ncommand: x a --peer-ids b";
    let node = first(settings, &[]);
    assert_eq!(
        Vec::from_iter(node.env.values()),
        ["b", "b", "a,b", "a", "<b>"]
    );
    assert_eq!(node.command, "x|a|--peer-ids|b");
}

#[test]
fn literals_that_work_only_in_a_container_are_refused_or_named() {
    let code = [(
        "src/node.py",
        "get('PEERS', 'http://b:4000'); open('/disk/x')",
    )];
    for (settings, expected) in [
        ("", "src/node.py names b:4000"),
        (
            "environment: [PEERS=b:4000]\nvolumes: ['v:/disk']",
            "src/node.py names /disk",
        ),
    ] {
        let error = try_load(&pair(settings), &code).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    let notes = first(
        "environment: [PEERS=b:4000, D=/disk]\nvolumes: ['v:/disk']",
        &code,
    )
    .notes;
    assert!(
        notes.contains("names a service") && !notes.contains("/disk"),
        "{notes}"
    );
    assert!(first("", &[]).notes.contains("cannot reach each other"));
}

#[test]
fn constant_called_data_dir_does_not_lead_to_the_volume() {
    for (code, is_read) in [
        ("DATA_DIR = '/data'; open(f'{DATA_DIR}/a')", false),
        ("const DATA_DIR = '/data'; open(`${DATA_DIR}/a`)", false),
        ("DATA_DIR = os.getenv('DATA_DIR', '/data')", true),
        ("const dir = process.env.DATA_DIR || '/data'", true),
        ("const { DATA_DIR = '/data' } = process.env", true),
        ("exec kv ${DATA_DIR:=/data}", true),
    ] {
        let loaded = try_load(&pair("volumes: ['./a:/data']"), &[("src/node.py", code)]);
        let is_refused = loaded.is_err_and(|why| why.contains("src/node.py names /data"));
        assert_eq!(is_refused, !is_read, "{code}");
    }
}

#[test]
fn target_inherits_its_stage_and_notes_name_what_is_left_out() {
    let text = "ARG V=1\nFROM x:$V AS base\nARG V\nENV A=$V\nRUN <<END\nmake\nEND\nCMD old\n\
        FROM base AS dev\nUSER me\nENTRYPOINT [\"new\"]\nFROM y\nRUN unused";
    let node = first(
        "build: {dockerfile: other, target: dev, args: {V: 2}}\nrestart: $NO",
        &[("other", text)],
    );
    assert_eq!((&*node.command, &*node.env["A"]), ("new", "2"));
    assert_eq!(node.build_lines, ["make"]);
    for note in ["empty: NO", "FROM x:2, USER, networks, restart"] {
        assert!(node.notes.contains(note), "{}", node.notes);
    }
}

#[test]
fn image_runs_if_its_program_is_in_the_project() {
    assert_eq!(
        first("build:\nimage: ours", &[]).command,
        "python3|src/node.py"
    );
    let node = first(
        "build:\nimage: python\nvolumes: ['./src:/a']\nworking_dir: /a\ncommand: python node.py",
        &[],
    );
    assert_eq!(
        (&*node.directory, &*node.command),
        ("/a", "python3|node.py")
    );
    assert_eq!(node.files["/a/node.py"], "src/node.py");
}

#[test]
fn refusals_give_the_reason() {
    let long = "#".repeat(262_145);
    let doubling = format!("A=x\n{}", "A=$A$A\n".repeat(40));
    for (settings, reason) in [
        ("command:\u{a0}x", "line 5 has a no-break space"),
        ("```", "line 5 is a Markdown fence"),
        ("environment: [A: 1]", "- NAME=VALUE"),
        ("command: x (y)", "a parenthesis"),
        (
            "environment: [LEADER_HOST=b, PEERS=b:4000]",
            "b has no port in LEADER_HOST",
        ),
        ("environment: ['NODES=a,b']", "b has no port in NODES"),
        ("environment: [OTHER=b]", "write b:4000"),
        (
            "environment: ['PEER_HOSTS=a,b', PEER_PORT=4000]",
            "b has no port in PEER_HOSTS",
        ),
        ("command: x --join store-b", "store-b has no port in --join"),
        ("command: x a b", "b has no port in the command"),
        ("extends: b", "`extends`"),
        ("deploy: {replicas: 3}", "3 replicas"),
        ("command: ''", "no command"),
        ("command: ${NO:?set it}", "NO needs a value: set it"),
        ("command: ${A", "no closing brace"),
        ("command: ${Aé}", "cannot fill in"),
        ("environment: [NODE_ID=b]", "share the NODE_ID b"),
        ("ports: ['4002:4000']", "share the published port 4002"),
        ("environment: ['PEERS=b:4002']", "write b:4000"),
        ("environment: [PEERS=b]", "has no port"),
        (
            "environment: ['PEERS=http://localhost:4002']",
            "is no service",
        ),
        ("env_file: long", "262144 bytes"),
        ("env_file: doubling", "4194304 bytes"),
        ("ports: [", "invalid YAML"),
    ] {
        let error =
            try_load(&pair(settings), &[("long", &long), ("doubling", &doubling)]).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn name_of_the_project_is_a_variable() {
    let yaml = format!(
        "name: demo\n{}",
        pair("environment: {A: '${COMPOSE_PROJECT_NAME}-a'}")
    );
    assert_eq!(try_load(&yaml, &[]).unwrap().env["A"], "demo-a");
}

#[test]
fn addresses_in_peer_ids_are_replaced() {
    assert_variables("", &[("PEER_IDS", "b:4000", "<b>"), ("PEER_IDS", "b", "b")]);
}

#[test]
fn service_in_an_image_is_left_out_and_its_name_leads_to_a_closed_port() {
    let load = |variables: &str| {
        let yaml = pair(&format!("environment: {{{variables}}}"));
        try_load(
            &(yaml + "  cache: {image: redis, network_mode: host}\n  db: {image: postgres}\n"),
            &[],
        )
    };
    let node = load(
        "A: 'redis://cache/0', B: 'pg://db:pw@db:5432', DB_HOST: db, DB_PORT: 5432, MODE: cache",
    )
    .unwrap();
    let values = ["A", "B", "DB_HOST", "DB_PORT", "MODE"].map(|name| &*node.env[name]);
    assert_eq!(
        values,
        [
            "redis://127.0.0.1:<closed>/0",
            "pg://db:pw@127.0.0.1:<closed>",
            "127.0.0.1",
            "<closed>",
            "cache"
        ]
    );
    assert!(
        node.notes.contains("their images: cache, db"),
        "{}",
        node.notes
    );
    for variables in ["DB_HOST: db", "DB_SERVER: db", "DB_HOST: db, DB_PORT: ''"] {
        let error = load(variables).unwrap_err();
        assert!(error.contains("no port that could be closed"), "{error}");
    }
    let address = &load("DB_ADDR: 'db://db:1'").unwrap().env["DB_ADDR"];
    assert_eq!(address, "db://127.0.0.1:<closed>");
    let error = try_load("services: {a: {image: redis}}", &[]).unwrap_err();
    assert!(
        error.contains("a: its program is in the image redis"),
        "{error}"
    );
}

#[test]
fn only_chosen_services_run_and_the_other_files_are_named() {
    let project = tempfile::tempdir().unwrap();
    let yaml = pair("environment: {PEERS: 'b:4000'}") + "  ui: {build: missing}\n";
    for (name, text) in [
        ("compose.yml", &*yaml),
        ("compose-3.yml", ""),
        ("Dockerfile", "FROM x\nCMD x"),
    ] {
        fs::write(project.path().join(name), text).unwrap();
    }
    let chosen = |name: &str| {
        let request = Request {
            paths: vec![project.path().to_owned()],
            chosen: vec![name.to_owned()],
            building: Building::No,
            variables: Env::new(),
            plain_run: None,
        };
        request.load(None)
    };
    let Compose { nodes, notes, .. } = chosen("a").unwrap();
    assert_eq!(
        (
            nodes.len(),
            nodes[0].rewritten().unwrap().env["PEERS"].last()
        ),
        (1, Some(&Part::ClosedPort))
    );
    assert!(notes.concat().contains("compose-3.yml"), "{notes:?}");
    assert!(
        chosen("z")
            .unwrap_err()
            .to_string()
            .contains("(services: a, b, ui)")
    );
}

/// An error is the text that the user would read.
fn load_with(path: &Path, shell: Env, chosen: &[String]) -> Result<Compose, String> {
    let as_text = |why: anyhow::Error| format!("{why:#}");

    let mut project = Project::open(path, shell).map_err(as_text)?;
    project.chosen = chosen.to_vec();

    let files = ComposeFiles::only(path);
    let services = project.read_services(&files).map_err(as_text)?;
    project.finish(&files, &services).map_err(as_text)
}
