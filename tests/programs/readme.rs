//! Tests that the README and the manual are true: their commands print what is shown, their links lead somewhere, and
//! the program carries the pages.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use portable_pty::{CommandBuilder, PtySize, native_pty_system};

use crate::support::{self, BINARY, Home, await_that, clean};

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn pages() -> Vec<PathBuf> {
    let entries = std::fs::read_dir(root().join("src/manual")).expect("the manual");
    let mut pages: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    pages.retain(|path| path.is_file());
    pages.sort();
    pages
}

/// The README and the pages of the manual.
fn readmes() -> Vec<PathBuf> {
    [vec![root().join("README.md")], pages()].concat()
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).expect("a README")
}

/// A step that a README asks its reader to do.
enum Step {
    /// Save a block as a file. It follows the comment `<!-- file NAME -->`.
    Save { name: String, text: String },
    /// Replace lines of a file, as a diff shows. It follows the comment `<!-- change NAME -->`.
    Change {
        name: String,
        old: String,
        new: String,
    },
    /// Leave a command running. It follows the comment `<!-- background -->`, or stands in
    /// `<!-- running COMMAND -->`.
    Start { command: String },
    /// Run a command, and compare its output. `…` stands for any text. The comment `<!-- exit N -->` gives the exit
    /// code of the commands in its block. After `<!-- numbers vary -->`, each number counts as `…`.
    Run {
        command: String,
        output: String,
        exit: Option<i32>,
    },
}

fn steps(readme: &str) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut lines = readme.lines();
    let mut note = "";
    while let Some(line) = lines.next() {
        if let Some(comment) = line.strip_prefix("<!-- ") {
            note = comment.trim_end_matches(" -->");
            if let Some(command) = note.strip_prefix("running ") {
                let command = command.to_owned();
                steps.push(Step::Start { command });
            }
        } else if let Some(language) = line.strip_prefix("```") {
            let block: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
            if let Some(name) = note.strip_prefix("file ") {
                let text = block.join("\n") + "\n";
                steps.push(Step::Save {
                    name: name.to_owned(),
                    text,
                });
            } else if let Some(name) = note.strip_prefix("change ") {
                let without = |mark| {
                    let kept = block.iter().filter(|line| !line.starts_with(mark));
                    kept.map(|line| format!("{}\n", &line[1..])).collect()
                };
                steps.push(Step::Change {
                    name: name.to_owned(),
                    old: without('+'),
                    new: without('-'),
                });
            } else if language == "console" {
                // As in a shell, a backslash continues a command.
                let block = format!("\n{}", block.join("\n")).replace("\\\n", "");
                let exit = note
                    .strip_prefix("exit ")
                    .map(|code| code.parse().expect("a number"));
                steps.extend(block.split("\n$ ").skip(1).map(|shown| {
                    let (command, output) = shown.split_once('\n').unwrap_or((shown, ""));
                    let command = command.to_owned();
                    let output = if note == "numbers vary" {
                        without_numbers(output)
                    } else {
                        output.to_owned()
                    };

                    // The dashboard runs until its user quits.
                    if note == "background" || command.starts_with("cluster watch  #") {
                        Step::Start { command }
                    } else {
                        Step::Run {
                            command,
                            output,
                            exit,
                        }
                    }
                }));
            }
            note = "";
        }
    }
    steps
}

fn without_numbers(text: &str) -> String {
    let number = regex_lite::Regex::new(r"\d+(\.\d+)?").expect("a pattern");

    number.replace_all(text, "…").into_owned()
}

/// Replaces several spaces by one, because the width of columns depends on ports and durations.
fn normalize_spaces(text: &str) -> String {
    let lines = text.trim().lines();
    let words = lines.map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
    words.collect::<Vec<_>>().join("\n")
}

fn matches(shown: &str, printed: &str) -> bool {
    let parts: Vec<&str> = shown.split('…').collect();
    let [first, middle @ .., last] = parts.as_slice() else {
        return shown == printed;
    };
    let Some(mut rest) = printed.strip_prefix(first) else {
        return false;
    };
    for part in middle {
        let Some(at) = rest.find(part) else {
            return false;
        };
        rest = &rest[at + part.len()..];
    }
    rest.ends_with(last)
}

/// It is hidden, because pytest would otherwise search the files of a running server for tests.
const TEMPORARY_DIRECTORY: &str = ".tmp";

/// Runs the commands of one README, in its own directory and with its own ten ports.
struct Reader {
    home: Home,
    first_port: u16,
    started: Vec<Child>,
}

