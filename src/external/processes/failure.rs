//! Why a node did not start, or ended.
//!
//! The grader reads the [`Cause`] to tell a mistake of the program from a problem of the machine. The sentences come
//! last, and no verdict depends on them.

use std::net::SocketAddr;
use std::process::ExitStatus;
use std::time::Duration;
use std::{fmt, io};

use rustix::io::Errno;

use crate::base::event::event_text::{Lang, say};
use crate::base::text::join;
use crate::base::types::NodeId;
use crate::external::processes::node::Environment;
use crate::external::programs::BuildLines;
use crate::external::programs::causes::{self, LikelyCause};
use crate::hosts::cluster::StartError;
use crate::os::process::describe_exit_in;
use crate::stores::ProbeFailure;

#[derive(Debug, thiserror::Error)]
pub(crate) struct NodeFailure {
    pub(super) node: Option<NodeId>,
    pub(super) cause: Box<Cause>,
    /// The last lines of the process, if they may explain the failure.
    pub(super) output: Option<Vec<String>>,
    pub(super) advice: Box<Advice>,
}

/// What may explain a program that has not come to open a port.
#[derive(Debug, Default)]
pub(super) struct Advice {
    /// Empty unless the program may not have been built.
    build_lines: BuildLines,
    likely_causes: Vec<LikelyCause>,
}

/// Each `u16` is the port that a user's program has got in `PORT`.
#[derive(Debug)]
pub(super) enum Cause {
    /// The process with this name in the recipe ended by itself.
    Crashed(String, ExitStatus),
    /// A user's program ended before it had become a node.
    Ended(ExitStatus),
    /// The same, after it had complained about another port.
    PortTaken(u16, ExitStatus),
    /// The program asked for a port that is taken. It has these further ports, so we cannot tell which one it ignores.
    SomePortTaken(Vec<u16>, ExitStatus),
    /// The text names the program.
    CannotStart(String, io::Error),
    SpeaksMaelstrom,
    NotListening(u16, Duration),
    ListensElsewhere(u16, SocketAddr),
    /// The program has opened what stands for the port `further` of its container, and nothing else.
    OnlyFurtherPort {
        port: u16,
        further: u16,
        waited: Duration,
    },
    /// The program should listen on `address` in place of `port`, but listens only on `others`.
    IgnoresFurtherPort {
        port: u16,
        address: SocketAddr,
        others: Vec<SocketAddr>,
    },
    /// In a private network, the program listens only on `listeners`, and not where its clients connect.
    Unreachable {
        port: Option<u16>,
        listeners: Vec<SocketAddr>,
        waited: Duration,
    },
    /// A private network has only one user.
    ChangesUser,
    NoStatus(ProbeFailure),
    /// The machine or the recipe has a problem. The text is in English.
    Other(String),
}

impl From<String> for NodeFailure {
    fn from(why: String) -> NodeFailure {
        NodeFailure {
            node: None,
            cause: Box::new(Cause::Other(why)),
            output: None,
            advice: Box::default(),
        }
    }
}

impl NodeFailure {
    pub(crate) fn of(error: &StartError) -> Option<&NodeFailure> {
        match error {
            StartError::Node { failure, .. } => failure.downcast_ref(),
            _ => None,
        }
    }

    /// Whether the program still ran, and might have become a node with more time.
    pub(crate) fn is_timeout(&self) -> bool {
        match &*self.cause {
            Cause::NotListening(..) | Cause::OnlyFurtherPort { .. } => true,
            Cause::Unreachable { listeners, .. } => listeners.is_empty(),
            Cause::NoStatus(failure) => matches!(failure, ProbeFailure::Silent(_)),
            _ => false,
        }
    }

    /// Whether the program is at fault, and not the lack of a port, a directory or a process.
    pub(crate) fn blames_program(&self) -> bool {
        // Under Docker, the program would have had these files.
        let mut causes = self.advice.likely_causes.iter();
        if causes.any(|cause| matches!(cause, LikelyCause::EmptiedMount(_))) {
            return false;
        }

        match &*self.cause {
            Cause::CannotStart(_, error) => matches!(
                Errno::from_io_error(error),
                Some(Errno::NOENT | Errno::NOEXEC | Errno::ACCESS)
            ),
            Cause::Crashed(..)
            | Cause::Ended(_)
            | Cause::PortTaken(..)
            | Cause::SomePortTaken(..)
            | Cause::OnlyFurtherPort { .. }
            | Cause::SpeaksMaelstrom
            | Cause::NotListening(..)
            | Cause::ListensElsewhere(..)
            | Cause::IgnoresFurtherPort { .. }
            | Cause::Unreachable { .. }
            | Cause::NoStatus(_) => true,
            Cause::ChangesUser | Cause::Other(_) => false,
        }
    }

