//! The parts of a [`Fault`](crate::model::faults::Fault) in JSON. Times are in milliseconds, probabilities in percent.

/// A `Duration` as JSON: milliseconds, with a fraction if needed.
pub(super) mod millis {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    const ONE_DAY_MS: f64 = 86_400_000.0;

    pub(crate) fn serialize<S: Serializer>(
        time: &Duration,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let micros = time.as_micros() as u64;
        match micros % 1000 {
            0 => serializer.serialize_u64(micros / 1000),
            _ => serializer.serialize_f64(micros as f64 / 1000.0),
        }
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Duration, D::Error> {
        let millis = f64::deserialize(deserializer)?;
        match (0.0..=ONE_DAY_MS).contains(&millis) {
            true => Ok(Duration::from_micros((millis * 1000.0).round() as u64)),
            false => Err(D::Error::custom(
                "a time must be between 0 and 86400000 milliseconds",
            )),
        }
    }
}

/// An optional `Duration` as JSON: whole milliseconds, at least one.
pub(super) mod optional_millis {
    use std::num::NonZeroU32;
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(crate) fn serialize<S: Serializer>(
        time: &Option<Duration>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let millis = time.map(|time| (time.as_millis() as u64).max(1));
        millis.serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<Duration>, D::Error> {
        let millis = Option::<NonZeroU32>::deserialize(deserializer)?;
        Ok(millis.map(|millis| Duration::from_millis(millis.get().into())))
    }
}

/// A probability in thousandths as JSON: percent, with one decimal.
pub(super) mod percent {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    use crate::model::faults::Permille;

    pub(crate) fn serialize<S: Serializer>(
        chance: &Permille,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        match chance % 10 {
            0 => serializer.serialize_u16(chance / 10),
            _ => serializer.serialize_f64(f64::from(*chance) / 10.0),
        }
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Permille, D::Error> {
        let percent = f64::deserialize(deserializer)?;
        match (0.0..=100.0).contains(&percent) {
            true => Ok((percent * 10.0).round() as Permille),
            false => Err(D::Error::custom(
                "a chance must be between 0 and 100 percent",
            )),
        }
    }
}
