//! Runs and tests other people's programs. Only `cli` imports this folder: the core sees it through its own traits, such
//! as `NodeHost` and `StoreClient`.
//!
//! The programs run behind the `proxy`, which applies the faults of links. They report nothing by themselves, so a
//! `monitor` watches them through a client from `stores`. Each module imports only those below it. Of the core, none
//! imports `front`, only the first four import `trials` or `sim`, and the last three do not import `hosts`.
//!
//! | module | contents |
//! |---|---|
//! | `crashtest` | kills or doubles a user's command around its commits, and compares the data that it leaves |
//! | `sweep` | judges how a user's client behaves after one fault at one request |
//! | `points` | runs a command on a cluster with one fault in each run; chooses the points, and keeps the budget |
//! | `grade` | plays checks on a student's node side by side, and explains their failures |
//! | `compose` | reads and builds Compose projects |
//! | `guard` | keeps a command away from the user's servers that are not under test |
//! | `launch` | what a new cluster runs; boots it on one of the hosts |
//! | `account` | the variables that get the user, the password or the database of our server |
//! | `servers` | a user's servers, and the variables that lead to them |
//! | `processes` | runs other stores and a user's programs as processes, or attaches to them |
//! | `monitor` | watches an engine: roles from probes, operations, lost writes |
//! | `proxy` | carries the TCP connections of other programs, and applies the faults of links to their bytes |
//! | `programs` | describes anybody's program, copies and removes its files, and reads `.env` files |
//! | `stores` | one folder for each outside store: its client, its contents, its protocol and its recipe |
//! | `namespaces` | a private network and root directory for a program |

mod account;
pub(crate) mod compose;
pub(crate) mod crashtest;
pub(crate) mod grade;
mod guard;
pub(crate) mod launch;
pub(crate) mod monitor;
pub(crate) mod namespaces;
pub(crate) mod points;
pub(crate) mod processes;
pub(crate) mod programs;
pub(crate) mod proxy;
pub(crate) mod servers;
pub(crate) mod stores;
pub(crate) mod sweep;
