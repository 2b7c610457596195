//! From a stopped boot with a seed, the same commands print the same text.
//!
//! The first run makes up its script as it goes, because a drop or a delivery needs the number of a message. The second
//! run types the same lines, and reads in between. It then goes back and forward again.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use cluster::internals::base::rng::Rng;

use super::{present, saved, seeded, state};
use crate::support::{Home, Up, cluster_in};

const ELECTIONS: [&str; 3] = ["raft", "lowest-id", "bully"];
const REPLICATIONS: [&str; 3] = ["quorum", "async", "sync"];
const SHAPES: [&str; 5] = [
    "--nodes=3",
    "--nodes=5",
    "--nodes=3 --record=0",
    "--nodes=4 --snapshot-every=3",
    "--nodes=7",
];

const FAULTS: [&str; 18] = [
    "kill leader",
    "kill follower",
    "kill minority --wipe",
    "kill random",
    "revive all",
    "revive all",
    "heal",
    "heal",
    "partition minority",
    "isolate leader --for 800ms",
    "link all --loss 30%",
    "link all --jitter 40ms --duplicate 30%",
    "link from leader --bandwidth 2KiB/s",
    "link all --only replicate --hold requests",
    "link all --hold answers --for 100ms",
    "pause follower --for 400ms",
    "skew follower --rate 3",
    "time expire follower",
];

const STEPS: [&str; 5] = [
    "time step",
    "time step -v",
    "time step 15ms -v",
    "time step 120ms",
    "time step 700ms",
];

#[derive(Debug, PartialEq)]
struct Exchange {
    command: String,
    exit: Option<i32>,
    /// Only of `time`. Other commands print ports and real times.
    text: String,
}

fn flags(seed: u64) -> String {
    let position = seed as usize;
    let election = ELECTIONS[position % 3];
    let replication = REPLICATIONS[position / 3 % 3];

    format!(
        "--election={election} --replication={replication} {}",
        SHAPES[position % 5]
    )
}

fn exchange(up: &Up, command: &str) -> Exchange {
    let words = Vec::from_iter(command.split(' '));
    let output = up.run(&words).output().expect("the binary");
    assert_ne!(output.status.code(), Some(2), "{command}: {output:?}");

    let stdout = if words[0] == "time" {
        output.stdout
    } else {
        Vec::new()
    };
    Exchange {
        command: command.to_owned(),
        exit: output.status.code(),
        text: String::from_utf8(stdout).expect("text"),
    }
}

fn pick<'a>(rng: &mut Rng, choices: &[&'a str]) -> &'a str {
    choices[rng.below(choices.len() as u64) as usize]
}

fn make_up_script(seed: u64, rounds: usize) -> Vec<Exchange> {
    let up = seeded(&flags(seed), seed);
    let mut rng = Rng::new(seed);
    let mut script = vec![exchange(&up, "time step --until leader")];

    for round in 0..rounds {
        script.push(exchange(
            &up,
            &format!("put k{} {round} --no-wait", round % 3),
        ));
        script.push(exchange(&up, pick(&mut rng, &FAULTS)));

        let listing = exchange(&up, "time -v");
        let first_words = listing
            .text
            .lines()
            .filter_map(|line| line.split(' ').next());
        let numbers = Vec::from_iter(first_words.filter(|word| word.parse::<u64>().is_ok()));
        let verb = pick(&mut rng, &["drop", "deliver"]);
        let choice =
            (!numbers.is_empty()).then(|| format!("time {verb} {}", pick(&mut rng, &numbers)));
        script.push(listing);

        script.extend(choice.map(|command| exchange(&up, &command)));
        script.push(exchange(&up, pick(&mut rng, &STEPS)));
    }

    for needed in [&script[0], &script[1]] {
        assert_eq!(needed.exit, Some(0), "seed {seed}: {needed:?}");
    }
    assert!(script[0].text.contains("leads term"), "{script:?}");
    script
}

fn assert_repeats(seed: u64, script: &[Exchange]) {
    let up = seeded(&flags(seed), seed);

    for (position, first) in script.iter().enumerate() {
        let second = exchange(&up, &first.command);
        let commands = Vec::from_iter(script[..=position].iter().map(|earlier| &earlier.command));
        assert!(
            *first == second,
            "--seed={seed} {}: {commands:?}\nfirst, {:?}:\n{}\nsecond, {:?}:\n{}",
            flags(seed),
            first.exit,
            first.text,
            second.exit,
            second.text
        );

        if position % 10 == 5 {
            exchange(&up, "status --entries");
            exchange(&up, "get k0 --from random");
        }
    }

    assert_forward_undoes_back(&up, seed);
}

fn assert_forward_undoes_back(up: &Up, seed: u64) {
    let has_recording = !flags(seed).contains("--record=0");
    let story = || {
        let diagram = has_recording.then(|| saved(up, "run.mmd"));
        (state(up), saved(up, "run.sh"), diagram)
    };
    let before = story();

    let count = 1 + Rng::new(seed).below(present(up));
    up.play(&format!("time back {count}; time forward {count}"));
    assert_eq!(story(), before, "seed {seed}, {count} actions");
}

#[test]
fn random_script_prints_the_same_text_twice() {
    assert_repeats(0, &make_up_script(0, 5));
}

#[test]
#[cfg_attr(unoptimized, ignore = "runs about 600 commands")]
fn scripts_repeat_in_the_other_modes() {
    for seed in 1..9 {
        assert_repeats(seed, &make_up_script(seed, 6));
    }
}

/// `scripts/bench determinism` runs this test alone, so that its first runs have idle cores.
#[test]
#[ignore = "takes minutes"]
fn scripts_repeat_on_busy_cores_at_length() {
    let scripts = Vec::from_iter((0..200).map(|seed| (seed, make_up_script(seed, 8))));
    let is_done = AtomicBool::new(false);

    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }

        let repeat_all = |part: &[(u64, Vec<Exchange>)]| {
            part.iter()
                .for_each(|(seed, script)| assert_repeats(*seed, script))
        };
        let runs = Vec::from_iter(
            scripts
                .chunks(25)
                .map(|part| scope.spawn(move || repeat_all(part))),
        );
        let failures = runs.into_iter().filter_map(|run| run.join().err()).count();

        is_done.store(true, Ordering::Relaxed);
        assert_eq!(failures, 0);
    });
}

#[test]
fn different_seeds_elect_different_raft_leaders() {
    let leader = |seed| {
        let up = seeded("--raft", seed);
        up.play("time step --until leader");
        up.json(&["status", "--json"])["leader"]
            .as_str()
            .expect("a leader")
            .to_owned()
    };

    assert!(BTreeSet::from_iter((1..=4).map(leader)).len() > 1);
}

#[test]
fn chosen_seed_is_printed_and_start_lets_the_time_run() {
    let home = Home::new();
    let says = |line: &str| {
        let mut command = cluster_in(home.path(), &Vec::from_iter(line.split(' ')));
        String::from_utf8(command.assert().success().get_output().stdout.clone()).expect("text")
    };

    let banner = says("up -d --raft --nodes=1 --time=stopped --port=0 --control-port=0");
    let (_, rest) = banner.split_once("--seed ").expect("a seed");
    let seed = rest.split(';').next().unwrap().parse().unwrap();
    assert_eq!(
        says("time").trim(),
        seeded("--raft --nodes=1", seed).play("time")
    );

    says("stop");
    says("start");
    assert!(says("time").starts_with("the time runs"));
}
