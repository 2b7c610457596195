//! The key `time` of a step. Its text is what follows `cluster time` in a command. `player/time.rs` carries it out.

use serde::Deserialize;
use serde::de::value::{Error, StrDeserializer};

use crate::model::faults::target::Target;
use crate::model::wire::time::TimePace;
use crate::trials::scenario::format::Span;

const FORMS: &str = r#"expected "stop", "slow", "run", "step", "step 50ms" or "expire node-3""#;

#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) enum TimeAction {
    Pace(TimePace),
    /// Without a span, the step ends at the next change.
    Step(Option<Span>),
    Expire(Target),
}

impl TimeAction {
    /// Returns the pace that the action sets.
    pub(super) fn pace(&self) -> TimePace {
        match self {
            TimeAction::Pace(pace) => *pace,
            TimeAction::Step(_) | TimeAction::Expire(_) => TimePace::Stopped,
        }
    }
}

impl TryFrom<String> for TimeAction {
    type Error = String;

    fn try_from(text: String) -> Result<TimeAction, String> {
        let words = Vec::from_iter(text.split_whitespace());

        match words[..] {
            ["stop"] => Ok(TimeAction::Pace(TimePace::Stopped)),
            ["slow"] => Ok(TimeAction::Pace(TimePace::Slow)),
            ["run"] => Ok(TimeAction::Pace(TimePace::Running)),
            ["step"] => Ok(TimeAction::Step(None)),
            ["step", span] => {
                let span = Span::deserialize(StrDeserializer::<Error>::new(span));
                let span = span.map_err(|error| error.to_string())?;
                Ok(TimeAction::Step(Some(span)))
            }
            ["expire", node] => {
                let node = node.parse::<Target>().map_err(|_| FORMS)?;
                Ok(TimeAction::Expire(node))
            }
            _ => Err(FORMS.to_owned()),
        }
    }
}
