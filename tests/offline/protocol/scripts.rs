//! Golden scripts: each file in `scripts` tells a story, and its name is the claim that the story shows. A step
//! consists of commands, a line `---`, and the trace that they cause. Lines with `#` are comments. `UPDATE_SCRIPTS=1
//! cargo test` writes new traces. Read the diff before you commit them.
//!
//! | command | effect |
//! |---|---|
//! | `start 3 [window=N] [raft] [bully] [quorum] [sync] [fixed] [no-pre-vote] [no-check-quorum]` | starts three nodes together, as `up` does; `window`: how many entries a log keeps |
//! | … `[term-jump=N]` | nodes do not believe terms that are further ahead |
//! | `create 3` | creates three nodes without starting them |
//! | `boot` | starts all dead nodes together, as another `up` does |
//! | `advance 200ms` | lets time pass; messages take none |
//! | `kill A`, `revive A`, `pause A`, `resume A` | as the commands of `cluster` |
//! | `wipe A`, `trust A` | A loses its disk; an operator lets A vote again |
//! | `cut A B`, `cut A -> B`, `isolate A`, `heal` | cuts links in both directions or in one; heals all |
//! | `lose replicate A` | loses all messages of a class that A sends, as `link from A --only replicate --loss 100%` |
//! | `lose votes A -> B` | loses only those to B |
//! | `put A k v`, `delete A k`, `fill A N` | a client writes at A; `fill`: N writes |
//! | `once A idempotency_key k v` | a write with an idempotency key |
//! | `swap A k v if V` | a write with a precondition on the version: `none`, or `index@term:leader` |
//! | `read A` | a client asks A for a linearizable read |
//! | `join A`, `add L A`, `remove L A` | starts a new node; the leader L adds or removes a member |
//! | `transfer L [A]` | the leader L transfers its leadership |
//! | `hold`, `release` | keeps all messages in flight; delivers them |
//! | `deliver A -> B`, `drop A -> B`, `double A -> B`, `reverse A -> B` | handles the held messages from A to B |
//! | `bare X TERM -> A`, `map X TERM -> A k=v …` | X, a program of the course chapter, leads and sends its heartbeat or its map |
//! | `status`, `stores`, `count` | shows all nodes, their data, or the messages since the last `count` |
//! | `quietly …`, `silently …` | performs the command and shows only events, or nothing |

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cluster::internals::base::types::{Election, EntryId, LeaderTerm, Mode, NodeId, Replication};
use cluster::internals::base::value::{Key, Value};
use cluster::internals::model::faults::{LinkFault, MessageClass};
use cluster::internals::replica::kv::{Condition, IdempotencyKey, Preconditions};
use cluster::internals::replica::protocol::{Body, Input, MemberChange, Message, WriteOp};

use super::world::{Envelope, World};

#[test]
fn every_script_causes_its_recorded_trace() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/offline/protocol/scripts");
    let files = std::fs::read_dir(&folder).expect("the scripts' folder");
    let mut files: Vec<PathBuf> = files.map(|file| file.expect("a script").path()).collect();
    files.sort();
    assert!(files.len() >= 20, "only {} scripts", files.len());
    let failed: Vec<String> = files.iter().filter_map(|file| differs(file)).collect();
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

/// Runs a script. Returns the first difference to the recorded trace.
fn differs(file: &Path) -> Option<String> {
    let recorded = std::fs::read_to_string(file).expect("a script is text");
    let actual = rerun(&recorded);
    if std::env::var_os("UPDATE_SCRIPTS").is_some() {
        std::fs::write(file, &actual).expect("a writable script");
    } else if recorded != actual {
        // If one trace is longer, they differ at the end of the shorter one.
        let pairs = recorded.lines().zip(actual.lines());
        let line = pairs.take_while(|(was, is)| was == is).count();
        let at = |text: &str| text.lines().nth(line).unwrap_or("(the end)").to_owned();
        let (was, is) = (at(&recorded), at(&actual));
        let name = file.file_name()?.to_string_lossy();
        return Some(format!(
            "{name}:{}\n  recorded: {was}\n  actual:   {is}",
            line + 1
        ));
    }
    None
}

