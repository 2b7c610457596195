//! The parts of a [`Fault`](crate::model::faults::Fault) in JSON. Times are in milliseconds, probabilities in percent.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::faults::{LinkFault, Permille};

/// The JSON form of a [`LinkFault`]. Fields without an effect are left out.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(remote = "LinkFault", rename_all = "camelCase")]
pub(super) struct LinkFaultJson {
    /// Whether all messages are lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    cut: bool,
    /// The delay of each message, in milliseconds.
    #[serde(
        default,
        rename = "delayMs",
        with = "millis",
        skip_serializing_if = "Duration::is_zero"
    )]
    #[cfg_attr(test, schemars(with = "f64"))]
    delay: Duration,
    /// The upper limit of a random delay that is added to `delayMs`, in milliseconds.
    #[serde(
        default,
        rename = "jitterMs",
        with = "millis",
        skip_serializing_if = "Duration::is_zero"
    )]
    #[cfg_attr(test, schemars(with = "f64"))]
    jitter: Duration,
    /// The probability that a message is lost, in percent.
    #[serde(default, with = "percent", skip_serializing_if = "is_none")]
    #[cfg_attr(test, schemars(with = "f64"))]
    loss: Permille,
    /// The probability of a loss directly after another loss, in percent. It needs `loss`.
    #[serde(default, with = "percent", skip_serializing_if = "is_none")]
    #[cfg_attr(test, schemars(with = "f64"))]
    burst: Permille,
    /// The probability that a message arrives twice, in percent. Not for the kind `client`.
    #[serde(default, with = "percent", skip_serializing_if = "is_none")]
    #[cfg_attr(test, schemars(with = "f64"))]
    duplicate: Permille,
    /// The probability that a message arrives after later messages, in percent. Not for the kind `client`.
    #[serde(default, with = "percent", skip_serializing_if = "is_none")]
    #[cfg_attr(test, schemars(with = "f64"))]
    reorder: Permille,
    /// The bandwidth of each link; 0 (the default) means unlimited. Not for the kind `client`.
    #[serde(
        default,
        rename = "bytesPerSecond",
        skip_serializing_if = "is_unlimited"
    )]
    bandwidth: u64,
}

fn is_none(chance: &Permille) -> bool {
    *chance == 0
}

fn is_unlimited(bytes: &u64) -> bool {
    *bytes == 0
}

/// A `Duration` as JSON: milliseconds, with a fraction if needed.
pub(super) mod millis {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    const ONE_DAY_MS: f64 = 86_400_000.0;

    pub fn serialize<S: Serializer>(time: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        let micros = time.as_micros() as u64;
        match micros % 1000 {
            0 => serializer.serialize_u64(micros / 1000),
            _ => serializer.serialize_f64(micros as f64 / 1000.0),
        }
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
        let millis = f64::deserialize(deserializer)?;
        match (0.0..=ONE_DAY_MS).contains(&millis) {
            true => Ok(Duration::from_micros((millis * 1000.0).round() as u64)),
            false => Err(D::Error::custom(
                "a time must be between 0 and 86400000 milliseconds",
            )),
        }
    }
}

/// A [`Permille`] as JSON: percent, with one decimal.
mod percent {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    use crate::model::faults::Permille;

    pub fn serialize<S: Serializer>(chance: &Permille, serializer: S) -> Result<S::Ok, S::Error> {
        match chance % 10 {
            0 => serializer.serialize_u16(chance / 10),
            _ => serializer.serialize_f64(f64::from(*chance) / 10.0),
        }
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Permille, D::Error> {
        let percent = f64::deserialize(deserializer)?;
        match (0.0..=100.0).contains(&percent) {
            true => Ok((percent * 10.0).round() as Permille),
            false => Err(D::Error::custom(
                "a chance must be between 0 and 100 percent",
            )),
        }
    }
}
