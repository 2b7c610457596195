//! `/api/triggers`: faults that wait for a request of a client, or for an event between nodes.

use std::fmt;

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use crate::base::text::cut;
use crate::base::types::{NodeId, Term};
use crate::model::faults::selector::deserialize_selectors;
use crate::model::faults::target::{Target, join, targets};
use crate::model::faults::{
    Direction, DiskDamage, Fault, Hold, LinkFault, MessageClass, MessageSelector, Topic,
};
use crate::model::wire::effect::{Access, Effect, Shown};

/// The most characters of a key or a path that a description quotes.
const QUOTED_CHARACTERS: usize = 80;

pub(crate) const NO_DURATION: &str = "only kill, pause, isolate and hold have a duration, and so do delay, outage, and a drop at PostgreSQL or your own server";

/// The methods of a turn, and of what a node sends unasked: to a subscriber or a listener, or long after the answer to a turn.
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

/// A moment in the life of a request, or an event between nodes.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ValueEnum,
)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum Moment {
    /// Before the node executes the request
    Before,
    /// The leader has logged the write but has not sent it to any follower (built-in store)
    Logged,
    /// The request has taken effect, but the client has not received the response
    #[default]
    Applied,
    /// The node has responded with an error, a redirect or unrecognized data, but the client has not received it
    Answered,
    /// The node has acknowledged a write to the client
    Acknowledged,
    /// The node has received a message from another node and has responded
    Delivered,
    /// The node has entered a new term
    Term,
}

impl Moment {
    /// The moments at which a request still waits for its answer.
    pub(crate) const OF_REQUESTS: [Moment; 4] = [
        Moment::Before,
        Moment::Logged,
        Moment::Applied,
        Moment::Answered,
    ];

    pub(crate) fn is_between_nodes(self) -> bool {
        matches!(self, Moment::Delivered | Moment::Term)
    }
}

/// What happens to a request, or to the node that received it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ValueEnum)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum RequestFault {
    /// The client never receives a response
    Drop,
    /// The client connection is reset
    Reset,
    /// The node is killed
    #[value(alias = "crash")]
    Kill,
    /// The node is paused
    Pause,
    /// The node is isolated from the other nodes
    Isolate,
    /// Messages from the node to other nodes are held
    Hold,
    /// The request or its response is delayed (your own server)
    Delay,
    /// Open connections are reset and new ones are refused (your own server)
    Outage,
    /// No fault; the trigger only reports the event
    None,
}

