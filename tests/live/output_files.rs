//! A command that cannot write its file leaves the old one whole. `ulimit -f` stands for a full disk.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::PathBuf;
use std::process::{Command, Output};

use crate::support::{BINARY, Up, assert_has, clean};

/// A cluster, and an empty directory for its files.
struct Desk {
    up: Up,
    directory: PathBuf,
}

impl Desk {
    fn new() -> Desk {
        let up = Up::stopped(&[]);
        up.put_at(1, "long", &format!("\"{}\"", "x".repeat(5_000)));
        up.play("put a 1; put b 2; put c 3; time step 100ms");

        let directory = up.home.path().join("files");
        fs::create_dir(&directory).unwrap();
        Desk { up, directory }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    fn names(&self) -> BTreeSet<PathBuf> {
        let entries = fs::read_dir(&self.directory).unwrap();
        entries.map(|entry| entry.unwrap().path()).collect()
    }

    fn shell(&self, script: &str) -> Output {
        let mut shell = Command::new("sh");
        clean(&mut shell, self.up.home.path());

        let script = format!("cluster() {{ \"$CLUSTER\" \"$@\"; }}; {script}");
        shell.env("CLUSTER", BINARY).current_dir(&self.directory);
        shell.args(["-c", &script]).output().unwrap()
    }

    #[track_caller]
    fn run(&self, script: &str) -> String {
        let output = self.shell(script);
        assert!(output.status.success(), "{script}: {output:?}");

        String::from_utf8(output.stdout).unwrap()
    }

    #[track_caller]
    fn fail_to_write(&self, blocks: u32, command: &str) {
        let before = self.names();
        let output = self.shell(&format!("ulimit -f {blocks}; cluster {command}"));

        assert!(!output.status.success(), "{command}");
        assert_has(&String::from_utf8_lossy(&output.stderr), "cannot ");
        assert_eq!(self.names(), before, "{command}");
    }
}

const FAILING_SIM: &str = "sim --seed 1 --for 10s --expect no-lost-acks";

#[test]
fn failed_write_leaves_the_old_file_and_no_other() {
    let desk = Desk::new();

    for (command, name) in [
        ("save", "run.html"),
        ("save", "run.md"),
        ("save", "run.sh"),
        ("export", "keys.jsonl"),
        (&format!("{FAILING_SIM} --keep"), "run.json"),
        (&format!("{FAILING_SIM} --html"), "sim.html"),
        ("chaos --sim --for 1s --history", "history.jsonl"),
    ] {
        let command = format!("{command} {name}");
        desk.fail_to_write(1, &command);

        fs::write(desk.path(name), "old").unwrap();
        desk.fail_to_write(1, &command);
        assert_eq!(desk.read(name), "old", "{command}");
    }
}

#[test]
fn failed_write_leaves_no_part_of_new_files() {
    let desk = Desk::new();

    desk.fail_to_write(1, "init python");
    desk.fail_to_write(1, "grade --write-checks .");
}

#[test]
fn hard_link_stays_and_survives_a_failed_write() {
    let desk = Desk::new();

    // One old file is shorter than the new one, and the other longer.
    for old in ["old".to_owned(), "old".repeat(10_000)] {
        fs::write(desk.path("run.sh"), &old).unwrap();
        desk.run("ln -f run.sh other.sh");

        desk.fail_to_write(1, "save run.sh");
        assert!(desk.read("other.sh") == old);

        desk.run("cluster save run.sh && cluster save new.sh");
        assert_eq!(desk.read("other.sh"), desk.read("new.sh"));
    }
}

#[test]
fn modes_and_symbolic_links_stay() {
    let desk = Desk::new();
    let mode = |name| fs::metadata(desk.path(name)).unwrap().mode() & 0o777;

    fs::write(desk.path("real.sh"), "old").unwrap();
    fs::set_permissions(desk.path("real.sh"), Permissions::from_mode(0o751)).unwrap();
    symlink("real.sh", desk.path("link.sh")).unwrap();
    desk.run(
        "umask 027 && cluster save link.sh && cluster save new.sh && cluster export new.jsonl",
    );

    desk.run("ln -s later.sh dangling.sh && cluster save dangling.sh");

    assert_eq!(desk.read("later.sh"), desk.read("new.sh"));
    assert!(desk.path("link.sh").is_symlink());
    assert_eq!(desk.read("real.sh"), desk.read("new.sh"));
    assert_eq!(
        ["real.sh", "new.sh", "new.jsonl"].map(mode),
        [0o751, 0o640, 0o600]
    );
}

#[test]
fn pipe_and_descriptor_get_the_contents() {
    let desk = Desk::new();

    let piped =
        desk.run("mkfifo pipe.sh && { cluster save pipe.sh >/dev/null & cat pipe.sh; wait; }");
    assert_has(&piped, "cluster put a 1");

    desk.run("{ cluster export /dev/fd/3 && echo end >&3; } 3>>keys.jsonl");
    assert_has(&desk.read("keys.jsonl"), "\"long\"");
    assert!(desk.read("keys.jsonl").ends_with("end\n"));
}

#[test]
fn standard_output_gets_only_the_file_and_keeps_its_old_lines() {
    let desk = Desk::new();
    desk.run("cluster chaos --sim --raft --for 1s --seed 1 --history history.jsonl");
    desk.run("ln -s /dev/stdout link && ln -s link other-link");

    for (command, first, last) in [
        ("save /dev/stdout", "<!doctype html>", ">"),
        ("save other-link --json", "<!doctype html>", ">"),
        ("save /dev/fd/3 3>&1", "<!doctype html>", ">"),
        ("export /dev/fd/1 --json", "{\"key\"", "x\"}"),
        (
            "sim --raft --seeds 1 --for 1s --junit /dev/stdout",
            "<?xml",
            ">",
        ),
        (
            "chaos --sim --raft --for 1s --seed 1 --history /dev/stdout",
            "{",
            "}",
        ),
        (
            "check history.jsonl --html /dev/stdout",
            "<!doctype html>",
            ">",
        ),
        (
            "up --html /dev/stdout -- echo hello",
            "<!doctype html>",
            ">",
        ),
    ] {
        desk.run(&format!(
            "echo old >log; {{ cluster {command}; }} >>log 2>notes"
        ));
        let log = desk.read("log").to_lowercase();

        assert!(log.starts_with(&format!("old\n{first}")), "{command}");
        assert!(log.trim_end().ends_with(last), "{command}");
        assert!(log.matches("<?xml").count() <= 1, "{command}");
        assert_ne!(desk.read("notes"), "", "{command}");
    }
}

#[test]
fn other_descriptor_keeps_its_offset_and_the_result_goes_to_standard_error() {
    let desk = Desk::new();
    desk.run("cluster export keys.jsonl");
    let keys = desk.read("keys.jsonl");

    let commands = "echo begin >&7; cluster export /dev/fd/7; echo end >&7";
    assert_eq!(desk.run(&format!("{{ {commands}; }} 7>log 2>notes")), "");
    assert!(desk.read("log") == format!("begin\n{keys}end\n"));
    assert_has(&desk.read("notes"), "exported 4 keys");

    let commands = "echo begin >&2; cluster export /dev/stderr";
    assert_eq!(desk.run(&format!("{{ {commands}; }} 2>log")), "");
    assert!(
        desk.read("log")
            .starts_with(&format!("begin\n{keys}exported 4 keys"))
    );
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "it needs /proc")]
fn descriptor_in_proc_keeps_its_old_lines() {
    let desk = Desk::new();

    for process in ["self", "thread-self", "$$"] {
        desk.run(&format!(
            "echo old >log; exec 3>>log; cluster export /proc/{process}/fd/3"
        ));
        assert!(desk.read("log").starts_with("old\n{\"key\""), "{process}");
    }
}

