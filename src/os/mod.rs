//! What this program needs from the operating system. Each module imports only those below it.
//!
//! | module | contents |
//! |---|---|
//! | `socket_owner` | the user at the other end of a connection |
//! | `sockets` | the table of TCP sockets, and the processes that hold them |
//! | `process` | child processes that never outlive this one, and their output |
//! | `signals` | recognizes `nohup`, and the signals of a terminal's keys |
//! | `signal_names` | Docker's names and numbers of signals |
//! | `descriptors` | writes to the descriptor that a path such as `/dev/stdout` names |
//! | `inherited` | closes the descriptors that a caller has left open |
//! | `platform` | chooses between the mechanisms of Linux and the portable ones |
//! | `desktop_files` | recognizes files such as `.DS_Store` |
//! | `text_file` | reads a file of settings as text |
//! | `checksum` | the checksum of a file |
//! | `memory` | how much memory the data of a command may take |

pub(crate) mod checksum;
pub(crate) mod descriptors;
pub(crate) mod desktop_files;
pub(crate) mod inherited;
pub(crate) mod memory;
mod platform;
pub(crate) mod process;
pub(crate) mod signal_names;
pub(crate) mod signals;
pub(crate) mod socket_owner;
pub(crate) mod sockets;
pub(crate) mod text_file;
