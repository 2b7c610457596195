//! The shapes of schedules, and the schedules that a seed draws from them.
//!
//! A shape is a file of steps. In it, `{{1..3}}` stands for a time of one to three failovers, and `{{a|b}}` for one of
//! these words. Its first step says what happens; a section and the clients are added to that step.
//!
//! An election gets 10 s, because a store may have a leader long before we can tell. In etcd 3.4.16, the read that
//! confirms the leader waits until an older one has timed out.

use std::time::Duration;

use crate::base::rng::Rng;

pub(crate) struct Shape {
    pub(crate) name: &'static str,
    /// With fewer nodes, no majority remains.
    pub(super) min_nodes: usize,
    text: &'static str,
}

macro_rules! shapes {
    ($($name:literal: $min_nodes:literal),* $(,)?) => {
        &[$(Shape { name: $name, min_nodes: $min_nodes, text: include_str!(concat!($name, ".toml")) }),*]
    };
}

pub(crate) const SHAPES: &[Shape] = shapes![
    "growing-delay": 3,
    "held-across-one-leader": 3,
    "held-across-two-leaders": 3,
    "minority-leaders": 3,
    "pause-with-requests": 3,
    "kill-after-vote": 3,
    "kill-after-write": 1,
    "kill-under-load": 1,
];

/// This shape gets two turns in each round of a search: no event guides it, so what it shows depends most on chance.
pub(super) const UNGUIDED: &str = "growing-delay";

const STEP: &str = "[[step]]\n";
const CLIENTS: &str = "clients = { count = 3, readers = 2, keys = [\"x\"], every = \"80ms\" }\n";

#[derive(Clone)]
pub(crate) struct Schedule {
    pub(crate) shape: &'static Shape,
    /// The text of each step, without its header.
    pub(crate) steps: Vec<String>,
}

impl Shape {
    /// Without a `failover`, the times follow the one that the run measures.
    pub(super) fn draw(&'static self, rng: &mut Rng, failover: Option<Duration>) -> Schedule {
        let steps = self.text.split(STEP).skip(1);
        Schedule {
            shape: self,
            steps: steps.map(|step| fill(step.trim(), rng, failover)).collect(),
        }
    }
}

fn fill(step: &str, rng: &mut Rng, failover: Option<Duration>) -> String {
    let mut parts = step.split("{{");
    let (mut text, mut has_time) = (parts.next().unwrap_or_default().to_owned(), false);
    for (choice, rest) in parts.filter_map(|part| part.split_once("}}")) {
        match choice.split_once("..") {
            Some((least, most)) => {
                let unit = failover.map_or(1000.0, |time| time.as_millis() as f64);
                let millis = |failovers: &str| {
                    (failovers.parse::<f64>().expect("a number") * unit).ceil() as u64
                };
                text += &format!("{}ms", rng.between(millis(least), millis(most)));
                has_time = true;
            }
            None => {
                let words: Vec<&str> = choice.split('|').collect();
                text += words[rng.below(words.len() as u64) as usize];
            }
        }
        text += rest;
    }
    text + if has_time && failover.is_none() {
        "\nscaled = true\n"
    } else {
        "\n"
    }
}

impl Schedule {
    /// Returns the steps as a section of a scenario, which is played `rounds` times.
    pub(crate) fn text(&self, rounds: usize) -> String {
        let section = format!("section = {{ schedule = true, rounds = {rounds} }}\n");
        let first = format!("\n{STEP}{section}{}{CLIENTS}", self.steps[0]);
        let others = self.steps[1..].iter().map(|step| format!("\n{STEP}{step}"));
        first + &others.collect::<String>()
    }
}

/// Returns the steps of one schedule of each shape, for a check.
pub(crate) fn one_of_each(seed: u64) -> String {
    let rng = &mut Rng::new(seed);
    SHAPES
        .iter()
        .map(|shape| shape.draw(rng, None).text(1))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trials::scenario::engine::ScenarioSource;

    #[test]
    fn every_drawn_schedule_is_a_scenario() {
        for seed in 0..20 {
            let text = format!(
                "name = 'all'\n[cluster]\nelection = 'raft'\n{}",
                one_of_each(seed)
            );
            let scenario =
                ScenarioSource::parse(&text).and_then(|source| source.for_built_in(None));
            assert!(scenario.is_ok(), "{scenario:?}\n{text}");
        }
        assert_eq!(one_of_each(7), one_of_each(7));
        assert_ne!(one_of_each(7), one_of_each(8));
    }

    #[test]
    fn times_follow_the_failover() {
        let fill = |failover| fill("wait = \"{{1.5..1.5}}\"", &mut Rng::new(1), failover);
        assert_eq!(fill(Some(Duration::from_secs(4))), "wait = \"6000ms\"\n");
        assert_eq!(fill(None), "wait = \"1500ms\"\nscaled = true\n");
    }
}
