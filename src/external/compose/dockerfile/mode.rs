//! Reads the mode of `COPY --chmod`, and applies it as `chmod` does.
//!
//! A mode is a number such as `755`, or a list of changes such as `u=rwX,go-w`.
//!
//! Docker's root can read each file, and write into each directory. Here the owner must do that, in `cluster` itself and
//! in a shared network. So [`usable`] lets the owner keep those rights.

use std::fmt;

use anyhow::{Context, Result};

const ALL_BITS: u32 = 0o7777;
const EXECUTE: u32 = 0o111;
const OPERATORS: [char; 3] = ['+', '-', '='];

#[derive(Clone)]
pub(in crate::external::compose) enum Mode {
    Number(u32),
    Changes(Vec<Change>),
}

/// One operator with its letters: `go-w`.
#[derive(Debug, Clone)]
pub(in crate::external::compose) struct Change {
    /// The bits of the users before the operator.
    affected: u32,
    operator: char,
    letters: String,
}

/// This text is a part of the keys of the cache, in which a number has no name around it.
impl fmt::Debug for Mode {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Mode::Number(bits) => bits.fmt(formatter),
            Mode::Changes(changes) => changes.fmt(formatter),
        }
    }
}

impl Mode {
    pub(super) fn parse(text: &str) -> Result<Mode> {
        let mode = match u32::from_str_radix(text, 8) {
            // Rust also reads `+7` as a number.
            Ok(bits) if bits <= ALL_BITS && !text.starts_with('+') => Some(Mode::Number(bits)),
            _ => changes(text).map(Mode::Changes),
        };
        mode.with_context(|| {
            format!(
                "--chmod={text:.40} is no mode; write a number such as 755, \
                or changes such as u+x,go-w"
            )
        })
    }

    /// Returns the permissions that a file or a directory gets, if it has had `present`.
    pub(in crate::external::compose) fn apply(&self, present: u32, is_directory: bool) -> u32 {
        match self {
            Mode::Number(bits) => *bits,
            Mode::Changes(changes) => {
                let apply = |bits, change: &Change| change.apply(bits, is_directory);
                changes.iter().fold(present & ALL_BITS, apply)
            }
        }
    }
}

/// Adds the rights without which the owner could not use a file or a directory.
pub(in crate::external::compose) fn usable(bits: u32, is_directory: bool) -> u32 {
    if is_directory {
        bits | 0o700
    } else {
        bits | 0o400
    }
}

/// Explains the difference that [`usable`] makes.
pub(in crate::external::compose) const OWNER_KEEPS_RIGHTS: &str = "note: despite --chmod, the owner can still read each file and change each directory, as root can in Docker";

fn changes(text: &str) -> Option<Vec<Change>> {
    let mut changes = Vec::new();
    for clause in text.split(',') {
        let (users, actions) = clause.split_at(clause.find(OPERATORS)?);
        let affected = bits_of_users(users)?;

        // A clause may have several operators, as in `u+x-w`.
        let operators = actions.chars().filter(|c| OPERATORS.contains(c));
        for (operator, letters) in operators.zip(actions.split(OPERATORS).skip(1)) {
            if !letters.chars().all(|letter| "rwxXstugo".contains(letter)) {
                return None;
            }
            changes.push(Change {
                affected,
                operator,
                letters: letters.to_owned(),
            });
        }
    }
    Some(changes)
}

/// Docker has no umask here, so `+x` means `a+x`.
fn bits_of_users(users: &str) -> Option<u32> {
    if users.is_empty() {
        return Some(ALL_BITS);
    }

    users.chars().try_fold(0, |bits, user| match user {
        'u' => Some(bits | 0o4700),
        'g' => Some(bits | 0o2070),
        'o' => Some(bits | 0o1007),
        'a' => Some(ALL_BITS),
        _ => None,
    })
}

impl Change {
    fn apply(&self, present: u32, is_directory: bool) -> u32 {
        let for_all_users = |shift: u32| ((present >> shift) & 0o7) * 0o111;
        let bits_of = |letter| match letter {
            'r' => 0o444,
            'w' => 0o222,
            'x' => EXECUTE,
            'X' if is_directory || present & EXECUTE != 0 => EXECUTE,
            's' => 0o6000,
            't' => 0o1000,
            'u' => for_all_users(6),
            'g' => for_all_users(3),
            'o' => for_all_users(0),
            _ => 0,
        };
        let named = self.letters.chars().map(bits_of);
        let bits = named.fold(0, |all, bits| all | bits) & self.affected;

        match self.operator {
            '+' => present | bits,
            '-' => present & !bits,
            _ => (present & !self.affected) | bits,
        }
    }
}
