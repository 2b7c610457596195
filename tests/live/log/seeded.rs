//! Plays random puts, kills, revivals and partitions, and compares what `up` printed with what the client saw.
//!
//! The seed decides the commands. What the nodes make of them depends on time, but the rules hold for each outcome.

use std::collections::{BTreeMap, BTreeSet};

use cluster::internals::base::rng::Rng;
use cluster::internals::base::types::Mode;

use super::node_lines;
use crate::support::{Up, ask};

const NODES: usize = 3;

/// The log names so many writes, however quickly they come.
const MAX_WRITES: usize = 12;

struct Put {
    node: String,
    /// As in a line: `k1 = 7`.
    write: String,
    status: u16,
    /// How many kills and revivals came before it.
    changes_before: usize,
}

#[derive(Default)]
struct Client {
    puts: Vec<Put>,
    /// The beginning of the line of each kill and revival.
    changes: Vec<String>,
    dead: BTreeSet<usize>,
}

impl Client {
    /// Tries each running node, so that both leaders of a split brain get a write.
    fn put(&mut self, up: &Up, key: u64) {
        for node in (1..=NODES).filter(|node| !self.dead.contains(node)) {
            if self.puts.iter().filter(|put| put.status != 503).count() == MAX_WRITES {
                return;
            }

            let value = self.puts.len().to_string();
            let (status, ..) = ask(
                &up.url(node),
                "PUT",
                &format!("/key/k{key}"),
                value.as_bytes(),
            );
            self.puts.push(Put {
                node: format!("node-{node}"),
                write: format!("k{key} = {value}"),
                status,
                changes_before: self.changes.len(),
            });
        }
    }

    fn kill(&mut self, up: &Up, node: usize) {
        up.play(&format!("kill node-{node}"));
        self.dead.insert(node);
        self.changes.push(format!("[node-{node}] ✗ was killed"));
    }

    fn repair(&mut self, up: &Up) {
        up.play("heal");
        for node in std::mem::take(&mut self.dead) {
            up.play(&format!("revive node-{node}"));
            self.changes.push(format!("[node-{node}] was revived"));
        }
    }

    /// Plays one fault. The client sometimes waits for the election, and sometimes not.
    fn round(&mut self, up: &Up, rng: &mut Rng) {
        up.play("wait leader --timeout 50s");
        self.put(up, rng.below(2));

        let node = 1 + rng.below(NODES as u64) as usize;
        match rng.below(4) {
            0 => {
                up.play(&format!("isolate node-{node}"));
            }
            1 => {
                up.play(&format!("isolate node-{node} --wait"));
            }
            2 => self.kill(up, node),
            _ => {
                self.kill(up, node);
                up.play("wait leader --timeout 50s");
            }
        }

        self.put(up, rng.below(2));
        self.repair(up);
    }

    fn compare(&self, lines: &[&str], mode: Mode) {
        let is_change = |line: &&&str| line.contains("was killed") || line.contains("was revived");
        let changes = lines
            .iter()
            .filter(is_change)
            .filter_map(|line| line.split(':').next());
        assert_eq!(Vec::from_iter(changes), self.changes);

        let (takes, ends) = if mode.waits_for_commit() {
            ("proposes", "commits")
        } else {
            ("stores", "stores")
        };
        for Put {
            node,
            write,
            status,
            changes_before,
        } in &self.puts
        {
            let place = |verb: &str| {
                let wanted = format!("[{node}] {verb} {write}");
                let position = lines.iter().position(|line| *line == wanted)?;
                Some(lines[..position].iter().filter(is_change).count())
            };

            let expected = (*status != 503).then_some(*changes_before);
            assert_eq!(place(takes), expected, "{write} got {status}");
            if *status == 504 {
                let unknown =
                    format!("[{node}] cannot acknowledge {write}: the outcome is unknown");
                assert!(lines.contains(&unknown.as_str()), "{write}");
            }
            if *status == 200 {
                assert_eq!(place(ends), expected, "{write}");
            }
        }
    }
}