/// A fault, and the request or the event that it waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Trigger {
    /// What happens when the trigger fires.
    pub(crate) fault: RequestFault,
    /// The moment at which the trigger fires; by default `applied`.
    #[serde(default)]
    pub(crate) at: Moment,
    /// An HTTP method, a command of Redis or of SQL, or `turn`, in any case.
    #[serde(default)]
    pub(crate) method: Option<String>,
    /// Only requests for this key count. It also matches the path of a request that has no key.
    #[serde(default)]
    pub(crate) key: Option<String>,
    /// Which of the matching requests that reach the moment fires the trigger; by default 1, the first.
    #[serde(default = "first")]
    pub(crate) nth: u64,
    /// After this many milliseconds the node returns, a delay ends, or the connection of a drop is reset.
    #[serde(default)]
    pub(crate) for_ms: Option<u64>,
    /// The nodes at which the request or the event counts; empty: all. Roles are resolved when the trigger is armed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) node: Vec<Target>,
    /// At `delivered`: the senders; empty: all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) from: Vec<Target>,
    /// At `delivered`: kinds of messages, or paths; empty: all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "deserialize_selectors")]
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    pub(crate) only: Vec<MessageSelector>,
    /// Whether `node` was given as `all`, and so follows the members.
    #[serde(skip)]
    pub(crate) is_at_all: bool,
    /// The same for `from`.
    #[serde(skip)]
    pub(crate) is_from_all: bool,
    /// At `term`: the highest term of the nodes when the trigger was armed.
    #[serde(skip)]
    pub(crate) old_term: Term,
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
    /// The name of the trigger, such as `trigger-1`.
    pub(crate) name: String,
    /// The trigger in words.
    pub(crate) what: String,
    /// The fault, and what it waits for.
    pub(crate) trigger: Trigger,
    /// The request or the event that fired the trigger; null while it waits.
    pub(crate) fired: Option<ClientRequest>,
    /// The names of the faults that it has injected; null until they are in place.
    #[serde(default)]
    pub(crate) injected: Option<Vec<String>>,
    /// Why the fault could not be injected.
    pub(crate) error: Option<String>,
    /// The latest request that has not fired the trigger, and the last moment that it reached.
    #[serde(default)]
    pub(crate) passed: Option<PassedRequest>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct PassedRequest {
    /// The request that has not fired the trigger.
    pub(crate) request: ClientRequest,
    /// The last moment that the request reached.
    pub(crate) at: Moment,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct TriggerList {
    /// The latest 100 triggers, from the oldest to the newest.
    pub(crate) triggers: Vec<TriggerState>,
}

/// A request as a node receives it, or the beginning of a term.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ClientRequest {
    /// The node that received the request, or that entered the term.
    pub(crate) node: NodeId,
    /// An HTTP method, a command of Redis or of SQL in capitals, `TURN`, or `MESSAGE` for what the node sends unasked.
    pub(crate) method: String,
    /// The path of an HTTP request, unless it only names the key.
    pub(crate) path: Option<String>,
    /// The key that the request names; null if it names none.
    pub(crate) key: Option<String>,
    /// Names a script of Redis by its first key, or else by its code. `key` has its text or its hash.
    #[serde(default)]
    pub(crate) script: Option<String>,
    /// The name of the operation in the body or a header of an HTTP request, as in JSON-RPC or GraphQL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) operation: Option<String>,
    /// The protocol of the connection.
    #[serde(default)]
    pub(crate) protocol: Protocol,
    /// Null if the proxy reads the request.
    #[serde(default)]
    pub(crate) turn: Option<Turn>,
    /// What the answer shows, such as "took effect"; null without an answer.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "Option<String>"))]
    pub(crate) outcome: Option<Shown>,
    /// The node that sent the request, unless a client did. For a built-in node, `method` is the kind of its message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) from: Option<NodeId>,
    /// The term that the node has entered, if this is no request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) term: Option<Term>,
    /// The statement of a request to PostgreSQL. `key` is its table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sql: Option<Box<Sql>>,
    #[serde(skip)]
    pub(crate) likeness: Likeness,
    #[serde(skip)]
    pub(crate) access: Access,
    /// The operation (`PUT`, `DELETE` or `GET`) and the key, as a user's routes give them.
    #[serde(skip)]
    pub(crate) routed: Option<(&'static str, String)>,
}

/// A statement without its values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct Sql {
    /// Such as `INSERT INTO payment`.
    pub(crate) name: String,
    /// The beginning of the text, with `?` for values.
    pub(crate) text: String,
    /// For a commit: the name of the last write of its transaction, or else of the last statement.
    pub(crate) after: Option<String>,
    /// Whether it is a write, or the commit of one.
    pub(crate) is_write: bool,
    #[serde(skip)]
    pub(crate) changes_schema: bool,
    #[serde(skip)]
    pub(crate) creates_or_drops_database: bool,
    /// Whether it commits in several steps, as `CREATE INDEX CONCURRENTLY` does.
    #[serde(skip)]
    pub(crate) has_steps: bool,
}

/// Hashes by which a sweep compares requests. They never leave the process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Likeness {
    /// Of a statement without its values.
    pub(crate) shape: u64,
    /// Of what the request carries, as far as the proxy has it.
    pub(crate) values: u64,
    pub(crate) idempotency_key: Option<u64>,
}

