//! Runs `cluster up` and other commands for tests: on free ports, with a state directory for each test. All processes
//! end with the test.
#![allow(dead_code, reason = "each test crate uses a part")]

pub mod advice;
pub mod command;
pub mod saved_page;
pub mod stored_ports;

use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpStream, ToSocketAddrs, UdpSocket};
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::{Child, Command as Process, Stdio};
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};

use signal_hook::consts::SIGINT;
use signal_hook::flag::register_conditional_default;
use tempfile::TempDir;

pub use command::Command;

pub const BINARY: &str = env!("CARGO_BIN_EXE_cluster");

/// Long enough for slow machines. Only a broken test waits this long.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Ends a command that hangs. One that computes for 12 s takes a minute while ten tests share two cores.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);

/// For a command that waits for something that must happen. It ends before [`TIMEOUT`], and says what is missing.
pub const PATIENT: &str = "--timeout=50s";

/// Timers for a test in which only a fault may change the leader. With the default timers, busy cores cause elections,
/// and the heartbeats of a debug build use up its share of those cores.
pub const STEADY: [&str; 2] = ["--heartbeat=250ms", "--election-timeout=1500ms"];

/// A load for `chaos` that busy cores can serve. A client skips operations once eight are waiting, and too many skipped
/// ones make the verdict unknown. With these flags, that takes a stall of about eight seconds.
pub const GENTLE: [&str; 2] = ["--rate=4", "--clients=4"];

/// Gives an [`Up`] no owner, for a test of what only the user's own cluster does, such as `stop`.
pub const ORDINARY: &str = "--cluster=default";

/// With the value 1, this variable selects on Linux the code of other systems. Every child must inherit it.
pub const PORTABLE: &str = "CLUSTER_PORTABLE";

/// How long a listener on loopback may take to accept. The kernel does that, however busy the program is.
const PROBE_TIMEOUT: Duration = Duration::from_millis(250);

/// Whether processes are looked up in `/proc`, and not with `ps`.
pub fn uses_linux_code() -> bool {
    let is_switched = std::env::var_os(PORTABLE).is_some_and(|value| value == "1");

    cfg!(target_os = "linux") && !is_switched
}

/// Returns a path as one word for a shell. The paths of the checkout and of `TMPDIR` may have spaces.
pub fn quoted(path: impl AsRef<Path>) -> String {
    let text = path.as_ref().to_str().expect("a path in UTF-8");

    shlex::try_quote(text).expect("no NUL").into_owned()
}

#[track_caller]
pub fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "no {part:?} in:\n{text}");
}

/// The parts may occur in any order.
#[track_caller]
pub fn assert_has_all(text: &str, parts: &[&str]) {
    for part in parts {
        assert_has(text, part);
    }
}

/// Polls until a condition holds. For conditions outside of this process, such as files, which cause no event here.
pub fn await_that(what: impl Display, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;

    loop {
        let asked = Instant::now();
        if holds() {
            return;
        }
        assert!(Instant::now() < deadline, "timed out waiting for: {what}");

        // A condition that starts a process must leave the cores to the cluster and to the other tests.
        let pause = 3 * asked.elapsed();
        std::thread::sleep(pause.clamp(Duration::from_millis(5), Duration::from_millis(250)));
    }
}

/// A background job of a script ignores SIGINT, and its children inherit that. No child inherits a handler, so this
/// installs one that ends the tests as usual.
fn let_children_obey_ctrl_c() {
    static INSTALLED: Once = Once::new();

    INSTALLED.call_once(|| {
        let always = Arc::new(AtomicBool::new(true));
        register_conditional_default(SIGINT, always).expect("a handler of SIGINT");
    });
}

/// All tests of a process share its open files. A terminal of macOS allows 256, and some tests need thousands.
fn allow_many_open_files() {
    static RAISED: Once = Once::new();

    RAISED.call_once(|| {
        rlimit::increase_nofile_limit(8192).expect("a limit of open files");
    });
}

