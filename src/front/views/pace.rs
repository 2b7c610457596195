//! The sentence with which other commands say that the time does not run.

use crate::base::shell::CommandLine;
use crate::front::views::time::pace_text;
use crate::model::wire::time::TimePace;

/// Returns `None` while the time runs.
pub(crate) fn pace_notice(pace: TimePace, cluster: Option<&str>) -> Option<String> {
    let advice = pace_advice(pace, cluster);

    (pace != TimePace::Running).then(|| format!("{}; {advice}", pace_text(pace)))
}

pub(crate) fn pace_advice(pace: TimePace, cluster: Option<&str>) -> String {
    let time = |word| CommandLine::new("time").in_cluster(cluster).arg(word);

    if pace == TimePace::Stopped {
        format!("to go on: {}; or: {}", time("step"), time("run"))
    } else {
        format!("for the usual speed: {}", time("run"))
    }
}