impl Likeness {
    pub(crate) fn hash(bytes: impl std::hash::Hash) -> u64 {
        std::hash::BuildHasher::hash_one(
            &std::hash::BuildHasherDefault::<std::hash::DefaultHasher>::new(),
            bytes,
        )
    }
}

/// The proxy reads HTTP/1 and the protocols of Redis and PostgreSQL, and takes turns in the others.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum Protocol {
    #[default]
    Http1,
    Redis,
    Postgres,
    Http2,
    Tls,
    Tcp,
}

impl Protocol {
    /// Its clients have no timeout for an answer, and run as whole test suites.
    pub(crate) fn is_sql(self) -> bool {
        match self {
            Self::Postgres => true,
            Self::Http1 | Self::Redis | Self::Http2 | Self::Tls | Self::Tcp => false,
        }
    }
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
    /// The faults that a client can notice.
    pub(crate) const OF_REQUESTS: [RequestFault; 7] = [
        RequestFault::Drop,
        RequestFault::Reset,
        RequestFault::Kill,
        RequestFault::Pause,
        RequestFault::Isolate,
        RequestFault::Delay,
        RequestFault::Outage,
    ];

    /// Returns the fault of `node`, if this is one.
    pub(crate) fn on(self, node: &NodeId) -> Option<Fault> {
        let nodes = vec![Target::from(node.clone())];
        Some(match self {
            RequestFault::Drop | RequestFault::Reset | RequestFault::Delay | RequestFault::None => {
                return None;
            }
            RequestFault::Outage => Fault::Client {
                nodes,
                fault: LinkFault::OUTAGE,
            },
            RequestFault::Hold => Fault::links(
                nodes,
                vec![Target::All],
                LinkFault::of_hold(Hold::All),
                true,
            ),
            RequestFault::Kill => Fault::Kill {
                nodes,
                disk: DiskDamage::None,
            },
            RequestFault::Pause => Fault::Pause { nodes },
            RequestFault::Isolate => Fault::Isolate {
                nodes,
                direction: Direction::Both,
            },
        })
    }

    fn effect_on(self, node: &str) -> Option<String> {
        Some(match self {
            RequestFault::Kill => format!("{node} is killed"),
            RequestFault::Pause => format!("{node} is paused"),
            RequestFault::Isolate => format!("{node} is isolated"),
            RequestFault::Hold => format!("the messages of {node} are held"),
            RequestFault::Outage => format!("{node} refuses connections"),
            RequestFault::Drop | RequestFault::Reset | RequestFault::Delay | RequestFault::None => {
                return None;
            }
        })
    }

    /// After a drop, the client hears nothing more on its connection.
    fn ends_connection(self) -> bool {
        // After a lost answer, a client that does not wait can still commit.
        matches!(
            self,
            RequestFault::Reset | RequestFault::Kill | RequestFault::Outage
        )
    }

    pub(crate) fn affects_node(self) -> bool {
        !matches!(
            self,
            RequestFault::Drop | RequestFault::Reset | RequestFault::Delay | RequestFault::None
        )
    }
}

fn selects(nodes: &[Target], node: &NodeId) -> bool {
    nodes.is_empty() || nodes.iter().any(|target| target.node() == Some(node))
}

impl Trigger {
    /// Returns a trigger that fires at the first request or event of this moment.
    pub(crate) fn new(fault: RequestFault, at: Moment) -> Trigger {
        Trigger {
            fault,
            at,
            method: None,
            key: None,
            nth: 1,
            for_ms: None,
            node: Vec::new(),
            from: Vec::new(),
            only: Vec::new(),
            is_at_all: false,
            is_from_all: false,
            old_term: 0,
            same_as: None,
        }
    }

    pub(crate) fn adapt_to(&mut self, members: &[NodeId]) {
        if self.is_at_all {
            self.node = targets(members);
        }
        if self.is_from_all {
            self.from = targets(members);
        }
    }

