//! Generates the two OpenAPI documents from the types of the answers. It is a test, so that the program needs no
//! generator. `UPDATE_OPENAPI=1 cargo test --lib openapi` rewrites the files.

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Map, Value as Json, json};

use crate::base::value::Value;
use crate::front::control::Stopping;
use crate::front::control::messages::{ListRestarted, Messages};
use crate::hosts::tasks::http::listing::Listed;
use crate::hosts::tasks::http::response::{Error, KeyError, LimitError, VersionError};
use crate::model::wire::control::{
    ClusterInfo, ClusterStatus, ErrorBody, EventRecord, LeadershipTransferred, NodeAddress,
    NodeChanged, NodeRemoved, Session, Ticket,
};
use crate::model::wire::data::{
    FailedResponse, NodeStatus, ReadResponse, Redirection, WriteResponse,
};
use crate::model::wire::dump::{Entry, EntryPage};
use crate::model::wire::faults::{
    FaultList, FaultRequest, HealRequest, Healed, HoldList, HoldState, InjectedFaults,
};
use crate::model::wire::lost::{LostWrites, UncheckedWrites};
use crate::model::wire::store::{HttpMessage, OutputLine, StoreInfo};
use crate::model::wire::triggers::{Trigger, TriggerList, TriggerState};

/// `POST /api/faults`: a fault to inject.
#[derive(schemars::JsonSchema)]
#[serde(rename_all = "camelCase")]
#[expect(dead_code, reason = "it only describes what `parse_with_extras` reads")]
struct FaultWithExtras {
    #[serde(flatten)]
    request: FaultRequest,
    /// With the kind `links`: the delay rises evenly from zero during this time.
    grow_ms: Option<std::num::NonZeroU32>,
    /// With the kind `links`: these messages wait until the fault is healed.
    hold: Option<crate::model::faults::Hold>,
    /// With the kind `links`, between your own programs: only requests of the leader to other nodes are duplicated.
    spare_leader: Option<bool>,
    /// With the kind `client`, on a user's server: its port resets the connections, and refuses new ones.
    outage: Option<bool>,
}

struct Document {
    /// For answers. Requests have other required fields, so their schemas stand inline.
    schemas: SchemaGenerator,
    paths: Map<String, Json>,
}

struct Operation<'a> {
    schemas: &'a mut SchemaGenerator,
    json: &'a mut Json,
}

impl Document {
    fn new() -> Document {
        let settings = SchemaSettings::draft2020_12().for_serialize();
        let settings =
            settings.with(|settings| settings.definitions_path = "/components/schemas".into());
        Document {
            schemas: settings.into_generator(),
            paths: Map::new(),
        }
    }

    /// `route` is a method and a path.
    fn add(&mut self, id: &str, route: &str, summary: &str) -> Operation<'_> {
        let (method, path) = route.split_once(' ').expect("a method and a path");
        let names = path.split(['{', '}']).skip(1).step_by(2);
        let parameters: Vec<Json> = names
            .map(|name| json!({"name": name, "in": "path", "required": true, "schema": {"type": "string"}}))
            .collect();
        let json = &mut self.paths.entry(path).or_insert(json!({}))[method.to_lowercase()];
        *json = json!({"operationId": id, "summary": summary, "parameters": parameters, "responses": {}});
        Operation {
            schemas: &mut self.schemas,
            json,
        }
    }

    /// Like `add`, for the control API: each error has the same form, and a change needs the token.
    fn control(&mut self, id: &str, route: &str, summary: &str) -> Operation<'_> {
        let operation = self
            .add(id, route, summary)
            .answer::<ErrorBody>("default", "An error");
        if route.starts_with("GET ") || id == "redeemTicket" {
            operation
        } else {
            operation.with_token()
        }
    }

    /// Adds the routes for one key, which nodes and the gateway share.
    fn key_routes(&mut self, prefix: &str, finish: fn(Operation) -> Operation) {
        let route = |method| format!("{method} {prefix}/key/{{key}}");
        let levels = json!({"type": "string", "enum": ["local", "leader", "linearizable", "eventual", "strong", "read_your_writes"]});
        let get = self.add("get", &route("GET"), "Read a key").parameter(
            "query",
            "consistency",
            levels,
            "How fresh the value must be",
        );
        finish(
            get.answer::<ReadResponse>("200", "The value")
                .answer::<KeyError>("404", "No such key")
                .with_version()
                .refusals(),
        );
        let put = self
            .add("put", &route("PUT"), "Write a key")
            .body::<Value>();
        finish(
            put.write()
                .answer::<LimitError>("413", "The value is too large")
                .with_version()
                .refusals(),
        );
        finish(
            self.add("delete", &route("DELETE"), "Delete a key")
                .write()
                .answer::<KeyError>("404", "No such key")
                .refusals(),
        );
    }

    fn finish(mut self, title: &str, mut components: Json) -> String {
        components["schemas"] = self.schemas.take_definitions(true).into();
        let info = json!({"title": title, "version": env!("CARGO_PKG_VERSION")});
        let mut document = json!({"openapi": "3.1.0", "info": info, "paths": self.paths, "components": components});
        shorten_descriptions(&mut document);
        // One line for each operation and each schema keeps the file short and its diffs readable.
        format!("{}\n", lines(&document, 3))
    }
}