    /// Adds the likely causes, and the build lines of all nodes, so that the user builds once. A program that has opened
    /// a port needs neither.
    pub(super) fn with_advice(mut self, environment: &Environment) -> NodeFailure {
        let has_no_port = match &*self.cause {
            Cause::CannotStart(..) | Cause::Ended(_) | Cause::NotListening(..) => true,
            Cause::Unreachable { listeners, .. } => listeners.is_empty(),
            _ => false,
        };
        let Some(id) = self.node.as_ref().filter(|_| has_no_port) else {
            return self;
        };

        let output = join(self.output.iter().flatten(), "\n");
        let has_ended = matches!(*self.cause, Cause::CannotStart(..) | Cause::Ended(_));

        for service in environment.services.all() {
            self.advice
                .build_lines
                .add(&service.description.build_lines);
            if service.description.id == *id {
                self.advice.likely_causes = service.description.likely_causes(&output, has_ended);
            }
        }

        // A program may wait for another service in silence.
        let missing = environment.missing_dependencies(id).into_iter();
        let missing = missing.filter(|name| !has_ended || causes::misses_host(&output, Some(name)));
        self.advice
            .likely_causes
            .extend(missing.map(LikelyCause::LeftOut));
        self
    }

    /// Whether the program has not even begun to run.
    pub(super) fn is_before_start(&self) -> bool {
        matches!(*self.cause, Cause::CannotStart(..) | Cause::Other(_))
    }

    /// Whether the program's file is missing, and the build lines can make it. Advice on its behaviour comes too early then.
    pub(super) fn is_not_built(&self) -> bool {
        let is_missing = matches!(&*self.cause, Cause::CannotStart(_, error) if error.kind() == io::ErrorKind::NotFound);
        is_missing && !self.advice.build_lines.is_empty()
    }

    pub(crate) fn describe(&self, lang: Lang) -> String {
        let node = self.node.as_ref().map(|node| format!("{node}: "));
        let mut text = node.unwrap_or_default() + &self.without_node(lang);
        for cause in &self.advice.likely_causes {
            text += &format!("\n  {}", cause.describe(lang));
        }

        if !self.advice.build_lines.is_empty() {
            text += &format!("\n  {}", self.advice.build_lines.describe(lang));
        }
        text
    }

    /// Describes the failure with only the last line of the output.
    pub(super) fn summary(&self) -> String {
        self.summary_in(Lang::En)
    }

    pub(crate) fn summary_in(&self, lang: Lang) -> String {
        let node = self.node.as_ref().map(|node| format!("{node}: "));
        let cause = node.unwrap_or_default() + &self.cause.describe(lang);
        let last_line = self.output.iter().flatten().last();
        match (&*self.cause, last_line) {
            (Cause::Ended(_), Some(line)) => format!("{cause}: {}", line.trim()),
            _ => cause,
        }
    }

    /// Describes the failure for a warning. `quoted` has the last lines of the program.
    pub(super) fn in_one_line(&self, quoted: &str) -> String {
        let mut parts = vec![self.cause.describe(Lang::En)];
        if self.output.is_some() && !quoted.is_empty() {
            parts.push(format!("its last lines: {quoted}"));
        }

        parts.extend(self.advice.likely_causes.iter().map(LikelyCause::to_string));
        parts.join("; ")
    }

    pub(super) fn without_node(&self, lang: Lang) -> String {
        let lines = join(self.output.iter().flatten(), "\n    ");
        let output = match self.output.as_deref() {
            None => String::new(),
            Some([]) => say!(lang, ", and printed nothing", ", sans rien afficher"),
            Some(_) => say!(
                lang,
                "; its last lines:\n    {lines}",
                " ; ses dernières lignes :\n    {lines}"
            ),
        };
        self.cause.describe(lang) + &output
    }
}

impl fmt::Display for NodeFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(Lang::En))
    }
}