    /// Returns whether the trigger selects `node` by its name or by a role, and not as one of all.
    pub(crate) fn names(&self, node: &NodeId) -> bool {
        let target = Target::Node(node.clone());

        let is_receiver = !self.is_at_all && self.node.contains(&target);
        let is_sender = !self.is_from_all && self.from.contains(&target);
        is_receiver || is_sender
    }

    pub(crate) fn selects_node(&self, node: &NodeId) -> bool {
        selects(&self.node, node)
    }

    pub(crate) fn matches(&self, request: &ClientRequest) -> bool {
        if !self.selects_node(&request.node) {
            return false;
        }
        if let Some(term) = request.term {
            return term > self.old_term;
        }
        if let Some(from) = &request.from {
            return selects(&self.from, from)
                && MessageSelector::covers(&self.only, request.topic());
        }
        if let Some(same) = &self.same_as {
            return same.is_same(request);
        }
        let (routed_method, routed_key) = request.routed.as_ref().map(|it| (it.0, &it.1)).unzip();
        let has_method = |method: &String| {
            let mut methods = routed_method.into_iter().chain([&*request.method]);
            methods.any(|it| method.eq_ignore_ascii_case(it))
        };
        match &self.key {
            Some(key) => {
                let names = [request.key.as_ref(), request.script.as_ref(), routed_key];
                let mut operations = request.operation.iter().flat_map(|it| it.split('+'));
                // A path is known without its query.
                let is_path =
                    request.key.is_none() && request.path.as_deref() == key.split('?').next();
                self.method.as_ref().is_none_or(has_method)
                    && (is_path || names.contains(&Some(key)) || operations.any(|it| it == key))
            }
            // Clients ask for the status, or greet, before they get to their keys.
            None => {
                let counts = request.key.as_ref().or(routed_key).is_some()
                    || request.is_turn()
                    || self.at == Moment::Acknowledged
                    || request.is_statement();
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
        } else if self.for_ms.is_some()
            && matches!(self.fault, RequestFault::Reset | RequestFault::None)
        {
            Err(NO_DURATION)
        } else if self.for_ms.is_none() && self.fault == RequestFault::Delay {
            Err("a delay needs a duration: add --for 2s")
        } else if matches!(
            self.fault,
            RequestFault::Drop | RequestFault::Reset | RequestFault::Delay
        ) && !Moment::OF_REQUESTS.contains(&self.at)
        {
            Err(
                "no request waits for an answer at this moment: use kill, pause, isolate, hold or none",
            )
        } else if self.at.is_between_nodes() && (self.method.is_some() || self.key.is_some()) {
            Err(
                "only the requests of clients have a method and a key; select messages of nodes with from and only",
            )
        } else if self.at != Moment::Delivered && !(self.from.is_empty() && self.only.is_empty()) {
            Err("from and only select messages of nodes: use them at the moment delivered")
        } else if self.at == Moment::Term && self.nth > 1 {
            Err("a trigger waits only for the next term: leave nth out")
        } else if self.at == Moment::Acknowledged && self.has_method_among(&["GET", "HEAD"]) {
            Err("only a write is acknowledged: use the moment applied")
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
        let noun = match self.at {
            Moment::Acknowledged => "write",
            Moment::Delivered => "message",
            _ => "request",
        };
        let method = self.method.as_ref().map_or(noun.to_owned(), |method| {
            cut(&method.to_uppercase(), QUOTED_CHARACTERS)
        });
        let key = self.key.as_ref().map_or(String::new(), |key| {
            format!(" for {}", cut(key, QUOTED_CHARACTERS))
        });
        let mut request = match self.nth {
            1 => format!("the next {method}{key}"),
            nth => format!("{method} number {nth}{key}"),
        };
        let only: Vec<String> = self.only.iter().cloned().map(String::from).collect();
        let (from, node) = (join(&self.from, " or "), join(&self.node, " or "));
        for (word, names) in [("for", &only.join(" or ")), ("from", &from), ("to", &node)] {
            if !names.is_empty() {
                request += &format!(" {word} {names}");
            }
        }
        if self.at.is_between_nodes() {
            let event = match (self.at, node.as_str()) {
                (Moment::Term, "") => "a node enters a new term".to_owned(),
                (Moment::Term, node) => format!("{node} enters a new term"),
                _ => format!("{request} is delivered"),
            };
            let whom = if self.at == Moment::Term {
                "that node"
            } else {
                "its receiver"
            };
            return match self.fault.effect_on(whom) {
                Some(effect) => write!(f, "once {event}, {effect}"),
                None => write!(f, "until {event}"),
            };
        }
        let fault = match self.fault {
            RequestFault::Drop => "its client gets no answer",
            RequestFault::Reset => "its connection is reset",
            RequestFault::Kill => "its node is killed",
            RequestFault::Pause => "its node is paused",
            RequestFault::Isolate => "its node is isolated",
            RequestFault::Hold => "the messages of its node are held",
            RequestFault::Delay => "it is delayed",
            RequestFault::Outage => "its node refuses connections",
            RequestFault::None => "nothing happens",
        };
        match self.at {
            Moment::Before => write!(f, "before {request} is executed, {fault}"),
            Moment::Logged => write!(f, "once the leader has logged {request}, {fault}"),
            Moment::Applied => write!(f, "once {request} has taken effect, {fault}"),
            Moment::Answered => write!(
                f,
                "once {request} has an answer that shows no success, {fault}"
            ),
            _ => write!(f, "once {request} is acknowledged, {fault}"),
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
            operation: None,
            protocol,
            turn: None,
            outcome: None,
            from: None,
            term: None,
            sql: None,
            routed: None,
            likeness: Likeness::default(),
            access: match method {
                "GET" | "HEAD" | "OPTIONS" | MESSAGE => Access::Reads,
                "PUT" | "DELETE" => Access::Overwrites,
                _ => Access::Any,
            },
        }
    }

    pub(crate) fn of_term(node: &NodeId, term: Term) -> ClientRequest {
        ClientRequest {
            term: Some(term),
            ..ClientRequest::new(node, Protocol::Http1, "TERM")
        }
    }

    /// `method` is that of HTTP if there is a `path`, and otherwise the name of a [`MessageClass`].
    pub(crate) fn of_peer(
        [from, to]: [&NodeId; 2],
        method: &str,
        path: Option<&str>,
    ) -> ClientRequest {
        ClientRequest {
            from: Some(from.clone()),
            path: path.map(str::to_owned),
            ..ClientRequest::new(to, Protocol::Http1, method)
        }
    }

    fn topic(&self) -> Topic<'_> {
        match &self.path {
            Some(path) => Topic::of_path(path),
            None => Topic::of_class(
                MessageClass::ALL
                    .into_iter()
                    .find(|class| class.as_str() == self.method),
            ),
        }
    }

    pub(crate) fn is_read(&self) -> bool {
        self.access == Access::Reads
    }

    /// Whether it is SQL, and not the start of a session.
    pub(crate) fn is_statement(&self) -> bool {
        self.sql.is_some() && self.method != "CONNECT"
    }

    /// Returns what its answer shows about a change that lasts.
    pub(crate) fn effect(&self) -> Effect {
        match self.outcome {
            Some(Shown::TookEffect | Shown::Autocommitted) => Effect::Certain,
            Some(Shown::MayHaveTakenEffect) => Effect::Possible,
            _ => Effect::None,
        }
    }

    pub(crate) fn is_turn(&self) -> bool {
        self.turn.is_some() && self.method == TURN
    }

    /// Whether both ask for the same, at whichever node.
    pub(crate) fn is_same(&self, other: &ClientRequest) -> bool {
        if self.sql.is_some() {
            return other.sql.is_some() && self.likeness.shape == other.likeness.shape;
        }
        (&self.method, &self.path, &self.key, self.turn)
            == (&other.method, &other.path, &other.key, other.turn)
            && self.operation == other.operation
    }

    /// Tells, without a subject, what `fault` did to this request: "took effect and its answer was lost".
    pub(crate) fn fate(&self, at: Moment, fault: RequestFault) -> String {
        let node = &self.node;
        let event = match fault {
            RequestFault::Drop if at == Moment::Before || self.method == MESSAGE => {
                return "was lost on its way".to_owned();
            }
            RequestFault::Delay if at == Moment::Before || self.method == MESSAGE => {
                return "was delayed on its way".to_owned();
            }
            RequestFault::Delay => "its answer was delayed".to_owned(),
            RequestFault::Outage => format!("{node} began to refuse connections"),
            RequestFault::Drop => "its answer was lost".to_owned(),
            RequestFault::Reset => "its connection was reset".to_owned(),
            RequestFault::Kill => format!("{node} was killed"),
            RequestFault::Pause => format!("{node} was paused"),
            RequestFault::Isolate => format!("{node} was cut off from the other nodes"),
            RequestFault::Hold => format!("the messages of {node} were held"),
            RequestFault::None => "the trigger fired".to_owned(),
        };
        let shown = String::from(self.outcome.clone().unwrap_or(Shown::Executed));
        match (at, &self.outcome) {
            (Moment::Acknowledged, _) => format!("was acknowledged and {event}"),
            (Moment::Delivered, _) => format!("reached {node} and {event}"),
            (Moment::Term, _) => format!("began at {node} and {event}"),
            (Moment::Before, _) if self.turn.is_some() => format!("was on its way when {event}"),
            (Moment::Before, _) => format!("was not yet executed when {event}"),
            (Moment::Logged, _) => format!("was logged but not committed when {event}"),
            (_, Some(Shown::InTransaction)) if fault.ends_connection() => {
                format!("{shown} and {event}, so it is rolled back")
            }
            _ => format!("{shown} and {event}"),
        }
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Protocol::Http1 => "HTTP/1",
            Protocol::Redis => "Redis",
            Protocol::Postgres => "PostgreSQL",
            Protocol::Http2 => "HTTP/2",
            Protocol::Tls => "TLS",
            Protocol::Tcp => "TCP",
        })
    }
}

