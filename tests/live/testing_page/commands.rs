use assert_cmd::{Command, assert::Assert};
use serde_json::Value;

struct Cluster(String);

impl Cluster {
    fn start() -> Cluster {
        let owner = std::process::id();
        let up = format!("up --detach --raft --election-timeout 1500ms --owner {owner} --json");
        let started = Command::new("cluster").args(up.split(' ')).assert();

        let nodes: Value = serde_json::from_slice(&started.success().get_output().stdout).unwrap();
        Cluster(nodes[0]["cluster"].as_str().unwrap().to_owned())
    }

    fn run(&self, line: &str) -> Assert {
        Command::new("cluster")
            .env("CLUSTER_NAME", &self.0)
            .args(line.split(' '))
            .assert()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let _ = self.run("down");
    }
}

#[test]
fn write_survives_failover() {
    let cluster = Cluster::start();
    cluster.run("put name Alice").success();

    cluster.run("kill leader").success();
    cluster.run("wait leader --timeout 50s").success();

    let read = cluster.run("get name --consistency linearizable");
    read.success().stdout("Alice\n");
}