/// Removes what `cluster` would inherit from the developer's shell: environment variables, and an ignored SIGINT.
pub fn clean(process: &mut Process, home: &Path) {
    let_children_obey_ctrl_c();
    allow_many_open_files();

    for name in [
        "BROWSER",
        "CLUSTER_COMPOSE_NETWORK",
        "CLUSTER_NAME",
        "CLUSTER_HOST",
        "CLUSTER_LOG",
        "NODE_ID",
        "PORT",
        "PEERS",
        "NO_COLOR",
        "CLICOLOR_FORCE",
    ] {
        process.env_remove(name);
    }
    process.env("XDG_RUNTIME_DIR", home).env("TMPDIR", home);
    // The tests load the machine themselves, and still need the verdicts of `grade` and `sweep`.
    process.env("CLUSTER_MAX_LOAD", "inf");

    let stored_ports = stored_ports::own_range().unwrap_or_default();
    process.env("CLUSTER_STORED_PORTS", stored_ports);
}

/// Returns an output for a child, whose lines appear only if this test fails. Cargo hides what the threads of a test
/// print, but not what its children print.
pub fn shown_on_failure() -> Stdio {
    let (reader, writer) = io::pipe().expect("a pipe");

    std::thread::spawn(move || {
        for line in BufReader::new(reader).split(b'\n').map_while(Result::ok) {
            eprintln!("{}", String::from_utf8_lossy(&line));
        }
    });

    writer.into()
}

/// Returns the flags of `up` for a cluster on free ports that ends with this program, even if that is killed. With its
/// name, commands reach it without `--cluster`.
pub fn owned() -> String {
    format!("--owner={} --cluster=default", std::process::id())
}

/// A directory for state files. When it is dropped, clusters that still run in the background are killed, even if the
/// test fails. An owner cannot do that: this program outlives the test, and `stop` and `compose` need ordinary clusters.
pub struct Home(TempDir);

impl Home {
    pub fn new() -> Home {
        TempDir::new().expect("a directory").into()
    }

    /// Returns the processes of the clusters that have state files here.
    fn running_clusters(&self) -> Vec<u32> {
        let entries = |path: &Path| std::fs::read_dir(path).into_iter().flatten().flatten();
        let files = entries(self.path()).flat_map(|directory| entries(&directory.path()));
        let states = files.map(|file| file.path());
        let states = states.filter(|path| {
            path.extension()
                .is_some_and(|extension| extension == "json")
        });
        // A cluster locks this file while it runs. Without the lock, another process may have its id by now.
        let is_running = |state: &PathBuf| {
            let lock = File::open(state.with_extension("lock"));
            lock.is_ok_and(|lock| lock.try_lock().is_err())
        };
        let pid = |state: PathBuf| {
            let state = std::fs::read(state).ok()?;
            let state: serde_json::Value = serde_json::from_slice(&state).ok()?;
            state["pid"].as_u64()?.try_into().ok()
        };
        states.filter(is_running).filter_map(pid).collect()
    }
}

impl From<TempDir> for Home {
    fn from(directory: TempDir) -> Home {
        Home(directory)
    }
}

impl Deref for Home {
    type Target = TempDir;

    fn deref(&self) -> &TempDir {
        &self.0
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        self.running_clusters().into_iter().for_each(kill);
    }
}

/// Prepares a `cluster` command that keeps its state files in `home`. When it has run, [`advice`] checks its hints.
pub fn cluster_in(home: &Path, arguments: &[&str]) -> Command {
    let mut process = Process::new(BINARY);
    clean(&mut process, home);
    process.args(arguments);
    let mut command = Command::from_std(process);
    command.timeout(COMMAND_TIMEOUT);
    command
}

/// Runs a command whose standard output is closed at once, and returns its exit code.
pub fn unread(home: &Path, arguments: &[&str]) -> Option<i32> {
    let mut process = Process::new(BINARY);
    clean(&mut process, home);
    let child = process
        .args(arguments)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn();
    let mut child = child.expect("the binary");
    drop(child.stdout.take());
    child.wait().expect("our child").code()
}

pub struct Up {
    pub home: Home,
    pub child: Child,
}

impl Up {
    /// Starts a cluster and waits until all nodes follow one leader.
    pub fn start(arguments: &[&str]) -> Up {
        Up::spawn(Home::new(), arguments).with_leader()
    }