/// Keeps the first paragraph of each doc comment, unless it links to Rust items. The rest is about the code.
fn shorten_descriptions(json: &mut Json) {
    match json {
        Json::Array(items) => items.iter_mut().for_each(shorten_descriptions),
        Json::Object(fields) => {
            if let Some(Json::String(text)) = fields.get_mut("description") {
                *text = text
                    .split("\n\n")
                    .next()
                    .unwrap_or_default()
                    .replace('\n', " ");
                if text.contains("[`") {
                    fields.remove("description");
                }
            }
            fields.values_mut().for_each(shorten_descriptions);
        }
        _ => {}
    }
}

fn lines(json: &Json, depth: usize) -> String {
    match json.as_object().filter(|_| depth > 0) {
        Some(fields) => {
            let fields: Vec<String> = fields
                .iter()
                .map(|(name, value)| format!("{}: {}", json!(name), lines(value, depth - 1)))
                .collect();
            format!("{{\n  {}\n}}", fields.join(",\n").replace('\n', "\n  "))
        }
        None => json.to_string(),
    }
}

impl Operation<'_> {
    fn answer<T: JsonSchema>(self, status: &str, meaning: &str) -> Self {
        let schema = self.schemas.subschema_for::<T>();
        self.content(status, meaning, "application/json", schema.into())
    }

    fn ok<T: JsonSchema>(self) -> Self {
        self.answer::<T>("200", "Done")
    }

    fn text(self, media_type: &str, meaning: &str) -> Self {
        self.content("200", meaning, media_type, json!({"type": "string"}))
    }

    fn content(self, status: &str, meaning: &str, media_type: &str, schema: Json) -> Self {
        self.json["responses"][status] =
            json!({"description": meaning, "content": {media_type: {"schema": schema}}});
        self
    }

    fn body<T: JsonSchema>(self) -> Self {
        let settings =
            SchemaSettings::draft2020_12().with(|settings| settings.inline_subschemas = true);
        let schema = settings.into_generator().subschema_for::<T>();
        self.json["requestBody"] =
            json!({"required": true, "content": {"application/json": {"schema": schema}}});
        self
    }

    fn parameter(self, place: &str, name: &str, schema: Json, meaning: &str) -> Self {
        let parameters = self.json["parameters"].as_array_mut().expect("a list");
        parameters
            .push(json!({"name": name, "in": place, "schema": schema, "description": meaning}));
        self
    }

    fn query(self, name: &str, meaning: &str) -> Self {
        self.parameter("query", name, json!({"type": "string"}), meaning)
    }

    fn number(self, name: &str, meaning: &str) -> Self {
        self.parameter(
            "query",
            name,
            json!({"type": "integer", "minimum": 0}),
            meaning,
        )
    }

    fn with_token(self) -> Self {
        self.json["security"] = json!([{"token": []}]);
        self
    }

    fn with_version(self) -> Self {
        self.json["responses"]["200"]["headers"] = json!({"ETag": {"description": "The version of the key", "schema": {"type": "string"}}});
        self
    }

    fn write(self) -> Self {
        let headers = [
            (
                "If-Match",
                "Write only if the key has this version, or with * exists",
            ),
            (
                "If-None-Match",
                "Write only if the key lacks this version, or with * does not exist",
            ),
            (
                "Idempotency-Key",
                "The write takes effect once, however often it is repeated",
            ),
        ];
        let add = |operation: Self, (name, meaning)| {
            operation.parameter("header", name, json!({"type": "string"}), meaning)
        };
        headers
            .into_iter()
            .fold(self, add)
            .answer::<WriteResponse>("200", "The write took effect")
            .answer::<VersionError>("412", "The condition does not hold; nothing was written")
            .answer::<KeyError>("422", "The idempotency key belongs to another write")
            .answer::<FailedResponse>(
                "504",
                "The outcome is unknown: the write may still take effect",
            )
    }

    fn refusals(self) -> Self {
        let kinds = [
            self.schemas.subschema_for::<Redirection>(),
            self.schemas.subschema_for::<FailedResponse>(),
        ];
        self.content(
            "503",
            "Not done: ask the leader, or try again",
            "application/json",
            json!({"anyOf": kinds}),
        )
        .answer::<FailedResponse>("501", "The store does not offer this")
        .answer::<Error>("default", "The request is invalid; nothing was done")
    }
}

