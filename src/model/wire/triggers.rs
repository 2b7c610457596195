//! `/api/triggers`: faults that wait for a request of a client.

use std::fmt;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use crate::base::text::cut;
use crate::base::types::NodeId;

/// The most characters of a key or a path that a description quotes.
const QUOTED_CHARACTERS: usize = 80;

/// The methods of a turn, and of what a node sends unasked: to a subscriber of Redis, or long after the answer to a turn.
pub(crate) const TURN: &str = "TURN";
pub(crate) const MESSAGE: &str = "MESSAGE";

/// After these commands, Redis sends more than one reply.
pub(crate) const SUBSCRIPTIONS: [&str; 6] = [
    "SUBSCRIBE",
    "PSUBSCRIBE",
    "SSUBSCRIBE",
    "UNSUBSCRIBE",
    "PUNSUBSCRIBE",
    "SUNSUBSCRIBE",
];

/// The outcomes of a request that has reached the moment `applied`. The last one claims nothing about its effect.
pub(crate) const TOOK_EFFECT: &str = "took effect";
pub(crate) const CHANGED_NOTHING: &str = "changed nothing";
pub(crate) const WAS_EXECUTED: &str = "was executed";

/// A moment in the life of a request.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ValueEnum,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum Moment {
    /// Before the node executes the request
    Before,
    /// The leader has logged the write, and has sent it to no follower (built-in store)
    Logged,
    /// The request has taken effect, and the client has no answer yet
    #[default]
    Applied,
    /// The node has answered with an error, a redirect or bytes of an unknown meaning, and the client has no answer yet
    Answered,
}

/// What happens to a request, or to the node that received it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ValueEnum)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum RequestFault {
    /// The client never gets an answer
    Drop,
    /// The connection of the client is reset
    Reset,
    /// The node is killed
    Kill,
    /// The node is paused
    Pause,
    /// The node is cut off from the other nodes
    Isolate,
}

/// A fault, and the request that it waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Trigger {
    pub(crate) fault: RequestFault,
    #[serde(default)]
    pub(crate) at: Moment,
    /// An HTTP method, a command of Redis, or `turn`, in any case.
    #[serde(default)]
    pub(crate) method: Option<String>,
    /// Also matches the path of a request that has no key.
    #[serde(default)]
    pub(crate) key: Option<String>,
    /// Counts from 1 among the matching requests that reach the moment.
    #[serde(default = "first")]
    pub(crate) nth: u64,
    /// The node returns after this time.
    #[serde(default)]
    pub(crate) for_ms: Option<u64>,
    /// Lets a sweep count only the requests that are the same as this one.
    #[serde(skip)]
    pub(crate) same_as: Option<ClientRequest>,
}

pub(crate) fn first() -> u64 {
    1
}

/// A trigger of a cluster, and what has become of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct TriggerState {
    /// Such as `trigger-1`.
    pub(crate) name: String,
    /// The trigger in words.
    pub(crate) what: String,
    pub(crate) trigger: Trigger,
    /// The request that fired the trigger; null while it waits.
    pub(crate) fired: Option<ClientRequest>,
    /// Why the fault could not be injected.
    pub(crate) error: Option<String>,
    /// The latest request that has not fired the trigger, and the last moment that it reached.
    #[serde(default)]
    pub(crate) passed: Option<PassedRequest>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct PassedRequest {
    pub(crate) request: ClientRequest,
    pub(crate) at: Moment,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct TriggerList {
    /// From the oldest to the newest.
    pub(crate) triggers: Vec<TriggerState>,
}

/// A request of a client, as a node receives it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ClientRequest {
    pub(crate) node: NodeId,
    /// An HTTP method, a command of Redis in capitals, `TURN`, or `MESSAGE` for what the node sends unasked.
    pub(crate) method: String,
    /// The path of an HTTP request, unless it only names the key.
    pub(crate) path: Option<String>,
    pub(crate) key: Option<String>,
    /// Names a script of Redis by its first key, or else by its code. `key` has its text or its hash.
    #[serde(default)]
    pub(crate) script: Option<String>,
    #[serde(default)]
    pub(crate) protocol: Protocol,
    /// Null if the proxy reads the request.
    #[serde(default)]
    pub(crate) turn: Option<Turn>,
    /// What the answer shows, such as "took effect"; null without an answer.
    #[serde(default)]
    pub(crate) outcome: Option<String>,
}

