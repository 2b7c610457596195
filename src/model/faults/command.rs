//! Writes a fault as the command that injects it, for saved scripts and for lessons. It is the reverse of
//! `cli/faults/inject`.

use std::time::Duration;

use crate::base::shell::CommandLine;
use crate::base::text::{format_duration, join, name_of};
use crate::model::faults::fault_text::MAX_BANDWIDTH;
use crate::model::faults::target::Target;
use crate::model::faults::{Direction, DiskDamage, Fault, Hold, LinkFault, Permille};

const MAX_GROWTH: Duration = Duration::from_secs(24 * 3600);

impl Fault {
    /// The API takes a larger value of two fields than `link` does. Returns the one that this fault has.
    pub(crate) fn field_beyond_command(&self) -> Option<&'static str> {
        let (effect, _) = self.effect_on_links();
        if effect.bandwidth > MAX_BANDWIDTH {
            return Some("a bandwidth above 1 TiB/s");
        }

        let grows_too_long = effect.grow.is_some_and(|time| time > MAX_GROWTH);
        grows_too_long.then_some("a delay that grows for more than a day")
    }

    /// Returns `None` for the faults of clients and disks, which no script repeats. Only `link` takes the `seed`.
    pub(crate) fn command(&self, seed: Option<u64>) -> Option<CommandLine> {
        let command = CommandLine::for_script;

        Some(match self {
            Fault::Links {
                from,
                to,
                fault,
                only,
                one_way,
            } => {
                if *fault == LinkFault::CUT && only.is_empty() {
                    let ends = [from, to].map(|nodes| join(nodes, ","));
                    command("cut").operands(ends).flag("one-way", *one_way)
                } else {
                    let classes = join(only, ",");
                    let link = link([from, to], *one_way);
                    with_effects(
                        link.option_unless_default("only", &*classes, ""),
                        fault,
                        seed,
                    )
                }
            }
            Fault::Partition { groups, one_way } => {
                let groups = groups.iter().filter(|group| !group.is_empty());
                let groups = groups.map(|group| join(group, ","));
                let words = groups.flat_map(|group| ["/".to_owned(), group]).skip(1);
                command("partition")
                    .operands(words)
                    .flag("one-way", *one_way)
            }
            Fault::Split { one_way } => command("partition")
                .flag("random", true)
                .flag("one-way", *one_way),
            Fault::Bridge { node } => {
                command("partition").option("bridge", node.as_ref().unwrap_or(&Target::Random))
            }
            Fault::Ring => command("partition").flag("ring", true),
            Fault::Isolate { nodes, direction } => command("isolate")
                .operands(nodes)
                .flag("mute", *direction == Direction::Out)
                .flag("deaf", *direction == Direction::In),

            Fault::Pause { nodes } => command("pause").operands(nodes),
            Fault::ClockSkew { nodes, rate_ppm } => command("skew")
                .operands(nodes)
                .option("rate", f64::from(*rate_ppm) / 1e6),
            Fault::ClockJump { nodes, by } => command("skew")
                .operands(nodes)
                .option("jump", format_duration(*by)),
            Fault::Kill { nodes, disk } => with_damage(command("kill").operands(nodes), *disk),

            Fault::Client { .. }
            | Fault::SlowDisk { .. }
            | Fault::FullDisk { .. }
            | Fault::FailSync { .. }
            | Fault::CorruptTail { .. } => return None,
        })
    }
}

pub(crate) fn with_damage(kill: CommandLine, damage: DiskDamage) -> CommandLine {
    kill.flag("wipe", damage == DiskDamage::Wipe)
        .flag("lose-unsynced", damage == DiskDamage::LoseUnsynced)
}

fn link(ends: [&Vec<Target>; 2], one_way: bool) -> CommandLine {
    let link = CommandLine::for_script("link");
    let [from, to] = ends.map(|nodes| join(nodes, ","));

    match ends.map(|nodes| one_way && nodes.contains(&Target::All)) {
        [true, true] => link.arg("all"),
        [false, true] => link.arg("from").operand(from),
        [true, false] => link.arg("to").operand(to),
        [false, false] => link.operands([from, to]).flag("one-way", one_way),
    }
}

fn with_effects(link: CommandLine, fault: &LinkFault, seed: Option<u64>) -> CommandLine {
    let mut link = link.flag("cut", fault.cut);
    for (name, span) in [
        ("delay", fault.delay),
        ("jitter", fault.jitter),
        ("grow", fault.grow.unwrap_or_default()),
    ] {
        link = with_duration(link, name, span);
    }

    let chances = [
        ("loss", fault.loss),
        ("burst", fault.burst),
        ("duplicate", fault.duplicate),
        ("reorder", fault.reorder),
    ];
    for (name, chance) in chances {
        link = link.option_unless_default(name, percent(chance), percent(0));
    }

    if fault.bandwidth > 0 {
        link = link.option("bandwidth", format!("{}B/s", fault.bandwidth));
    }
    if let Some(seed) = seed {
        link = link.option("seed", seed);
    }
    match fault.hold {
        Some(Hold::All) => link.flag("hold", true),
        Some(hold) => link.option("hold", name_of(hold)),
        None => link,
    }
}

pub(crate) fn with_duration(command: CommandLine, name: &str, span: Duration) -> CommandLine {
    if span.is_zero() {
        return command;
    }
    command.option(name, format_duration(span))
}

fn percent(chance: Permille) -> String {
    format!("{}%", f64::from(chance) / 10.0)
}
