//! Stores with routes of their own: without a description, with a right one, and with wrong ones.

use std::fs;

use crate::support::{Home, TIMEOUT, assert_has_all, cluster_in};

const STORE: &str = include_str!("nodes/hobby.py");
const ROUTES: &str = r#"values = "string"
[put]
request = "POST /set"
json = { key = "{{key}}", value = "{{value}}" }
[get]
request = "GET /get?key={{key}}"
value = "/result"
[answers]
not-done = [409]
"#;
const DOCKERFILE: &str =
    "FROM python\nCOPY store.py .\nEXPOSE 8000\nCMD [\"/usr/bin/python3\", \"store.py\"]\n";
const STATUS: &str = "[status]\nrequest = 'GET /health'\nrole = '/state'\nelections = false\n";
const PEERS: &str = "PEERS: 'b:8000,c:8000'";

/// A leader that is not the first node and has the name of a role, two followers, and a dashboard that only Docker can run.
struct Project(Home);

impl Project {
    /// In `each`, `NAME` stands for the service.
    fn new(of_leader: &str, each: &str, routes: &str) -> Project {
        let service = |name: &str, own: &str| {
            let each = each.replace("NAME", name);
            format!("  {name}: {{build: ., environment: {{HTTP_PORT: 8000, {own}, {each}}}}}\n")
        };
        let follower = "LEADER: 'leader:8000'";
        let services = [("b", follower), ("c", follower), ("leader", of_leader)];
        let services = services.map(|(name, own)| service(name, own)).concat();
        let home = Home::new();
        for (name, text) in [
            (
                "compose.yml",
                &*format!("services:\n{services}  board: {{image: grafana/grafana}}\n"),
            ),
            ("Dockerfile", DOCKERFILE),
            ("store.py", STORE),
            ("routes.toml", routes),
        ] {
            fs::write(home.path().join(name), text).unwrap();
        }
        Project(home)
    }

    /// Returns both outputs. A `script` runs as the command after `--`.
    fn cluster(&self, words: &str, script: &str, exit: i32) -> String {
        let mut command = cluster_in(self.0.path(), &Vec::from_iter(words.split(' ')));
        command
            .args(["--compose", "."])
            .current_dir(self.0.path())
            .timeout(3 * TIMEOUT);
        if !script.is_empty() {
            command.args(["--", "sh", "-ec", script]);
        }
        let output = command.output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(exit), "{text}");
        text
    }
}

const UP: &str = "up --routes routes.toml";
const PUT_AND_GET: &str =
    "cluster put 'a/b ?&=' 'x \"y\"'; cluster kill b c; cluster get 'a/b ?&='";

#[test]
fn program_without_a_status_keeps_running_and_takes_faults() {
    let project = Project::new(PEERS, "", "");
    let text = project.cluster(
        "up",
        "cluster isolate b; cluster kill c; cluster revive c; cluster status",
        0,
    );
    assert_has_all(
        &text,
        &[
            "cluster init routes",
            "left out, because only Docker runs their images: board",
            "3 of 3 up",
        ],
    );
    assert_has_all(&project.cluster("chaos", "", 4), &["--routes FILE"]);
}

#[test]
fn write_finds_the_node_that_takes_it() {
    for (shape, status) in [("", ""), ("SHAPE: redirects", ""), ("", STATUS)] {
        let project = Project::new(PEERS, shape, &format!("{ROUTES}{status}"));
        assert_has_all(&project.cluster(UP, PUT_AND_GET, 0), &["\nx \"y\"\n"]);
    }
}

#[test]
fn peers_use_a_second_port_whether_they_bind_or_only_advertise_its_address() {
    let script = "cluster put n 1; cluster isolate c; cluster put n 2; cluster get n --from b; cluster get n --from c";
    for address in ["PEER_ADDRESS: ':9000'", "PEER_ADDRESS: 'NAME:9000'"] {
        // Only a port that a peer uses or the files declare is replaced, so the followers name that of the leader.
        let each = format!("{address}, SEED: 'leader:9000'");
        let project = Project::new("PEERS: 'b:9000,c:9000'", &each, ROUTES);
        assert_has_all(&project.cluster(UP, script, 0), &["\n2\n1\n"]);
    }
}

#[test]
fn setup_tells_each_start_of_a_node_its_peers() {
    let setup = "[setup]\nrequest = 'POST /view'\njson = ['{{b}}', '{{c}}']\n";
    let project = Project::new("X: x", "", &format!("{ROUTES}{setup}"));
    project.cluster(
        UP,
        "cluster kill leader-node; cluster revive leader-node; cluster put n 1",
        0,
    );
}

#[test]
fn nodes_that_write_into_one_directory_of_the_machine_get_no_verdict() {
    let project = Project::new(PEERS, "", ROUTES);
    let shared = project.0.path().join("shared");
    let code = format!(
        "import os\nos.makedirs('{}/data', exist_ok=True)\n{STORE}",
        shared.display()
    );
    fs::write(project.0.path().join("store.py"), code).unwrap();
    let image = DOCKERFILE.replace("COPY", &format!("WORKDIR {}\nCOPY", shared.display()));
    fs::write(project.0.path().join("Dockerfile"), image).unwrap();
    assert_has_all(
        &project.cluster("chaos --routes routes.toml --network shared", "", 4),
        &["the nodes have written into"],
    );
}