/// What the earlier lines have told.
#[derive(Default)]
struct Past<'a> {
    dead: BTreeSet<&'a str>,
    /// The nodes that have had each value. No two writes have the same one.
    holders: BTreeMap<&'a str, BTreeSet<&'a str>>,
    steps: BTreeSet<[&'a str; 3]>,
}

impl<'a> Past<'a> {
    /// Takes the next line, and returns whether its cause came before it.
    fn explains(&mut self, line: &'a str, mode: Mode) -> bool {
        let words = Vec::from_iter(
            line.split(' ')
                .map(|word| word.trim_matches(['[', ']', ',', ':'])),
        );
        let node = words[0];

        match words[1..] {
            ["was", "revived"] => self.dead.remove(node),
            _ if self.dead.contains(node) => false,
            ["✗", "was", "killed", ..] => self.dead.insert(node),

            ["proposes" | "stores", _, "=", value] => {
                self.holders.insert(value, [node].into()).is_none()
            }
            ["stores", _, "=", value, "from", sender] => {
                let holders = self.holders.entry(value).or_default();
                holders.insert(node);
                holders.contains(sender)
            }
            ["acknowledges", _, "=", value] => self.holders[value].len() == NODES,
            ["commits", _, "=", value] => self.holders[value].len() > NODES / 2,
            ["installs", "a", "snapshot", "from", sender, ..] => {
                for holders in self
                    .holders
                    .values_mut()
                    .filter(|holders| holders.contains(sender))
                {
                    holders.insert(node);
                }
                true
            }

            [.., "asks", "for", "pre-votes", "for", "term", term] => {
                self.add(["pre-vote", node, term])
            }
            ["asks", "for", "votes", "for", "term", term] => self.add(["vote", node, term]),
            [
                verb @ ("gives" | "refuses"),
                "its",
                kind,
                "for",
                "term",
                term,
                "to",
                candidate,
                ..,
            ] => {
                if kind == "vote" {
                    self.add([verb, candidate, term]);
                }
                self.steps.contains(&[kind, candidate, term])
            }
            ["👑", "leads", "term", term] => {
                self.add(["leads", node, term]);
                !mode.elects_by_vote() || self.steps.contains(&["gives", node, term])
            }
            ["follows", leader, "in", "term", term]
            | ["steps", "down", leader, "leads", "term", term] => {
                self.steps.contains(&["leads", leader, term])
            }
            _ => true,
        }
    }

    fn add(&mut self, step: [&'a str; 3]) -> bool {
        self.steps.insert(step);
        true
    }
}

fn play_and_compare(mode: Mode, seed: u64) -> usize {
    let name = mode.to_string();
    let (election, replication) = name.split_once(" + ").expect("two parts");
    let mut up = Up::start(&[
        "--election",
        election,
        "--replication",
        replication,
        "--write-timeout=300ms",
    ]);

    let mut client = Client::default();
    let mut rng = Rng::new(seed);
    (0..5).for_each(|_| client.round(&up, &mut rng));
    up.play("down");
    up.ended();

    let printed = up.printed();
    println!("{mode}, seed {seed}:\n{printed}");
    let lines = node_lines(&printed);
    client.compare(&lines, mode);

    let mut past = Past::default();
    for line in &lines {
        assert!(past.explains(line, mode), "no cause before: {line}");
    }

    client.puts.iter().filter(|put| put.status == 200).count()
}

fn play_each_mode(first_seed: u64) {
    let runs = Mode::all().zip(first_seed..);
    let acknowledged: usize = runs.map(|(mode, seed)| play_and_compare(mode, seed)).sum();

    assert!(acknowledged > 0, "the client saw no write");
}

#[test]
#[cfg_attr(unoptimized, ignore = "needs the optimizer; scripts/test runs it")]
fn log_agrees_with_the_client_and_has_no_effect_before_its_cause() {
    play_each_mode(1);
}

#[test]
#[ignore = "takes minutes"]
fn log_agrees_with_the_client_at_length() {
    (1..=10).for_each(|round| play_each_mode(100 * round));
}
