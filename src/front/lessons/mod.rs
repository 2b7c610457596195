//! Lessons: a student predicts what an experiment will show, carries it out on a real cluster, and reads why.
//!
//! A lesson is made of scenario files, its *parts*. Each part runs on a cluster of its own, and is cut into *cards*. A card
//! has a short text, perhaps a question, and the steps that one press of a button plays.
//!
//! `play` is the only code that runs a lesson. It gets its clusters from a [`Stage`], and shows its cards to an
//! [`Audience`]: the live page (`desk`), a file (`saved`), or the terminal (`cli/learn/exercise`).
//!
//! | module | contents |
//! |---|---|
//! | `tours` | the short lessons that the page offers on a running cluster |
//! | `desk` | passes cards to the live page, and its clicks back |
//! | `saved` | collects the cards and the recordings for one file |
//! | `excerpt` | cuts those recordings down to what the replay needs |
//! | `play` | plays the parts, and compares them |
//! | `run` | plays the cards of one part |
//! | `rule` | the name and the rule of a mode |
//! | `surprise` | says how a run went otherwise than written |
//! | `changes` | finds what the student has changed in the cluster |
//! | `time` | shares the time of the cluster with the student |
//! | `table` | the table that compares parts |
//! | `outcome` | what a part did with writes and reads |
//! | `commands` | the command for a step, and its output |
//! | `catalog` | the built-in lessons, and a lesson from a teacher's file |
//! | `card` | cuts a part into cards, and says what a card shows |
//! | `period` | finds the period of the recording that a card plays again |

pub(crate) mod card;
pub(crate) mod catalog;
mod changes;
pub(crate) mod commands;
pub(crate) mod desk;
mod excerpt;
pub(crate) mod outcome;
mod period;
mod play;
pub(crate) mod rule;
mod run;
pub(crate) mod saved;
mod surprise;
pub(crate) mod table;
mod time;
pub(super) mod tours;

pub(crate) use play::{Audience, Interruption, LessonError, News, Stage, Staged, play};
