//! The points of a crash test, as the command line and the report name them.
//!
//! A point such as `4:crash` is a request of the run without faults, and the fault that we inject there. `selection`
//! chooses the points within a [`Scope`].

use std::fmt;
use std::str::FromStr;

use clap::ValueEnum;
use serde::Serialize;

use crate::base::text::name_of;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum CommandFault {
    /// Kill the command, and run it again
    #[value(alias = "kill")]
    Crash,
    /// Block the command while a second instance runs
    Overlap,
    /// Interrupt a statement that is not atomic, such as CREATE INDEX CONCURRENTLY
    Cancel,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Point {
    /// Counts from 1.
    pub(crate) request: usize,
    pub(crate) fault: CommandFault,
}

impl Point {
    fn parse(text: &str) -> Option<Point> {
        let (request, fault) = text.split_once(':')?;
        let ignore_case = true;

        Some(Point {
            request: request.parse().ok()?,
            fault: CommandFault::from_str(fault, ignore_case).ok()?,
        })
    }
}

impl FromStr for Point {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Point, Self::Err> {
        Point::parse(text).ok_or("write it as REQUEST:FAULT, such as 4:crash or 4:overlap")
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.request, name_of(self.fault))
    }
}

/// One of several equal parts of the points.
#[derive(Clone, Copy, Serialize)]
pub(crate) struct Shard {
    /// Counts from 1.
    pub(crate) number: usize,
    pub(crate) of: usize,
}

impl Shard {
    pub(super) const WHOLE: Shard = Shard { number: 1, of: 1 };

    fn parse(text: &str) -> Option<Shard> {
        let (number, of) = text.split_once('/')?;
        let number = number.parse().ok()?;
        let of = of.parse().ok()?;

        (1..=of).contains(&number).then_some(Shard { number, of })
    }
}

impl FromStr for Shard {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Shard, Self::Err> {
        Shard::parse(text).ok_or("write it as K/N with K from 1 to N, such as 1/4")
    }
}

/// The flags that choose the points.
#[derive(Clone, Copy)]
pub(crate) struct Scope<'a> {
    pub(crate) faults: &'a [CommandFault],
    /// `--all`: each request is a point, also if it is not near a commit.
    pub(crate) tries_all: bool,
    /// `--point`: the only point. `faults` and `tries_all` then do not count.
    pub(crate) point: Option<Point>,
    pub(crate) shard: Option<Shard>,
}