    /// Starts a cluster like [`Up::start`], with the timers [`STEADY`]. The arguments may set another election timeout.
    pub fn steady(arguments: &[&str]) -> Up {
        Up::start(&with_steady_timers(arguments))
    }

    /// Starts a cluster whose time has never run.
    pub fn seeded(arguments: &[&str], seed: u64) -> Up {
        let seed = format!("--seed={seed}");
        let mut arguments = [arguments, &["--time=stopped"]].concat();
        if !names_earlier_data(&arguments) {
            arguments.push(&seed);
        }

        let up = Up::spawn(Home::new(), &arguments);
        up.await_state();
        up
    }

    /// Starts a cluster with stopped time, and steps until all nodes follow one leader. Such a cluster uses no CPU while
    /// it waits, and a stall of the machine cannot change what it does.
    pub fn stopped(arguments: &[&str]) -> Up {
        let up = Up::seeded(arguments, 1);

        // A new leader replicates at once only after the responses to its first heartbeat.
        up.play("time step --until leader; time step 20ms");
        up
    }

    /// Like [`Up::stopped`], and node-1 wins the first election of Raft.
    pub fn led_by_node_1(arguments: &[&str]) -> Up {
        let up = Up::seeded(arguments, 1);

        up.play("time expire 1; time step --until 1=leader leader");
        up
    }

    /// Like [`Up::steady`], but it steps through the first election. After a restart, that takes an election timeout.
    pub fn restarted(arguments: &[&str]) -> Up {
        let up = Up::stopped(&with_steady_timers(arguments));

        up.play("time run");
        up
    }

    /// Starts up to nine nodes like [`Up::start`], for a test that needs a port after the cluster has closed it. With
    /// port 0, the system could give that port to another program.
    pub fn start_on_own_ports(arguments: &[&str]) -> Up {
        let control_port = free_ports(10);
        let of_nodes = format!("--port={}", control_port + 1);
        let of_control = format!("--control-port={control_port}");

        Up::start(&[&[of_nodes.as_str(), &of_control], arguments].concat())
    }

    fn with_leader(self) -> Up {
        self.await_state();
        self.run(&["wait", "leader", PATIENT]).assert().success();
        self
    }

    /// Starts a cluster without waiting for it. It is [`owned`], unless the arguments name it, as [`ORDINARY`] does.
    pub fn spawn(home: impl Into<Home>, arguments: &[&str]) -> Up {
        let is_named = arguments.iter().any(|word| word.starts_with("--cluster"));
        let flags = if is_named {
            "--port=0 --control-port=0".to_owned()
        } else {
            owned()
        };

        let home = home.into();
        let mut process = Process::new(BINARY);
        clean(&mut process, home.path());
        process.arg("up").args(flags.split(' ')).args(arguments);

        Up::of_process(home, process)
    }

    /// Starts `exercise --open`, and returns it with the address that it gives to the browser.
    pub fn exercise(home: Home, arguments: &[&str]) -> (Up, String) {
        let mut process = Process::new(BINARY);
        clean(&mut process, home.path());
        process.env("BROWSER", "echo opened %s");
        process.args(["exercise", "--open"]).args(arguments);
        let up = Up::of_process(home, process);

        let address = || {
            let printed = up.printed();
            let (_, rest) = printed.split_once("opened ")?;
            Some(rest.split_once('\n')?.0.to_owned())
        };
        await_that("the address of the lesson", || address().is_some());
        let address = address().expect("an address");
        (up, address)
    }

    fn of_process(home: Home, mut process: Process) -> Up {
        let log = std::fs::File::create(home.path().join("up.out")).expect("a file");
        let errors = std::fs::File::create(home.path().join("up.err")).expect("a file");
        let child = process
            .stdin(Stdio::null())
            .stdout(log)
            .stderr(errors)
            .spawn();
        Up {
            home,
            child: child.expect("the binary"),
        }
    }

    pub fn await_state(&self) {
        await_that("a state file", || {
            self.state_files()
                .iter()
                .any(|name| name.ends_with(".json"))
        });
    }