fn node_document() -> String {
    let mut api = Document::new();
    api.add(
        "status",
        "GET /status",
        "The role, the term and the log of the node",
    )
    .query("keys", "no: leave out the keys")
    .ok::<NodeStatus>();
    api.add(
        "keys",
        "GET /keys",
        "One page of the node's keys, ordered by their bytes",
    )
    .query("prefix", "Only keys that begin with this text")
    .query("after", "The field next of the page before")
    .query("values", "yes: add the values")
    .number(
        "limit",
        "The most keys in the page: 1,000 by default, and at most 10,000",
    )
    .ok::<EntryPage<Listed>>()
    .answer::<Error>("400", "A parameter is invalid");
    api.key_routes("", |operation| operation);
    api.add("openapi", "GET /openapi.json", "This document")
        .ok::<Json>();
    api.finish("A node of cluster", json!({}))
}

fn control_document() -> String {
    let mut api = Document::new();
    api.control("info", "GET /api/info", "What does not change")
        .ok::<ClusterInfo>();
    api.control("status", "GET /api/status", "What the nodes answer now")
        .ok::<ClusterStatus>();
    api.control("wait", "GET /api/wait", "Wait until conditions hold")
        .query("for", "leader, equal or NODE=STATE, separated by commas")
        .number("timeoutMs", "After this time the answer is 504")
        .ok::<ClusterStatus>();
    api.control(
        "store",
        "GET /api/store",
        "What an external store offers; null for the built-in store",
    )
    .ok::<Option<StoreInfo>>();
    api.control(
        "lost",
        "GET /api/lost",
        "The lost writes, with their causes",
    )
    .ok::<LostWrites>();
    api.control(
        "lostOfKey",
        "GET /api/lost/{key}",
        "The lost writes of one key",
    )
    .ok::<LostWrites>();
    api.control("down", "POST /api/down", "Stop the cluster")
        .ok::<Stopping>();
    fault_routes(&mut api);
    observation_routes(&mut api);
    engine_routes(&mut api);
    api.finish(
        "The control server of cluster",
        json!({"securitySchemes": {"token": {"type": "http", "scheme": "bearer"}}}),
    )
}

fn fault_routes(api: &mut Document) {
    api.control(
        "kill",
        "POST /api/nodes/{id}/kill",
        "Kill a node, given by name or role",
    )
    .query("disk", "lose-unsynced, tear-tail or wipe")
    .ok::<NodeChanged>();
    api.control(
        "stop",
        "POST /api/nodes/{id}/stop",
        "Kill a node, but send SIGTERM to its processes first",
    )
    .number(
        "grace",
        "The time between SIGTERM and SIGKILL, in milliseconds; by default 10000",
    )
    .ok::<NodeChanged>();
    api.control(
        "revive",
        "POST /api/nodes/{id}/revive",
        "Start a killed node again",
    )
    .query("bootstrap", "yes: let it vote without its disk")
    .ok::<NodeChanged>();
    api.control("pause", "POST /api/nodes/{id}/pause", "Pause a node")
        .ok::<NodeChanged>();
    api.control(
        "resume",
        "POST /api/nodes/{id}/resume",
        "Resume a paused node",
    )
    .ok::<NodeChanged>();
    api.control("faults", "GET /api/faults", "The active faults")
        .ok::<FaultList>();
    api.control("inject", "POST /api/faults", "Inject a fault")
        .body::<FaultWithExtras>()
        .ok::<InjectedFaults>();
    api.control(
        "triggers",
        "GET /api/triggers",
        "The triggers, waiting or fired",
    )
    .ok::<TriggerList>();
    api.control(
        "arm",
        "POST /api/triggers",
        "Let a fault wait for a request or an event",
    )
    .body::<Trigger>()
    .ok::<TriggerState>();
    api.control(
        "holds",
        "GET /api/holds",
        "What has become of held messages",
    )
    .ok::<HoldList>();
    api.control(
        "letPass",
        "POST /api/holds/{name}/pass",
        "Let later messages pass a hold",
    )
    .ok::<HoldState>();
    api.control("heal", "POST /api/heal", "Heal faults")
        .body::<HealRequest>()
        .ok::<Healed>();
    api.control("addMember", "POST /api/members", "Add a node (raft)")
        .ok::<NodeAddress>();
    api.control(
        "removeMember",
        "POST /api/members/{id}/remove",
        "Remove a node (raft)",
    )
    .ok::<NodeRemoved>();
    api.control("transfer", "POST /api/transfer", "Hand the leadership over")
        .query("to", "The next leader")
        .ok::<LeadershipTransferred>();
}