#[test]
fn wrong_description_shows_its_line_and_gives_no_verdict() {
    for (shape, (right, wrong), parts) in [
        (
            "",
            ("POST /set", "POST /put"),
            ["routes.toml, line 3", "POST /put with {", "404 Not Found"],
        ),
        (
            "",
            ("/result", "/value"),
            [
                "routes.toml, line 6",
                "GET /get?key=",
                "{\"result\": \"first\"}",
            ],
        ),
        (
            "",
            ("[409]", "[409]\nabsent = [410]"),
            ["routes.toml, line 10", "`absent`", "404 Not Found"],
        ),
        (
            "SHAPE: polite",
            ("[409]", "[]"),
            ["routes.toml, line 6", "`done`", "404 Not Found"],
        ),
    ] {
        let project = Project::new(PEERS, shape, &ROUTES.replace(right, wrong));
        assert_has_all(
            &project.cluster("chaos --routes routes.toml --network shared", "", 4),
            &parts,
        );
    }
}

#[test]
fn conviction_says_when_it_rests_on_not_done() {
    let scenario = "name = 'own'\npromise = 'linearizable'
        [[step]]\nput = { key = 'n', value = 0 }
        [[step]]\nisolate = 'leader-node'
        [[step]]\nput = { key = 'n', value = 1, node = 'leader-node', expect = ['refused', 'unknown'] }
        [[step]]\nheal = true";
    for (list, exit) in [("[409, 503]", 1), ("[409]", 0)] {
        let project = Project::new(PEERS, "", &ROUTES.replace("[409]", list));
        fs::write(project.0.path().join("own.toml"), scenario).unwrap();
        let text = project.cluster("run own.toml --routes routes.toml", "", exit);
        assert_eq!(
            text.contains("depends on `not-done` (routes.toml, line 9)"),
            exit == 1,
            "{text}"
        );
    }
}

#[test]
fn store_without_elections_is_graded_for_copies_and_stale_reads() {
    let project = Project::new(PEERS, "", &format!("{ROUTES}{STATUS}"));
    let text = project.cluster("grade --routes routes.toml", "", 0);
    assert_has_all(
        &text,
        &[
            "only for the chapter's API",
            "only for nodes that elect their leader",
            "1 passed, 8 skipped",
            "(restarts were not tried; to try them, add --level raft)",
        ],
    );
    let text = project.cluster("grade --routes routes.toml --level votes", "", 4);
    assert_has_all(
        &text,
        &["! minimum", "no check showed that a write survives"],
    );
    let text = project.cluster("grade --routes routes.toml --check fresh-reads", "", 1);
    assert_has_all(&text, &["✗ fresh-reads"]);
    project.cluster("grade --routes routes.toml --check api", "", 4);
}

#[test]
fn file_of_init_describes_the_chapter_also_in_a_recipe() {
    let home = Home::new();
    let recipe = "name = 'own'\nnodes = 1\n[client]\nkind = 'routes'\nfile = 'routes.toml'
        [[process]]\nname = 'node'\nports = ['client']\ncommand = ['BINARY', 'node']
        env = { NODE_ID = '{{id}}', PORT = '{{port.client}}' }";
    fs::write(
        home.path().join("own.toml"),
        recipe.replace("BINARY", crate::support::BINARY),
    )
    .unwrap();
    let run = |words: &[&str]| {
        cluster_in(home.path(), words)
            .current_dir(home.path())
            .assert()
            .success()
    };
    run(&["init", "routes"]);
    run(&[
        "up",
        "--engine",
        "own.toml",
        "--",
        "sh",
        "-ec",
        "cluster put a 1; cluster delete a; cluster status",
    ])
    .stdout(predicates::str::contains("node-1 leads"));
}

#[test]
fn node_for_maelstrom_is_told_so() {
    let node = r#"while read -r line; do echo '{"body":{"type":"init_ok"}}'; done"#;
    cluster_in(Home::new().path(), &["up", "--exec", node, "--", "true"])
        .assert()
        .failure()
        .stderr(predicates::str::contains("Maelstrom's protocol"));
}

#[test]
fn built_in_nodes_take_the_names_of_the_chapter_on_consistency() {
    let script = "cluster put n 1; for name in eventual read_your_writes strong; do
        curl -s --noproxy '*' \"${CLUSTER_URLS%%,*}/key/n?consistency=$name\"; done";
    for (mode, values) in [("--nodes=1", 2), ("--raft", 3)] {
        let mut words = vec!["up", mode, "--", "sh", "-ec", script];
        words.splice(1..1, (values == 3).then_some("--nodes=1"));
        let output = cluster_in(Home::new().path(), &words).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        assert_eq!(text.matches("\"value\":1").count(), values, "{text}");
        assert_eq!(text.contains("--raft"), values == 2, "{text}");
    }
}

#[test]
fn trigger_finds_its_key_in_a_body_and_in_a_query() {
    let scenario = "name = 'own'
        [[step]]\ntrigger = { at = 'before', key = 'n', method = 'PUT' }\nname = 'write'
        [[step]]\ntrigger = { at = 'before', key = 'n', method = 'GET' }\nname = 'read'
        [[step]]\nput = { key = 'other', value = 'n' }
        [[step]]\nput = { key = 'n', value = 'a' }
        [[step]]\nawait = 'write'\nget = { key = 'n' }
        [[step]]\nawait = 'read'";
    let project = Project::new(PEERS, "", &format!("{ROUTES}{STATUS}"));
    fs::write(project.0.path().join("own.toml"), scenario).unwrap();
    let text = project.cluster("run own.toml --routes routes.toml -v", "", 0);
    assert_has_all(&text, &["fired: POST /set n ", "fired: GET /get n "]);
}