/// These stand for the term of a node that reports none, by its role.
pub(crate) const OF_CANDIDATE: Term = u32::MAX as Term;
pub(crate) const OF_LEADER: Term = OF_CANDIDATE - 1;

impl fmt::Display for ClientRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.term {
            Some(OF_CANDIDATE | OF_LEADER) => return write!(f, "an election"),
            Some(term) => return write!(f, "term {term}"),
            None => {}
        }
        if let Some(from) = &self.from {
            let name = cut(
                self.path.as_ref().unwrap_or(&self.method),
                QUOTED_CHARACTERS,
            );
            return write!(f, "a message ({name}) from {from}");
        }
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
        if let Some(sql) = &self.sql {
            f.write_str(&sql.name)?;
            sql.after
                .iter()
                .try_for_each(|after| write!(f, " after {after}"))?;
            return f.write_str(if self.key.is_some() { " …" } else { "" });
        }
        f.write_str(&cut(&self.method, QUOTED_CHARACTERS))?;
        let end = self.path.as_ref().and_then(|it| it.rsplit('/').next());
        let key = self.key.as_ref().filter(|key| end != Some(key));
        let mut words = self.path.iter().chain(self.script.as_ref().or(key));
        words.try_for_each(|word| write!(f, " {}", cut(word, QUOTED_CHARACTERS)))?;
        let mut operation = self.operation.iter();
        operation.try_for_each(|name| write!(f, " ({name})"))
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