    pub fn state_files(&self) -> Vec<String> {
        let files = std::fs::read_dir(self.home.path().join("cluster"));
        let names = files.into_iter().flatten().flatten();
        names
            .map(|file| file.file_name().to_string_lossy().into_owned())
            .collect()
    }

    pub fn run(&self, arguments: &[&str]) -> Command {
        cluster_in(self.home.path(), arguments)
    }

    /// Runs a command that must succeed, and returns its output.
    pub fn says(&self, arguments: &[&str]) -> String {
        let output = self
            .run(arguments)
            .assert()
            .success()
            .get_output()
            .stdout
            .clone();
        String::from_utf8(output)
            .expect("text")
            .trim_end()
            .to_owned()
    }

    /// Runs commands that must succeed, and returns the output of the last one. Semicolons part the commands, and spaces
    /// their words.
    pub fn play(&self, commands: &str) -> String {
        let mut output = String::new();

        for command in commands.split(';') {
            output = self.says(&Vec::from_iter(command.split_whitespace()));
            println!("$ {}\n{output}", command.trim());
        }

        output
    }

    /// Steps until the conditions of `wait` hold, and lets the time run again. So a test that needs running time does not
    /// wait for an election timeout.
    pub fn fast_forward(&self, conditions: &str) {
        self.play(&format!(
            "time stop; time step --until {conditions}; time run"
        ));
    }

    /// Writes to the nth node without starting a command, for a test that needs many keys.
    pub fn put_at(&self, n: usize, key: &str, json: &str) {
        let (status, _, body) = ask(&self.url(n), "PUT", &format!("/key/{key}"), json.as_bytes());

        assert_eq!(status, 200, "{body}");
    }

    pub fn json(&self, arguments: &[&str]) -> serde_json::Value {
        serde_json::from_str(&self.says(arguments)).expect("JSON")
    }

    pub fn state(&self) -> serde_json::Value {
        let name = self
            .state_files()
            .into_iter()
            .find(|name| name.ends_with(".json"));
        let path = self
            .home
            .path()
            .join("cluster")
            .join(name.expect("a state file"));
        serde_json::from_slice(&std::fs::read(path).expect("a state file")).expect("JSON")
    }

    /// Returns the URL of the nth node, counted from 1.
    pub fn url(&self, n: usize) -> String {
        self.state()["nodes"][n - 1]["url"]
            .as_str()
            .expect("a URL")
            .to_owned()
    }

    pub fn signal(&self, name: &str) {
        signal(self.child.id(), name);
    }

    /// Waits until the process ends, and returns its exit code.
    pub fn ended(&mut self) -> Option<i32> {
        exit_code(&mut self.child)
    }

    pub fn printed(&self) -> String {
        std::fs::read_to_string(self.home.path().join("up.out")).expect("its output")
    }
}

fn with_steady_timers<'a>(arguments: &[&'a str]) -> Vec<&'a str> {
    let [heartbeat, timeout] = STEADY;
    let is_timeout = |word: &&str| word.starts_with("--election-timeout");

    let mut all_arguments = [arguments, &[heartbeat]].concat();
    if !arguments.iter().any(is_timeout) {
        all_arguments.push(timeout);
    }

    all_arguments
}

/// Waits until `child` ends, and returns its exit code. Kills it and fails if it takes too long.
pub fn exit_code(child: &mut Child) -> Option<i32> {
    let (ended, is_ended) = channel::<()>();
    let pid = child.id();
    let watchdog = std::thread::spawn(move || {
        let is_late = is_ended.recv_timeout(TIMEOUT) == Err(RecvTimeoutError::Timeout);
        if is_late {
            signal(pid, "KILL");
        }
        is_late
    });

    let status = child.wait().expect("our child");
    drop(ended);

    let is_late = watchdog.join().expect("the watchdog does not panic");
    assert!(!is_late, "the process did not end");
    status.code()
}