/// Returns the script with a new trace.
fn rerun(script: &str) -> String {
    let mut world = World::new(0, |_| {});
    let mut output = String::new();
    let mut in_trace = false;
    let mut commands: Vec<&str> = Vec::new();
    for line in script.lines().chain([""]) {
        match line.trim_end() {
            "---" => in_trace = true,
            "" => {
                if !commands.is_empty() {
                    output.push_str("---\n");
                    for command in commands.drain(..) {
                        output.push_str(&run(&mut world, command));
                    }
                }
                in_trace = false;
                output.push('\n');
            }
            _ if in_trace => {}
            comment if comment.starts_with('#') => writeln!(output, "{comment}").expect("memory"),
            command => {
                writeln!(output, "{command}").expect("memory");
                commands.push(command);
            }
        }
    }
    output.trim_end().to_owned() + "\n"
}

fn run(world: &mut World, command: &str) -> String {
    if let Some(command) = command.strip_prefix("silently ") {
        run(world, command);
        return String::new();
    }
    let (quiet, command) = match command.strip_prefix("quietly ") {
        Some(command) => (true, command),
        None => (false, command),
    };
    world.trace.clear();
    let words: Vec<&str> = command.split_whitespace().collect();
    perform(world, &words).unwrap_or_else(|| panic!("no such command: {command}"));
    let shown = world
        .trace
        .iter()
        .filter(|line| !(quiet && line.starts_with("  ")));
    shown.map(|line| format!("{line}\n")).collect()
}