fn observation_routes(api: &mut Document) {
    api.schemas.subschema_for::<EventRecord>();
    api.control(
        "events",
        "GET /api/events",
        "The events, as server-sent events",
    )
    .number("from", "Only events with a higher number")
    .query("follow", "no: end after the known events")
    .text(
        "text/event-stream",
        "The data of each event is an EventRecord",
    );
    api.control(
        "recording",
        "GET /api/recording",
        "What happened, and what follows",
    )
    .number("from", "Begin at this time, in microseconds")
    .number("after", "Continue after the record with this time")
    .query("traffic", "no: leave out the past messages and operations")
    .number("last", "Begin so many seconds ago")
    .query("follow", "no: end after the known records")
    .text(
        "application/x-ndjson",
        "A header, then one record in each line",
    );
    api.control(
        "messages",
        "GET /api/messages",
        "Count and list the messages between nodes",
    )
    .number("from", "List the messages from this number on")
    .ok::<Messages>();
    api.control(
        "restartMessages",
        "POST /api/messages",
        "Restart the list of messages",
    )
    .number("seconds", "How long to list them")
    .ok::<ListRestarted>();
    api.control("page", "GET /", "The live page")
        .text("text/html", "The page");
    api.control(
        "createTicket",
        "POST /api/tickets",
        "A ticket for the live page",
    )
    .ok::<Ticket>();
    let session = api
        .control(
            "redeemTicket",
            "POST /api/session",
            "Exchange a ticket for the token",
        )
        .ok::<Session>();
    session.json["requestBody"] =
        json!({"required": true, "content": {"text/plain": {"schema": {"type": "string"}}}});
    api.control("metrics", "GET /metrics", "The status, for Prometheus")
        .text("text/plain", "The text format, version 0.0.4");
    api.control("openapi", "GET /openapi.json", "This document")
        .ok::<Json>();
}

fn engine_routes(api: &mut Document) {
    api.control(
        "output",
        "GET /api/output",
        "Lines that the processes of an external store printed",
    )
    .number("from", "Only lines with a higher number")
    .ok::<Vec<OutputLine>>();
    api.control(
        "httpMessages",
        "GET /api/messages/http",
        "The latest requests between your own nodes",
    )
    .ok::<Vec<HttpMessage>>();
    api.control(
        "unchecked",
        "GET /api/unchecked",
        "The writes to an external store that are not checked",
    )
    .ok::<Option<UncheckedWrites>>();
    api.control(
        "equal",
        "POST /api/equal",
        "Whether the nodes of an external store hold the same data",
    )
    .ok::<Option<bool>>();
    api.control(
        "nodeStatus",
        "GET /api/nodes/{id}/status",
        "The status of a node of an external store",
    )
    .with_token()
    .ok::<NodeStatus>();
    api.control(
        "exportKeys",
        "GET /api/nodes/{id}/keys",
        "One page of the keys of an external store",
    )
    .with_token()
    .query("prefix", "Only keys that begin with this text")
    .query("after", "The field next of the page before")
    .ok::<EntryPage<Entry>>();
    api.control(
        "importKeys",
        "PUT /api/nodes/{id}/keys",
        "Write keys to an external store",
    )
    .body::<Vec<Entry>>()
    .ok::<Json>();
    api.key_routes("/api/nodes/{id}", |operation| {
        operation
            .with_token()
            .answer::<ErrorBody>("401", "The token is missing")
    });
}

#[test]
fn documents_are_those_of_the_types() {
    for (file, text) in [
        ("front/control", control_document()),
        ("hosts/tasks/http", node_document()),
    ] {
        let path = format!("{}/src/{file}/openapi.json", env!("CARGO_MANIFEST_DIR"));
        if std::env::var_os("UPDATE_OPENAPI").is_some() {
            std::fs::write(&path, &text).expect("a writable file");
        }
        let is_current = std::fs::read_to_string(&path).is_ok_and(|stored| stored == text);
        assert!(
            is_current,
            "{path} is outdated: UPDATE_OPENAPI=1 cargo test --lib openapi"
        );
    }
}

#[test]
fn each_route_of_the_control_server_is_described() {
    let document: Json = serde_json::from_str(&control_document()).expect("JSON");
    let routes = include_str!("mod.rs").split(".route(").skip(1);
    let paths: Vec<&str> = routes
        .filter_map(|rest| rest.trim_start().strip_prefix('"')?.split('"').next())
        .collect();
    assert!(paths.len() > 20, "{paths:?}");
    for path in paths.into_iter().filter(|path| !path.ends_with("/key/")) {
        assert!(
            document["paths"].get(path.replace('*', "")).is_some(),
            "{path}"
        );
    }
}
