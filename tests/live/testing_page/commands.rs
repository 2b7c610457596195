use assert_cmd::{Command, assert::Assert};

struct Cluster(&'static str);

impl Cluster {
    fn run(&self, line: &str) -> Assert {
        Command::new("cluster")
            .env("CLUSTER_NAME", self.0)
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
    let cluster = Cluster("failover");
    let up = "up --detach --raft --election-timeout 1500ms --port 0 --control-port 0";
    cluster.run(up).success();
    cluster.run("put name Alice").success();

    cluster.run("kill leader").success();
    cluster.run("wait leader --timeout 50s").success();

    let read = cluster.run("get name --consistency linearizable");
    read.success().stdout("Alice\n");
}