fn perform(world: &mut World, words: &[&str]) -> Option<()> {
    match words {
        ["start", n, options @ ..] => {
            *world = create(n, options)?;
            world.start_all();
        }
        ["create", n, options @ ..] => *world = create(n, options)?,
        ["advance", time] => world.advance(humantime::parse_duration(time).ok()?),
        ["boot"] => world.start_all(),
        ["kill", a] => world.kill(&id(a)),
        ["wipe", a] => world.wipe(&id(a)),
        ["trust", a] => {
            let node = world.members.get(&id(a))?.node.as_ref()?;
            let members = std::sync::Arc::new(node.members().clone());
            world.step(&id(a), Input::ForceVoter { members });
        }
        ["join", a] => world.join(&id(a)),
        ["read", a] => drop(world.ask(&id(a), |request| Input::Read { request })),
        ["add", leader, a] => {
            let change = MemberChange::Add(id(a));
            world.ask(&id(leader), |request| Input::ChangeMembership {
                request,
                change,
            });
        }
        ["remove", leader, a] => {
            let change = MemberChange::Remove(id(a));
            world.ask(&id(leader), |request| Input::ChangeMembership {
                request,
                change,
            });
        }
        ["transfer", leader, to @ ..] => {
            let to = to.first().map(|to| id(to));
            world.ask(&id(leader), |request| Input::TransferLeadership {
                request,
                to,
            });
        }
        ["once", a, idempotency_key, key, value] => {
            let preconditions = Preconditions {
                condition: None,
                idempotency_key: IdempotencyKey::new(idempotency_key),
            };
            put_on(world, a, key, value, preconditions);
        }
        ["swap", a, key, value, "if", version] => {
            let condition = match *version {
                "none" => Condition::Absent,
                version => Condition::VersionIn(vec![version_of(world, a, key, version)?]),
            };
            let preconditions = Preconditions {
                condition: Some(condition),
                idempotency_key: None,
            };
            put_on(world, a, key, value, preconditions);
        }
        ["revive", a] => {
            world.start(&id(a), false);
            world.settle();
        }
        ["pause", a] => world.pause(&id(a)),
        ["resume", a] => world.resume(&id(a)),
        ["cut", a, "->", b] => world.faults.cut(&id(a), &id(b)),
        ["cut", a, b] => cut_both(world, &id(a), &id(b)),
        ["isolate", a] => {
            let others: Vec<NodeId> = world.members.keys().cloned().collect();
            others
                .iter()
                .filter(|other| **other != id(a))
                .for_each(|o| cut_both(world, &id(a), o));
        }
        ["lose", class, a] => {
            let all: Vec<NodeId> = world.members.keys().cloned().collect();
            lose(world, class, a, &all)?;
        }
        ["lose", class, a, "->", b] => lose(world, class, a, &[id(b)])?,
        ["heal"] => world.faults.heal(),
        ["put", a, key, value] => {
            let value = Value::parse(value.as_bytes()).unwrap_or_else(|_| Value::string(value));
            world.write(&id(a), key, WriteOp::Put(value));
        }
        ["delete", a, key] => drop(world.write(&id(a), key, WriteOp::Delete)),
        ["fill", a, n] => {
            for k in 1..=n.parse().ok()? {
                world.write(
                    &id(a),
                    &format!("k{}", k % 5),
                    WriteOp::Put(Value::string(&k.to_string())),
                );
            }
        }
        ["hold"] => world.holding = true,
        ["release"] => {
            world.holding = false;
            world.settle();
        }
        ["deliver", a, "->", b] => {
            take(world, a, b)
                .into_iter()
                .for_each(|envelope| world.deliver(envelope));
            world.tick_due();
        }
        ["drop", a, "->", b] => drop(take(world, a, b)),
        ["double", a, "->", b] => {
            let copies = take(world, a, b);
            world.wire.extend(copies.iter().chain(&copies).cloned());
        }
        ["reverse", a, "->", b] => {
            let turned = take(world, a, b).into_iter().rev();
            world.wire.extend(turned);
        }
        ["bare", x, term, "->", a] => {
            let message = Message {
                header: leader_term(x, term)?.into(),
                body: Body::ChapterHeartbeat,
            };
            world.step(
                &id(a),
                Input::Message {
                    from: id(x),
                    message,
                },
            );
            world.settle();
        }
        ["map", x, term, "->", a, pairs @ ..] => {
            let pair = |pair: &&str| {
                let (key, value) = pair.split_once('=')?;
                Some((Key::new(key), Value::parse(value.as_bytes()).ok()?))
            };
            let data = Arc::new(pairs.iter().map(pair).collect::<Option<Vec<_>>>()?);
            let message = Message {
                header: leader_term(x, term)?.into(),
                body: Body::ChapterMap { data },
            };
            world.step(
                &id(a),
                Input::Message {
                    from: id(x),
                    message,
                },
            );
            world.settle();
        }
        ["status"] => world.trace = statuses(world),
        ["stores"] => world.trace = stores(world),
        ["count"] => {
            let counts = std::mem::take(&mut world.sent);
            world.trace = counts
                .iter()
                .map(|(kind, n)| format!("{kind:?}: {n}"))
                .collect();
        }
        _ => return None,
    }
    Some(())
}

fn create(n: &str, options: &[&str]) -> Option<World> {
    let window = options
        .iter()
        .find_map(|option| option.strip_prefix("window="));
    let window: Option<usize> = window.map(str::parse).transpose().ok()?;
    Some(World::new(n.parse().ok()?, |config| {
        config.log_window = window.unwrap_or(config.log_window);
        for option in options {
            match *option {
                "raft" => config.mode = Mode::RAFT,
                "bully" => config.mode.election = Election::Bully,
                "quorum" => config.mode.replication = Replication::Quorum,
                "sync" => config.mode.replication = Replication::Sync,
                "async" => config.mode.replication = Replication::Async,
                "fixed" => config.raft_options.random_timeout = false,
                "no-pre-vote" => config.raft_options.pre_vote = false,
                "no-check-quorum" => config.raft_options.check_quorum = false,
                option => match option.split_once('=') {
                    Some(("window", _)) => {}
                    Some(("term-jump", jump)) => {
                        config.limits.term_jump = jump.parse().expect("a number");
                    }
                    _ => panic!("no such option: {option}"),
                },
            }
        }
    }))
}