/// Returns the first of `count` free ports in a row, for a program that must be told its ports.
///
/// Nobody else takes them meanwhile: they lie below the ports that the system and `cluster` choose, and the UDP socket
/// with the same number keeps other tests away, also those of another process.
pub fn free_ports(count: u16) -> u16 {
    let claim = |port: u16| {
        let claim = UdpSocket::bind(("127.0.0.1", port)).ok()?;
        // A listener would live on in a child that another thread is just starting.
        let is_free = !has_listener(("127.0.0.1", port));
        is_free.then_some(claim)
    };
    for first in (10_000..stored_ports::FIRST_PORT - count).step_by(count.into()) {
        if let Some(claims) = (first..first + count)
            .map(claim)
            .collect::<Option<Vec<_>>>()
        {
            std::mem::forget(claims);
            return first;
        }
    }
    panic!("too few free ports");
}

/// Connects to the first address of `target` that accepts within `limit`.
///
/// Not every closed port refuses. WSL with mirrored networking ignores the attempt, and the system tries for two minutes.
pub fn connect_within(target: impl ToSocketAddrs, limit: Duration) -> io::Result<TcpStream> {
    let mut last_error = io::ErrorKind::AddrNotAvailable.into();

    for address in target.to_socket_addrs()? {
        match TcpStream::connect_timeout(&address, limit) {
            Ok(stream) => return Ok(stream),
            Err(error) => last_error = error,
        }
    }

    Err(last_error)
}

pub fn has_listener(target: impl ToSocketAddrs) -> bool {
    connect_within(target, PROBE_TIMEOUT).is_ok()
}

/// Waits until the port of `url` takes no connection. A child that another thread is just starting holds a copy of each
/// socket, so a listener of this process can outlive its `drop`.
pub fn await_closed(url: &str) {
    let address = url.trim_start_matches("http://");

    await_that(format!("{address} is closed"), || !has_listener(address));
}

pub fn free_urls(count: usize) -> Vec<String> {
    Vec::from_iter((0..count).map(|_| format!("http://127.0.0.1:{}", free_ports(1))))
}

pub struct NodeProcess {
    pub child: Child,
    output: std::path::PathBuf,
}

