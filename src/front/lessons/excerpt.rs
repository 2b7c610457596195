//! Cuts the recordings of a saved lesson down to what its replay needs.
//!
//! An idle cluster records heartbeats, the timeouts that they reset, and the reads with which a step waits for a value.
//! These stay only near something else. A cluster with a fault may never be idle, because its nodes ask for votes or send
//! an entry again and again. If that makes the lesson too large, the messages far from its steps go too.
//!
//! Each step of a stopped time has a record. It stays if it has another pace or other messages than the one before, or if
//! it is the last before something happens.

use serde_json::Value as Json;

const SECOND: u64 = 1_000_000;

/// The most bytes of all recordings. The page, the cards and the escaped quotes take the rest of 2 MB.
const MAX_SIZE: usize = 1_200_000;

/// How far from a step a message may be. The first distance with which the lesson fits is used.
const DISTANCES: [u64; 5] = [u64::MAX, 16 * SECOND, 4 * SECOND, SECOND, SECOND / 10];

/// The recording of one part, without its idle periods.
pub(super) struct Excerpt {
    header: String,
    lines: Vec<Line>,
    /// When the lesson did something, in order.
    steps: Vec<u64>,
}

struct Line {
    text: String,
    /// In microseconds since the start of the recording.
    time: u64,
    kind: Kind,
    /// Only a record of the time has it.
    standing: Option<Standing>,
}

/// What a record of the time says, without its timers and heartbeats.
#[derive(Clone, PartialEq)]
struct Standing {
    pace: Json,
    message_numbers: Vec<Json>,
}