#[test]
fn output_that_cannot_be_written_is_refused_with_its_reason() {
    let desk = Desk::new();
    desk.run("echo old >log; ln -s missing/run.md dangling.md; ln -s loop.md loop.md");

    for (command, reason) in [
        ("save /dev/fd/3 3<log", "only for reading"),
        ("export /dev/stdin <log", "only for reading"),
        // The program itself uses these numbers.
        ("save /dev/fd/3 3>&-", "descriptor 3 is not open"),
        ("export /dev/fd/4 4>&-", "descriptor 4 is not open"),
        (
            "sim --seed 1 --html /dev/fd/9 9>&-",
            "descriptor 9 is not open",
        ),
        (
            "sim --seeds 1 --resume /dev/fd/3 3>>log",
            "name a regular file",
        ),
        ("save dangling.md", "No such file or directory"),
        ("save loop.md", "symbolic links"),
    ] {
        let output = desk.shell(&format!("cluster {command}"));

        assert_eq!(output.status.code(), Some(2), "{command}");
        assert_has(&String::from_utf8_lossy(&output.stderr), reason);
        assert_eq!(desk.read("log"), "old\n");
    }
}

#[test]
fn junit_file_keeps_its_early_error() {
    let desk = Desk::new();
    let earlier = "<testsuite name='earlier'/>";
    let command = format!("{FAILING_SIM} --explain --junit results.xml");
    fs::write(desk.path("results.xml"), earlier).unwrap();

    desk.fail_to_write(0, &command);
    assert_eq!(desk.read("results.xml"), earlier);

    // One block has room for the early error, but not for the result.
    desk.fail_to_write(1, &command);
    assert_has(&desk.read("results.xml"), "the command has no result");
}

#[test]
fn name_that_promises_another_format_gets_a_warning() {
    let desk = Desk::new();

    for (flags, is_misnamed) in [
        ("--keep found.sh", true),
        ("--html run.SVG", true),
        ("--junit results.json", true),
        ("--keep found.json --html run --junit results.xml", false),
    ] {
        let output = desk.shell(&format!("cluster {FAILING_SIM} {flags}"));
        let notes = String::from_utf8_lossy(&output.stderr);

        assert_eq!(
            notes.contains("despite its name"),
            is_misnamed,
            "{flags}: {notes}"
        );
    }
}