impl Reader {
    fn new() -> Reader {
        let (home, first_port) = (Home::new(), support::free_ports(10));
        let link = |from: &Path, to: &str| {
            std::os::unix::fs::symlink(from, home.path().join(to)).expect("a link");
        };
        for name in ["bin", TEMPORARY_DIRECTORY] {
            std::fs::create_dir(home.path().join(name)).expect("a directory");
        }

        link(Path::new(BINARY), "bin/cluster");
        // `scripts/test` installs the libraries that the guides use for the Python of the system.
        link(Path::new("/usr/bin/python3"), "bin/python3");
        link(&root().join("scripts"), "scripts");
        Reader {
            home,
            first_port,
            started: Vec::new(),
        }
    }

    /// Replaces the default ports in `text` by the ports of this reader.
    fn adapt(&self, text: &str) -> String {
        let first = self.first_port;
        (0..10).fold(text.to_owned(), |text, k| {
            text.replace(&format!(":{}", 4000 + k), &format!(":{}", first + k))
        })
    }

    /// Gives the ports of this reader to each `cluster up` in `script`.
    fn with_own_ports(&self, script: &str) -> String {
        // With a command of its own, `up` chooses free ports.
        if script.contains(" -- ") {
            return self.adapt(script);
        }

        let first = self.first_port;
        let up = format!("cluster up --port {} --control-port {first} ", first + 1);
        self.adapt(script).replace("cluster up ", &up)
    }

    fn bash(&self, command: &str) -> Command {
        let mut process = Command::new("bash");
        clean(&mut process, self.home.path());
        let path = std::env::var("PATH").unwrap_or_default();
        let path = format!("{}:{path}", self.home.path().join("bin").display());
        let script = self.with_own_ports(command);
        process
            .current_dir(self.home.path())
            .env("PATH", path)
            .env("TMPDIR", self.home.path().join(TEMPORARY_DIRECTORY))
            .args(["-euo", "pipefail", "-c", &script]);
        process
    }

    /// Runs a command, and compares its output, or its error if the README shows one.
    fn run(&self, command: &str, shown: &str, exit: Option<i32>) -> Result<(), String> {
        let expected = normalize_spaces(&self.adapt(shown));
        let shows_error = expected.starts_with("cluster: ");
        if command.starts_with("cluster status") {
            // Followers may still be copying data. If they never finish, the comparison below fails.
            let _ = self.bash("cluster wait equal").output();
        }
        let done = self.bash(command).output().expect("bash");
        let printed = if done.status.success()
            || done.stderr.is_empty()
            || (exit.is_some() && !shows_error)
        {
            done.stdout
        } else {
            done.stderr
        };
        let printed = String::from_utf8_lossy(&printed).into_owned();
        let is_as_shown = matches(&expected, &normalize_spaces(&printed));
        let ends_as_shown = match exit {
            Some(_) => done.status.code() == exit,
            None => done.status.success() != shows_error,
        };
        if ends_as_shown && is_as_shown {
            return Ok(());
        }
        Err(format!(
            "$ {command}\nshown:\n{expected}\nprinted ({}):\n{printed}",
            done.status
        ))
    }