/// The proxy reads HTTP/1 and Redis's protocol, and takes turns in the others.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum Protocol {
    #[default]
    Http1,
    Redis,
    Http2,
    Tls,
    Tcp,
}

/// The first bytes of a client on a connection, or what it sends after the node has spoken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct Turn {
    /// Counts from 1 among the connections that have turns.
    pub(crate) connection: u64,
    /// Counts from 1 on that connection.
    pub(crate) number: u64,
}

impl RequestFault {
    pub(crate) fn affects_node(self) -> bool {
        !matches!(self, RequestFault::Drop | RequestFault::Reset)
    }
}

impl Trigger {
    pub(crate) fn matches(&self, request: &ClientRequest) -> bool {
        if let Some(same) = &self.same_as {
            return same.is_same(request);
        }
        let has_method = |method: &String| method.eq_ignore_ascii_case(&request.method);
        match &self.key {
            Some(key) => {
                let names = [request.key.as_ref(), request.script.as_ref()];
                // A path is known without its query.
                let is_path =
                    request.key.is_none() && request.path.as_deref() == key.split('?').next();
                self.method.as_ref().is_none_or(has_method)
                    && (is_path || names.contains(&Some(key)))
            }
            // Clients ask for the status, or greet, before they get to their keys.
            None => {
                let counts = request.key.is_some() || request.is_turn();
                self.method.as_ref().map_or(counts, has_method)
            }
        }
    }

    pub(crate) fn has_method_among(&self, methods: &[&str]) -> bool {
        let method = self.method.as_deref().unwrap_or_default();
        methods.iter().any(|one| one.eq_ignore_ascii_case(method))
    }

    pub(crate) fn can_fire_at_turn(&self) -> bool {
        (self.method.is_none() || self.has_method_among(&[TURN]))
            && self.key.is_none()
            && matches!(self.at, Moment::Before | Moment::Answered)
    }

    /// Checks what is wrong for every store.
    pub(crate) fn check(&self) -> Result<(), &'static str> {
        let is_no_word = |method: &String| method.is_empty() || method.contains(' ');
        if self.nth == 0 {
            Err("nth counts from 1")
        } else if self.for_ms.is_some() && !self.fault.affects_node() {
            Err("only kill, pause and isolate have a duration")
        } else if self.method.as_ref().is_some_and(is_no_word) {
            Err("a method is one word, such as PUT or SET; give what follows it as the key")
        } else if self.at == Moment::Logged && self.has_method_among(&["GET", "HEAD"]) {
            Err("a read is never logged: use the moment before or applied")
        } else if self.has_method_among(&[TURN]) && !self.can_fire_at_turn() {
            Err("a turn has no key, and only the moments before and answered")
        } else if self.at == Moment::Applied && self.has_method_among(&SUBSCRIPTIONS) {
            Err("a subscription has only the moments before and answered")
        } else if self.at != Moment::Answered && self.has_method_among(&[MESSAGE]) {
            Err("a message of a node has only the moment answered")
        } else {
            Ok(())
        }
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let method = self.method.as_ref().map_or("request".to_owned(), |method| {
            cut(&method.to_uppercase(), QUOTED_CHARACTERS)
        });
        let key = self.key.as_ref().map_or(String::new(), |key| {
            format!(" for {}", cut(key, QUOTED_CHARACTERS))
        });
        let request = match self.nth {
            1 => format!("the next {method}{key}"),
            nth => format!("{method} number {nth}{key}"),
        };
        let fault = match self.fault {
            RequestFault::Drop => "its client gets no answer",
            RequestFault::Reset => "its connection is reset",
            RequestFault::Kill => "its node is killed",
            RequestFault::Pause => "its node is paused",
            RequestFault::Isolate => "its node is isolated",
        };
        match self.at {
            Moment::Before => write!(f, "before {request} is executed, {fault}"),
            Moment::Logged => write!(f, "once the leader has logged {request}, {fault}"),
            Moment::Applied => write!(f, "once {request} has taken effect, {fault}"),
            Moment::Answered => write!(
                f,
                "once {request} has an answer that shows no success, {fault}"
            ),
        }
    }
}