impl Cause {
    fn describe(&self, lang: Lang) -> String {
        let what = match self {
            Cause::Other(why) => return why.clone(),
            Cause::CannotStart(program, error) => {
                return say!(
                    lang,
                    "cannot start {program}: {error}",
                    "impossible de lancer {program}: {error}"
                );
            }
            // Only a user's own program is described in French, and it has one process.
            Cause::Crashed(name, status) if lang == Lang::En => {
                return format!("{name} {}", describe_exit_in(lang, *status));
            }
            Cause::Crashed(_, status) | Cause::Ended(status) => describe_exit_in(lang, *status),
            Cause::PortTaken(port, status) => {
                let exit = describe_exit_in(lang, *status);
                say!(
                    lang,
                    "seems to ignore PORT={port}, because it asked for a port that is taken. The program {exit}",
                    "semble ignorer PORT={port}, car il a demandé un port déjà pris. Le programme {exit}"
                )
            }
            Cause::SomePortTaken(further, status) => {
                let (further, exit) = (join(further, ", "), describe_exit_in(lang, *status));
                say!(
                    lang,
                    "asked for a port that is taken; it must read both its port for clients and its port {further} from variables or arguments, and both must be TCP: only a private network carries UDP. The program {exit}",
                    "a demandé un port déjà pris ; il doit lire son port pour les clients et son port {further} dans des variables ou des arguments, et les deux doivent être en TCP : seul un réseau privé transporte UDP. Le programme {exit}"
                )
            }
            Cause::OnlyFurtherPort {
                port,
                further,
                waited,
            } => {
                let seconds = waited.as_secs();
                say!(
                    lang,
                    "may hang, or wait for its peers: it opened its further port ({further} in the Compose file), but not its port for clients (PORT={port}) within {seconds} s",
                    "est peut-être bloqué, ou attend ses pairs : il a ouvert son autre port ({further} dans le fichier Compose), mais pas son port pour les clients (PORT={port}) en {seconds} s"
                )
            }
            Cause::SpeaksMaelstrom => say!(
                lang,
                "speaks Maelstrom's protocol on standard input, and cluster does not run such nodes; run it under Maelstrom, whose history `cluster check` reads",
                "parle le protocole de Maelstrom sur son entrée standard, et cluster ne lance pas de tels nœuds ; lancez-le sous Maelstrom, dont `cluster check` lit l'historique"
            ),
            Cause::NotListening(port, limit) => say!(
                lang,
                "did not listen on PORT={port} within {limit:?}: it hangs, starts too slowly or ignores PORT",
                "n'a pas écouté sur PORT={port} en {limit:?} : il est bloqué, démarre trop lentement ou ignore PORT",
                limit
            ),
            Cause::ListensElsewhere(port, address) if address.port() == *port => say!(
                lang,
                "listens on {address}, not on 127.0.0.1",
                "écoute sur {address}, et non sur 127.0.0.1"
            ),
            Cause::ListensElsewhere(port, address) => say!(
                lang,
                "ignores PORT={port}: it listens on {address}",
                "ignore PORT={port} : il écoute sur {address}"
            ),
            Cause::IgnoresFurtherPort {
                port,
                address,
                others,
            } => {
                let others = join(others, &say!(lang, " and ", " et "));
                say!(
                    lang,
                    "got {address} in place of the port {port}, to which its peers connect, but listens only on {others}; it must take that port from a variable or an argument",
                    "a reçu {address} à la place du port {port}, auquel ses pairs se connectent, mais n'écoute que sur {others} ; il doit lire ce port dans une variable ou un argument"
                )
            }
            Cause::Unreachable {
                port,
                listeners,
                waited,
            } => {
                let address = port.map_or("0.0.0.0".to_owned(), |port| format!("0.0.0.0:{port}"));
                let (others, seconds) = (join(listeners, ", "), waited.as_secs());
                match listeners.is_empty() {
                    true => say!(
                        lang,
                        "did not listen for TCP on {address} within {seconds} s",
                        "n'a pas écouté en TCP sur {address} en {seconds} s"
                    ),
                    false => say!(
                        lang,
                        "listens on {others}, but its clients need {address}, as in Docker",
                        "écoute sur {others}, mais ses clients ont besoin de {address}, comme dans Docker"
                    ),
                }
            }
            Cause::ChangesUser => say!(
                lang,
                "seems to change its user or the owner of a file, which cannot work here, because only one user exists; let it run as root",
                "semble changer d'utilisateur ou de propriétaire d'un fichier, ce qui est impossible ici, car il n'existe qu'un utilisateur ; laissez-le tourner en root"
            ),
            Cause::NoStatus(ProbeFailure::Silent(limit)) => say!(
                lang,
                "hangs: it accepts connections, but did not finish an answer to GET /status within {limit:?}",
                "est bloqué : il accepte les connexions, mais n'a pas fini de répondre à GET /status en {limit:?}",
                limit
            ),
            Cause::NoStatus(ProbeFailure::Closed) => {
                say!(lang, "closed its port again", "a refermé son port")
            }
            Cause::NoStatus(failure @ (ProbeFailure::Wrong(_) | ProbeFailure::OtherRoutes(_))) => {
                let why = failure.describe(lang);
                say!(
                    lang,
                    "fails at GET /status: {why}",
                    "échoue sur GET /status : {why}"
                )
            }
        };
        say!(lang, "the program {what}", "le programme {what}")
    }
}