    fn follow(&mut self, step: &Step) -> Result<(), String> {
        match step {
            Step::Save { name, text } => {
                let path = self.home.path().join(name);
                std::fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
                let text = if name.ends_with(".sh") {
                    &self.with_own_ports(text)
                } else {
                    text
                };
                std::fs::write(path, text).expect("a file");
                Ok(())
            }
            Step::Change { name, old, new } => {
                let path = self.home.path().join(name);
                let text = read(&path);
                if text.matches(old).count() != 1 {
                    return Err(format!("{name} must have these lines once:\n{old}"));
                }
                std::fs::write(path, text.replace(old, new)).expect("a file");
                Ok(())
            }
            Step::Start { command } => {
                let mut process = self.bash(&format!("exec {command}"));
                let process = process.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
                self.started.push(process.expect("bash"));
                let state = self.home.path().join("cluster/default.json");
                await_that("it is up", || state.exists());
                Ok(())
            }
            Step::Run {
                command,
                output,
                exit,
            } => self.run(command, output, *exit),
        }
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        for process in &mut self.started {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

const GUIDES: [&str; 3] = ["own-store", "database", "migrations"];

/// A reader of a guide has no checkout.
fn follow_guide(topic: &str) {
    let mut reader = Reader::new();
    std::fs::remove_file(reader.home.path().join("scripts")).expect("the link");
    let steps = steps(&read(&root().join(format!("src/manual/{topic}.md"))));
    let finds_bug = |step: &Step| matches!(step, Step::Run { exit: Some(1), .. });
    assert!(steps.iter().any(finds_bug));
    if let Err(failure) = steps.iter().try_for_each(|step| reader.follow(step)) {
        panic!("{failure}");
    }
}

#[test]
fn guide_for_migrations_finds_and_fixes_its_bugs() {
    follow_guide("migrations");
}

#[test]
fn guide_for_an_own_node_finds_and_fixes_its_bug() {
    follow_guide("student");
}

#[test]
fn guide_for_an_own_store_finds_and_fixes_its_bug() {
    follow_guide("own-store");
}

#[test]
#[ignore = "takes 200 s, and needs the bug of etcd 3.4.23"]
fn guide_for_a_database_finds_and_fixes_its_bug_in_old_etcd_at_length() {
    follow_guide("database");
}

#[test]
fn commands_in_readmes_print_what_is_shown() {
    let mut readmes = readmes();
    // These have tests of their own.
    for topic in GUIDES.into_iter().chain(["student"]) {
        readmes.retain(|path| !path.ends_with(format!("{topic}.md")));
    }

    let unread = std::sync::Mutex::new(readmes.iter());
    let next = || unread.lock().expect("no reader has panicked").next();
    let read_some = || {
        let failures = std::iter::from_fn(next).filter_map(|path| {
            let mut reader = Reader::new();
            let mut steps = steps(&read(path)).into_iter();
            let failure = steps.try_for_each(|step| reader.follow(&step)).err()?;
            Some(format!("{}\n{failure}", path.display()))
        });
        failures.collect::<Vec<String>>()
    };
    // The commands mostly wait for timers, so several pages are read side by side.
    let failures: Vec<String> = std::thread::scope(|scope| {
        let readers = [(); 3].map(|()| scope.spawn(read_some));
        readers
            .into_iter()
            .flat_map(|reader| reader.join().expect("a reader"))
            .collect()
    });
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// Reads the examples of weaknesses: the options of `cluster up`, the commands that show the weakness, and their output.
fn weaknesses(page: &str) -> Vec<(String, String, String)> {
    let mut found = Vec::new();
    let usual_output = page.split('`').nth(1).expect("the output of most examples");

    for example in page.split("\nWith `--").skip(1) {
        let Some((sentence, rest)) = example.split_once(":\n\n```sh\n") else {
            continue;
        };
        let (commands, _) = rest.split_once("```").expect("the end of the block");

        let sentence = format!("`--{sentence}");
        let mut quoted = Vec::from_iter(sentence.split('`').skip(1).step_by(2).map(str::to_owned));
        let own_output = quoted.pop_if(|last| !last.starts_with("--"));
        let shown = own_output.unwrap_or_else(|| usual_output.to_owned());
        if sentence.contains("any election") {
            let with = |election| format!("--election {election} {}", quoted[0]);
            quoted = ["lowest-id", "bully", "raft"].map(with).into();
        }

        for options in quoted {
            found.push((options, commands.to_owned(), shown.clone()));
        }
    }
    found
}

#[test]
fn every_mode_shows_the_weakness_that_its_guarantees_name() {
    let page = read(&root().join("src/manual/concepts.md"));
    let (_, section) = page
        .split_once("### See each weakness")
        .expect("the section");
    let weaknesses = weaknesses(section);
    assert_eq!(weaknesses.len(), 9);
    std::thread::scope(|scope| {
        for (options, command, shown) in &weaknesses {
            scope.spawn(move || {
                let options: Vec<&str> = options.split(' ').collect();
                let up = support::Up::start(&options);
                let bin = up.home.path().join("bin");
                std::fs::create_dir(&bin).expect("a directory");
                std::os::unix::fs::symlink(BINARY, bin.join("cluster")).expect("a link");
                let mut process = Command::new("bash");
                clean(&mut process, up.home.path());
                let path = std::env::var("PATH").unwrap_or_default();
                let path = format!("{}:{path}", bin.display());
                let output = process.env("PATH", path).args(["-c", command]).output();
                let output = output.expect("bash");
                let printed = [output.stdout, output.stderr].concat();
                let printed = String::from_utf8_lossy(&printed).into_owned();
                assert!(printed.contains(shown), "{options:?}: {command}\n{printed}");

                // A write that waits for all nodes names the one that is dead.
                if options.contains(&"sync") {
                    let killed = printed.split(" killed").next().expect("the first line");
                    assert!(printed.contains(&format!("missing: {killed}")), "{printed}");
                }
            });
        }
    });
}

/// Returns the exit code, the output and the error of `cluster` with these arguments.
fn cluster(arguments: &[&str]) -> (Option<i32>, String, String) {
    let done = Command::new(BINARY)
        .args(arguments)
        .output()
        .expect("the binary");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    (done.status.code(), text(done.stdout), text(done.stderr))
}

#[test]
fn name_of_each_command_opens_a_part_that_shows_it() {
    let (_, help, _) = cluster(&["--help"]);
    // The commands are listed before the global options.
    let (commands, _) = help.split_once("Global options:").expect("options");
    let entries = commands.lines().filter_map(|line| line.strip_prefix("  "));
    let names: Vec<&str> = entries
        .filter_map(|entry| entry.split(' ').next())
        .collect();
    assert!(names.len() > 40, "{help}");
    let is_shown = |name: &&str| {
        let (_, part, _) = cluster(&["manual", name]);
        ["cluster ", "`"]
            .iter()
            .any(|before| part.contains(&format!("{before}{name}")))
    };
    let missing: Vec<&str> = names.into_iter().filter(|name| !is_shown(name)).collect();
    assert_eq!(missing, [""; 0]);
}

#[test]
fn released_topics_open_their_sections() {
    for (topic, heading) in [
        ("api", "# Use and control a cluster over HTTP"),
        ("attach", "## An etcd that already runs"),
        ("compare", "### What a mode costs"),
        ("control", "## The control API"),
        ("disk", "# Persist, recover and export data"),
        ("exercises", "## Exercises"),
        ("export", "## Export and import"),
        ("glossary", "## Glossary"),
        ("hunt", "## The hunt"),
        ("modes", "## Modes"),
        ("postgres", "## PostgreSQL"),
        ("proxy", "## The proxy"),
        ("recordings", "## The live page"),
        ("sites", "## Multi-leader replication"),
    ] {
        let (_, text, _) = cluster(&["manual", topic]);
        assert_eq!(text.lines().next(), Some(heading), "{topic}");
    }
}

#[test]
fn manual_stays_short() {
    assert!(read(&root().join("README.md")).lines().count() <= 180);

    let texts = Vec::from_iter(pages().iter().map(|path| read(path)));
    let prose = texts.iter().flat_map(|text| text.split("```").step_by(2));
    let words = prose.flat_map(str::split_whitespace).count();
    assert!(words <= 23_500, "{words} words outside code blocks");
}

#[test]
fn program_prints_every_schema_that_the_manual_names() {
    let list: serde_json::Value =
        serde_json::from_str(&cluster(&["manual", "--schema", "--json"]).1).expect("JSON");
    let listed = list.as_array().expect("a list").iter();
    let listed = Vec::from_iter(listed.map(|it| it["name"].as_str().expect("a name")));
    for name in &listed {
        let schema: serde_json::Value =
            serde_json::from_str(&cluster(&["manual", "--schema", name]).1).expect(name);
        assert!(schema["$schema"].is_string() || schema["openapi"].is_string());
    }
    for file in std::fs::read_dir(root().join("src/manual/schemas")).expect("the schemas") {
        let path = file.expect("a file").path();
        let name = path.file_stem().and_then(|stem| stem.to_str());
        assert!(listed.contains(&name.expect("a name")), "{path:?}");
    }
    let manual: String = pages().iter().map(|page| read(page)).collect();
    for rest in manual.split("--schema ").skip(1) {
        let name = rest.split(['`', ' ', '\n']).next().expect("a name");
        assert!(listed.contains(&name), "{name}");
    }
    let (code, _, error) = cluster(&["manual", "--schema", "zzz"]);
    assert_eq!(code, Some(2));
    assert!(error.contains("cluster manual --schema"), "{error}");
}

#[test]
fn program_and_readme_have_every_page() {
    let (_, list, _) = cluster(&["manual"]);
    let readme = read(&root().join("README.md"));
    let rows = list.lines().filter(|line| line.starts_with("  "));
    assert_eq!(rows.count(), pages().len(), "{list}");
    for path in pages() {
        let topic = path
            .file_stem()
            .and_then(|stem| stem.to_str())
            .expect("a name");
        let text = read(&path);
        let title = text
            .lines()
            .next()
            .and_then(|line| line.strip_prefix("# "))
            .expect("a title");
        assert!(list.contains(&format!("{topic:<12}{title}\n")), "{topic}");
        assert!(
            readme.contains(&format!("[{topic}](src/manual/{topic}.md)")),
            "{topic}"
        );
        let shown = text.lines().filter(|line| !line.starts_with("<!-- "));
        assert!(cluster(&["manual", topic]).1.lines().eq(shown), "{topic}");
        let page: serde_json::Value =
            serde_json::from_str(&cluster(&["manual", topic, "--json"]).1).expect("JSON");
        assert_eq!(
            [&page["topic"], &page["title"], &page["text"]],
            [topic, title, &text]
        );
    }
}

#[test]
fn manual_lists_the_start_and_the_guides_first() {
    let list = cluster(&["manual"]).1;
    let rows = list.lines().filter(|line| line.starts_with("  "));
    let first = rows.filter_map(|row| row.split_whitespace().next());
    let expected = ["start", "concepts"].into_iter().chain(GUIDES);
    assert!(first.take(5).eq(expected), "{list}");
}

/// Returns what `cluster manual TOPIC` shows on a terminal of 60 columns.
fn manual_on_terminal(topic: &str, pager: &str) -> String {
    let size = PtySize {
        cols: 60,
        ..PtySize::default()
    };
    let pair = native_pty_system().openpty(size).expect("a terminal");
    let mut command = CommandBuilder::new(BINARY);
    command.args(["manual", topic, "--color", "never"]);
    command.env("PAGER", pager);
    command.cwd("/");
    let mut child = pair.slave.spawn_command(command).expect("the binary");
    drop(pair.slave);
    let (mut screen, mut shown) = (
        pair.master.try_clone_reader().expect("a screen"),
        Vec::new(),
    );
    // Linux reports the end of a terminal's output as an error.
    let _ = screen.read_to_end(&mut shown);
    assert!(child.wait().expect("its end").success());
    String::from_utf8(shown)
        .expect("text")
        .replace("\r\n", "\n")
}

#[test]
fn terminal_gets_a_fitted_page_through_the_pager() {
    let shown = manual_on_terminal("concepts", "sed 's/^/>/'");
    assert!(shown.lines().all(|line| line.starts_with('>')), "{shown}");
    assert!(
        shown.contains("(cluster manual verdicts)") && !shown.contains("]("),
        "{shown}"
    );
    // Blocks of code keep their lines.
    let page = read(&root().join("src/manual/concepts.md"));
    let code = String::from_iter(page.split("```").skip(1).step_by(2));
    let mut prose = shown.lines().filter(|line| !code.contains(&line[1..]));
    assert_eq!(prose.find(|line| line.chars().count() > 61), None);

    let section = manual_on_terminal("chaos#the-verdict", "");
    assert!(section.starts_with("The verdict\n"), "{section}");
    assert!(
        section.ends_with("For the whole page: cluster manual chaos\n"),
        "{section}"
    );
    assert!(manual_on_terminal("chaos#the-verdict", "no-such-pager").ends_with(&section));
    assert!(manual_on_terminal("chaos", "true").is_empty());
}

#[test]
fn manual_takes_a_link_as_a_topic_and_helps_with_another_word() {
    assert_eq!(
        cluster(&["manual", "check.md#limits"]),
        cluster(&["manual", "check"])
    );
    let (code, printed, error) = cluster(&["manual", "Dockerfile"]);
    assert_eq!((code, printed.as_str()), (Some(2), ""));
    assert!(error.contains("these mention it: compose"), "{error}");
    assert_eq!(
        cluster(&["manual", "src/manual/check.md"]),
        cluster(&["manual", "check"])
    );
    for word in ["fault", "fualts"] {
        let (_, _, error) = cluster(&["manual", word]);
        assert!(error.contains("try: cluster manual faults"), "{error}");
    }
    for word in ["", "../README", "zzz"] {
        let (code, _, error) = cluster(&["manual", word]);
        assert_eq!(code, Some(2));
        assert!(
            error.contains("cluster manual") && !error.contains("mention"),
            "{error}"
        );
    }
}

/// Returns the anchors that GitHub gives to the headings of a page.
fn anchors(text: &str) -> Vec<String> {
    let headings = text.lines().filter(|line| line.starts_with('#'));
    let anchor = |heading: &str| {
        let words = heading
            .trim_start_matches('#')
            .trim()
            .to_lowercase()
            .replace(' ', "-");
        words.replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), "")
    };
    headings.map(anchor).collect()
}

#[test]
fn links_in_readmes_lead_to_files() {
    let mut broken = Vec::new();
    let others = ["CHANGELOG.md", "src/README.md"].map(|name| root().join(name));
    for path in readmes().into_iter().chain(others) {
        let text = read(&path);
        let targets = text
            .split("](")
            .skip(1)
            .filter_map(|rest| rest.split(')').next());
        for target in targets.filter(|target| !target.contains("://")) {
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let file = if file.is_empty() {
                path.clone()
            } else {
                path.with_file_name(file)
            };
            if !file.exists()
                || !(anchor.is_empty() || anchors(&read(&file)).iter().any(|found| found == anchor))
            {
                broken.push(format!("{}: {target}", path.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}