impl ClientRequest {
    pub(crate) fn new(node: &NodeId, protocol: Protocol, method: &str) -> ClientRequest {
        ClientRequest {
            node: node.clone(),
            method: method.to_owned(),
            path: None,
            key: None,
            script: None,
            protocol,
            turn: None,
            outcome: None,
        }
    }

    pub(crate) fn is_read(&self) -> bool {
        matches!(&*self.method, "GET" | "HEAD" | "OPTIONS")
    }

    pub(crate) fn is_turn(&self) -> bool {
        self.turn.is_some() && self.method == TURN
    }

    /// Whether both ask for the same, at whichever node.
    pub(crate) fn is_same(&self, other: &ClientRequest) -> bool {
        (&self.method, &self.path, &self.key, self.turn)
            == (&other.method, &other.path, &other.key, other.turn)
    }

    /// Tells, without a subject, what `fault` did to this request: "took effect and its answer was lost".
    pub(crate) fn fate(&self, at: Moment, fault: RequestFault) -> String {
        let node = &self.node;
        let event = match fault {
            RequestFault::Drop if at == Moment::Before || self.method == MESSAGE => {
                return "was lost on its way".to_owned();
            }
            RequestFault::Drop => "its answer was lost".to_owned(),
            RequestFault::Reset => "its connection was reset".to_owned(),
            RequestFault::Kill => format!("{node} was killed"),
            RequestFault::Pause => format!("{node} was paused"),
            RequestFault::Isolate => format!("{node} was cut off from the other nodes"),
        };
        match (at, &self.outcome) {
            (Moment::Before, _) if self.turn.is_some() => format!("was on its way when {event}"),
            (Moment::Before, _) => format!("was not yet executed when {event}"),
            (Moment::Logged, _) => format!("was logged but not committed when {event}"),
            (_, Some(outcome)) => format!("{outcome} and {event}"),
            (_, None) => format!("{WAS_EXECUTED} and {event}"),
        }
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Protocol::Http1 => "HTTP/1",
            Protocol::Redis => "Redis",
            Protocol::Http2 => "HTTP/2",
            Protocol::Tls => "TLS",
            Protocol::Tcp => "TCP",
        })
    }
}

impl fmt::Display for ClientRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(Turn { connection, number }) = self.turn {
            let (protocol, after) = (
                self.protocol,
                if self.is_turn() {
                    ""
                } else {
                    "a message after "
                },
            );
            return write!(
                f,
                "{after}turn {number} of connection {connection} ({protocol})"
            );
        }
        f.write_str(&cut(&self.method, QUOTED_CHARACTERS))?;
        let mut words = self
            .path
            .iter()
            .chain(self.script.as_ref().or(self.key.as_ref()));
        words.try_for_each(|word| write!(f, " {}", cut(word, QUOTED_CHARACTERS)))
    }
}

impl fmt::Display for TriggerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, Trigger { at, fault, .. }) = (&self.name, &self.trigger);
        match (&self.fired, &self.error) {
            (None, _) => {
                write!(f, "{name} waits: {}", self.what)?;
                let Some(PassedRequest { request, at }) = &self.passed else {
                    return Ok(());
                };
                let at = format!("{at:?}").to_lowercase();
                write!(f, "; the latest request, {request}, passed the moment {at}")?;
                if request.is_turn() && !self.trigger.can_fire_at_turn() {
                    f.write_str(" (a turn matches only --at before or answered, without --method and --key)")?;
                } else if self.trigger.method.is_none()
                    && !self.trigger.matches(request)
                    && request.key.is_none()
                {
                    f.write_str(" (it has no key, so give its method, or its path as --key)")?;
                }
                Ok(())
            }
            (Some(request), None) => {
                write!(f, "{name} fired: {request} {}", request.fate(*at, *fault))
            }
            (Some(request), Some(error)) => write!(f, "{name} failed at {request}: {error}"),
        }
    }
}