impl Standing {
    fn of(time: &Json) -> Standing {
        let messages = time["messages"].as_array().into_iter().flatten();
        let news = messages.filter(|message| message["isIdle"] == false);

        Standing {
            pace: time["pace"].clone(),
            message_numbers: news.map(|message| message["number"].clone()).collect(),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// A heartbeat, a view in which only the deadline is new, a repeat of the full state, or an operation. The operation
    /// of a step is always near the end of that step.
    Routine,
    Message,
    /// A change of the faults or of the running nodes.
    Fault,
    /// An event, or another view.
    Change,
    /// A record that sums others up.
    Summary,
}

impl Excerpt {
    /// `step_times` are the times at which the steps of the part began and ended.
    pub(super) fn new(header: String, records: &str, step_times: Vec<u64>) -> Excerpt {
        let mut lines = Vec::from_iter(records.lines().map(Line::read));

        // All other records build on the first one, which is a full state.
        if let Some(first) = lines.first_mut() {
            first.kind = Kind::Summary;
        }

        let steps = times_of(&lines, &[Kind::Fault], &step_times);
        let activity = times_of(&lines, &[Kind::Message, Kind::Change], &steps);
        lines.retain(|line| line.kind != Kind::Routine || is_near(&activity, line.time, SECOND));
        thin_time_records(&mut lines, &steps);

        Excerpt {
            header,
            lines,
            steps,
        }
    }

    fn text(&self, distance: u64) -> String {
        let mut text = self.header.clone();

        for line in &self.lines {
            let is_traffic = matches!(line.kind, Kind::Routine | Kind::Message);
            if !is_traffic || is_near(&self.steps, line.time, distance) {
                text.push_str(&line.text);
                text.push('\n');
            }
        }
        text
    }
}

/// Removes the records of the time that only count it on. Those about new messages stay as long as messages do.
fn thin_time_records(lines: &mut Vec<Line>, steps: &[u64]) {
    let moments = times_of(lines, &[Kind::Change], steps);
    let moments_before = |time: u64| moments.partition_point(|moment| *moment < time);

    let records = lines.iter().filter(|line| line.standing.is_some());
    let times = Vec::from_iter(records.map(|line| line.time));
    let mut next_times = times.iter().skip(1);

    let mut previous: Option<Standing> = None;
    lines.retain_mut(|line| {
        let Some(standing) = &line.standing else {
            return true;
        };
        let before = previous.replace(standing.clone());

        let next = next_times.next();
        let is_last = next.is_none_or(|next| moments_before(*next) > moments_before(line.time));
        let has_new_pace = before
            .as_ref()
            .is_none_or(|before| before.pace != standing.pace);
        if is_last || has_new_pace {
            return true;
        }

        line.kind = Kind::Message;
        before.as_ref() != Some(standing)
    });
}

/// Returns the text of each recording.
pub(super) fn texts(excerpts: &[Excerpt]) -> Vec<String> {
    let mut texts = Vec::new();

    for distance in DISTANCES {
        texts = Vec::from_iter(excerpts.iter().map(|excerpt| excerpt.text(distance)));
        if texts.iter().map(String::len).sum::<usize>() <= MAX_SIZE {
            break;
        }
    }
    texts
}

impl Line {
    fn read(text: &str) -> Line {
        let record: Json = serde_json::from_str(text).expect("the recorder writes JSON");

        // A message is recorded some time after it was sent.
        let time = record["message"]["sent"].as_u64().or(record["t"].as_u64());
        Line {
            text: text.to_owned(),
            time: time.unwrap_or_default(),
            kind: Kind::of(&record),
            standing: record
                .get("leftOut")
                .and(record.get("time"))
                .map(Standing::of),
        }
    }
}

impl Kind {
    fn of(record: &Json) -> Kind {
        let has = |field: &str| record.get(field).is_some();
        let changes = record["view"]["changes"].as_object();
        let is_new_deadline =
            changes.is_some_and(|changes| changes.keys().all(|name| name == "deadline"));
        let is_heartbeat = record["message"]["kind"] == "heartbeats";

        // An empty list always stays, so that no message seems to wait for ever.
        let lists_messages = record["waiting"].get(0).is_some();

        if is_heartbeat || is_new_deadline || has("state") || has("operation") {
            Kind::Routine
        } else if has("message") || has("step") || lists_messages {
            Kind::Message
        } else if has("cluster") {
            Kind::Fault
        } else if has("event") || has("view") {
            Kind::Change
        } else {
            Kind::Summary
        }
    }
}

/// Returns the times of the lines of these `kinds`, and the `others`, in order.
fn times_of(lines: &[Line], kinds: &[Kind], others: &[u64]) -> Vec<u64> {
    let chosen = lines.iter().filter(|line| kinds.contains(&line.kind));

    let mut times = Vec::from_iter(chosen.map(|line| line.time));
    times.extend(others);
    times.sort_unstable();
    times
}

fn is_near(sorted: &[u64], time: u64, distance: u64) -> bool {
    let first = sorted.partition_point(|other| *other < time.saturating_sub(distance));

    sorted
        .get(first)
        .is_some_and(|other| other.abs_diff(time) <= distance)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns ten minutes with a message of this kind in each 100 ms, and a step in the middle.
    fn ten_minutes_of(kind: &str) -> String {
        let mut records = vec![
            json!({"t": 0, "state": {}}),
            json!({"t": 300 * SECOND, "operation": {}}),
        ];

        for sent in (0..6000).map(|tick| tick * SECOND / 10) {
            let message = json!({"kind": kind, "sent": sent, "text": "x".repeat(200)});
            records.push(json!({"t": sent, "message": message}));
            records.push(json!({"t": sent, "view": {"changes": {"deadline": sent}}}));
        }

        let lines = records.iter().map(|record| format!("{record}\n"));
        let excerpt = Excerpt::new(
            String::new(),
            &lines.collect::<String>(),
            vec![300 * SECOND],
        );
        texts(&[excerpt]).concat()
    }

    #[test]
    fn heartbeats_stay_for_a_second_before_and_after_a_step() {
        let text = ten_minutes_of("heartbeats");

        assert_eq!(text.matches("heartbeats").count(), 21);
        assert_eq!(text.matches("deadline").count(), 21);
        assert!(text.contains("state"));
    }

    #[test]
    fn endless_election_keeps_its_messages_near_a_step() {
        let text = ten_minutes_of("elections");

        assert!(text.len() <= MAX_SIZE);
        assert_eq!(text.matches("elections").count(), 321);
        assert!(text.contains("operation"));
    }
}