impl NodeProcess {
    pub fn printed(&self) -> String {
        std::fs::read_to_string(&self.output).expect("its output")
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Starts the nth of the nodes at `urls` as a process of its own.
pub fn node(home: &Path, urls: &[String], n: usize, arguments: &[&str]) -> NodeProcess {
    node_below(home, urls, n, arguments, "true")
}

/// Starts a node like [`node`], from a shell that runs `preparation` first.
pub fn node_below(
    home: &Path,
    urls: &[String],
    n: usize,
    arguments: &[&str],
    preparation: &str,
) -> NodeProcess {
    let url = &urls[n - 1];
    let peers: Vec<&str> = urls
        .iter()
        .filter(|peer| *peer != url)
        .map(String::as_str)
        .collect();
    let output = home.join(format!("node-{n}.out"));
    let file = std::fs::File::create(&output).expect("a file");
    let mut process = Process::new("bash");
    clean(&mut process, home);
    let script = format!("{preparation} && exec \"$0\" node \"$@\"");
    let child = process
        .args(["-c", &script, BINARY])
        .args(arguments)
        .env("NODE_ID", format!("node-{n}"))
        .env("PORT", url.rsplit(':').next().expect("a port"))
        .env("PEERS", peers.join(","))
        .stderr(file.try_clone().expect("a file"))
        .stdout(file)
        .spawn();
    NodeProcess {
        child: child.expect("the binary"),
        output,
    }
}

impl Drop for Up {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Kills a process, which may have ended already.
pub fn kill(pid: u32) {
    send(pid, "KILL");
}

pub fn signal(pid: u32, name: &str) {
    assert!(send(pid, name));

    // The threads of the process run on until one of them has taken the signal.
    if name == "STOP" {
        await_that("the stop", || process_state(pid) == Some('T'));
    }
}

/// A small system has `kill` only in its shell.
fn send(pid: u32, name: &str) -> bool {
    let sent = Process::new("sh")
        .args(["-c", &format!("kill -{name} {pid}")])
        .output();
    sent.expect("sh").status.success()
}

/// Returns the id, the parent and the state letter of each process that is no zombie.
fn processes() -> Vec<(u32, u32, char)> {
    let table = if uses_linux_code() {
        let all = std::fs::read_dir("/proc").expect("/proc").flatten();
        let row = |stat: String| {
            Some(format!(
                "{}{}",
                stat.split(' ').next()?,
                stat.rsplit_once(')')?.1
            ))
        };
        let all = all.filter_map(|it| std::fs::read_to_string(it.path().join("stat")).ok());
        all.filter_map(row).collect()
    } else {
        let table = Process::new("ps")
            .args(["-A", "-o", "pid,stat,ppid"])
            .output();
        String::from_utf8(table.expect("ps").stdout).expect("text")
    };
    let row = |line: &str| {
        let mut fields = line.split_whitespace();
        let (pid, state) = (fields.next()?.parse().ok()?, fields.next()?.chars().next()?);
        (state != 'Z').then_some((pid, fields.next()?.parse().ok()?, state))
    };
    table.lines().filter_map(row).collect()
}

/// Returns `T` for a stopped process, and `None` for one that has ended.
pub fn process_state(pid: u32) -> Option<char> {
    Some(processes().into_iter().find(|row| row.0 == pid)?.2)
}

pub fn descendants(ancestor: u32) -> Vec<u32> {
    let (table, mut found, mut next) = (processes(), vec![ancestor], 0);
    while let Some(&parent) = found.get(next) {
        found.extend(table.iter().filter(|row| row.1 == parent).map(|row| row.0));
        next += 1;
    }
    found.split_off(1)
}

/// Returns the body of the answer to a GET, or an empty text if none comes.
pub fn get(url: &str) -> String {
    get_within(url, TIMEOUT)
}

pub fn get_within(url: &str, limit: Duration) -> String {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let client = reqwest::Client::builder().no_proxy().timeout(limit).build();
    let body = async { client?.get(url).send().await?.text().await };
    runtime
        .expect("a runtime")
        .block_on(body)
        .unwrap_or_default()
}

/// Runs `curl -s` and returns its output.
pub fn curl(arguments: &[&str]) -> String {
    let output = Process::new("curl")
        .args(["-s", "--max-time", "30"])
        .args(arguments)
        .output();
    String::from_utf8(output.expect("curl").stdout).expect("text")
}

/// Sends a raw request and reads until the server closes the connection.
pub fn raw(url: &str, request: &[u8]) -> String {
    let mut stream = connect(url);
    stream.write_all(request).expect("to send");
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer);
    String::from_utf8_lossy(&answer).into_owned()
}

pub fn connect(url: &str) -> TcpStream {
    let address = url.trim_start_matches("http://");

    let stream = connect_within(address, TIMEOUT).expect("a connection");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    stream
}

/// Sends a request without keep-alive. Returns the status, the head in lower case, and the body.
pub fn ask(url: &str, method: &str, path: &str, body: &[u8]) -> (u16, String, String) {
    ask_with(url, method, path, "", body)
}

/// Sends a request like [`ask`], with additional headers. Each must end with CRLF.
pub fn ask_with(
    url: &str,
    method: &str,
    path: &str,
    headers: &str,
    body: &[u8],
) -> (u16, String, String) {
    let (length, host) = (body.len(), url.trim_start_matches("http://"));
    let head = format!(
        "{method} {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\nContent-Length: {length}\r\n{headers}\r\n"
    );
    let answer = raw(url, &[head.as_bytes(), body].concat());
    let (head, body) = answer.split_once("\r\n\r\n").unwrap_or((&answer, ""));
    let status = head
        .split(' ')
        .nth(1)
        .and_then(|status| status.parse().ok())
        .unwrap_or(0);
    (status, head.to_ascii_lowercase(), body.to_owned())
}

/// Whether `--data-dir` has the nodes of an earlier cluster, which take no seed.
fn names_earlier_data(arguments: &[&str]) -> bool {
    let words = Vec::from_iter(
        arguments
            .iter()
            .flat_map(|argument| argument.splitn(2, '=')),
    );
    let option = words.windows(2).find(|pair| pair[0] == "--data-dir");

    let entries = option.and_then(|pair| std::fs::read_dir(pair[1]).ok());
    entries.is_some_and(|mut entries| entries.next().is_some())
}