fn put_on(world: &mut World, a: &str, key: &str, value: &str, preconditions: Preconditions) {
    let (key, change) = (Key::new(key), WriteOp::Put(Value::string(value)));
    let preconditions = Some(Arc::new(preconditions));
    world.ask(&id(a), |request| Input::Write {
        request,
        key,
        change,
        preconditions,
    });
}

/// Returns the entry `7@2:node-1` that node `a` has for `key`.
fn version_of(world: &World, a: &str, key: &str, version: &str) -> Option<EntryId> {
    let node = world.members[&id(a)].node.as_ref()?;
    let ids = (1..=node.log().last_index()).filter_map(|index| node.log().id_at(index));
    let mut ids = ids.chain(
        node.store()
            .get(key)
            .map(|slot| slot.version.as_ref().clone()),
    );
    ids.find(|id| format!("{id:?}") == version)
}

fn id(name: &str) -> NodeId {
    NodeId::new(name).expect("a node id")
}

fn leader_term(leader: &str, term: &str) -> Option<LeaderTerm> {
    Some(LeaderTerm {
        term: term.parse().ok()?,
        leader: id(leader),
    })
}

fn lose(world: &mut World, class: &str, from: &str, to: &[NodeId]) -> Option<()> {
    let mut classes = MessageClass::ALL.into_iter();
    let class = classes.find(|known| known.as_str() == class)?;
    let faults = &mut world.faults;
    faults.inject(0, &[id(from)], to, LinkFault::CUT, &[class.into()]);
    Some(())
}

fn cut_both(world: &mut World, a: &NodeId, b: &NodeId) {
    world.faults.cut(a, b);
    world.faults.cut(b, a);
}

fn take(world: &mut World, a: &str, b: &str) -> Vec<Envelope> {
    let (a, b) = (id(a), id(b));
    let is_between = |envelope: &Envelope| envelope.from == a && envelope.to == b;
    let (taken, rest): (Vec<_>, Vec<_>) = world.wire.drain(..).partition(is_between);
    world.wire = rest.into();
    taken
}

fn statuses(world: &World) -> Vec<String> {
    let line = |id: &NodeId| {
        let Some(node) = &world.members[id].node else {
            return format!("{id}: dead");
        };
        let status = node.status(world.now);
        let leader = status
            .leader
            .map_or("unknown".to_owned(), |leader| leader.to_string());
        let last = status.last.map_or("log empty".to_owned(), |last| {
            format!("log ends at {last:?}")
        });
        let (role, term) = (status.role, status.term);
        let commit = match status.mode.waits_for_commit() {
            true => format!(", committed up to {}", status.commit),
            false => String::new(),
        };
        // Members are shown only if they have changed.
        let voters: Vec<&str> = status.members.voters.iter().map(NodeId::as_str).collect();
        let members = match status.members == node.config().members {
            true => String::new(),
            false => format!(", members {}", voters.join(" ")),
        };
        let blocked = status
            .blocked_for
            .map(|time| format!(", blocked for {time:?}"));
        let blocked = blocked.unwrap_or_default();
        format!("{id}: {role} in term {term}, leader {leader}, {last}{commit}{members}{blocked}")
    };
    world.members.keys().map(line).collect()
}

fn stores(world: &World) -> Vec<String> {
    let line = |(id, node): (&NodeId, &cluster::internals::replica::protocol::Node)| {
        let pairs: Vec<String> = node
            .store()
            .iter()
            .map(|(key, slot)| format!("{key:?}={:?}", slot.value))
            .collect();
        format!("{id}: {}", pairs.join(" "))
    };
    world.alive().map(line).collect()
}
