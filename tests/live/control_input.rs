//! The control API honours each input, or refuses it with 400 and its name. The tables come from the OpenAPI document
//! that the server itself serves, so they cover a new route, too.

use serde_json::{Map, Value, json};

use crate::support::{Up, ask_with};

/// No parameter has this value, because it is not UTF-8.
const INVALID_PARAMETER: &str = "%FF";

struct Api {
    url: String,
    authorization: String,
    _up: Up,
}

struct Route {
    /// A method and a path.
    request: String,
    operation: Value,
}

impl Api {
    fn of(up: Up) -> Api {
        let state = up.state();
        let text = |name: &str| state[name].as_str().expect("text").to_owned();

        Api {
            url: text("control"),
            authorization: format!("Authorization: Bearer {}\r\n", text("token")),
            _up: up,
        }
    }

    /// Several leaders are the only store behind the gateway that needs no other program.
    fn with_gateway() -> Api {
        Api::of(Up::steady(&["--nodes", "2", "--leaders", "2"]))
    }

    /// Returns the status and the body. `header` may be empty.
    fn send(&self, request: &str, header: &str, body: &str) -> (u16, String) {
        let (method, path) = request.split_once(' ').expect("a method and a path");
        let mut headers = self.authorization.clone();
        headers.extend(header.lines().map(|line| format!("{line}\r\n")));

        let (status, _, body) = ask_with(&self.url, method, path, &headers, body.as_bytes());
        (status, body)
    }

    #[track_caller]
    fn assert_refused(&self, request: &str, header: &str, body: &str, name: &str) {
        let (status, answer) = self.send(request, header, body);
        let context = format!("{request} {header} {body}: {status} {answer}");
        assert_eq!(status, 400, "{context}");

        let answer: Value = serde_json::from_str(&answer).expect("JSON");
        let message = answer["error"]["message"].as_str().unwrap_or_default();
        assert_eq!(answer["error"]["code"], "usage", "{context}");
        assert!(message.contains(name), "{name} is not named: {context}");
    }

    fn routes(&self) -> Vec<Route> {
        let (_, document) = self.send("GET /openapi.json", "", "");
        let document: Value = serde_json::from_str(&document).expect("JSON");

        let mut routes = Vec::new();
        for (path, operations) in document["paths"].as_object().expect("paths") {
            let path = path.replace("{id}", "node-1").replace(['{', '}'], "");
            for (method, operation) in operations.as_object().expect("operations") {
                routes.push(Route {
                    request: format!("{} {path}", method.to_uppercase()),
                    operation: operation.clone(),
                });
            }
        }

        assert!(routes.len() > 50, "only {} routes", routes.len());
        routes
    }
}

impl Route {
    /// `place` is `query` or `header`.
    fn parameters(&self, place: &str) -> impl Iterator<Item = (&str, &Value)> {
        let parameters = self.operation["parameters"].as_array().expect("a list");

        let selected = parameters
            .iter()
            .filter(move |parameter| parameter["in"] == place);
        selected.map(|parameter| {
            (
                parameter["name"].as_str().expect("a name"),
                &parameter["schema"],
            )
        })
    }

    fn body_schema(&self) -> &Value {
        &self.operation["requestBody"]["content"]["application/json"]["schema"]
    }
}

/// One form of a body: its tag and the nodes that it requires, and the names of its fields.
#[derive(Clone, Default)]
struct Form {
    base: Map<String, Value>,
    fields: Vec<String>,
}

impl Form {
    fn all_of(schema: &Value, mut shared: Form) -> Vec<Form> {
        for (name, field) in schema["properties"].as_object().into_iter().flatten() {
            match field.get("const") {
                Some(tag) => drop(shared.base.insert(name.clone(), tag.clone())),
                None => shared.fields.push(name.clone()),
            }
        }

        // Serde reads the effect of a fault only after it has found the nodes.
        let required = schema["required"].as_array().into_iter().flatten();
        for name in required.filter_map(Value::as_str) {
            if ["from", "to", "nodes"].contains(&name) {
                shared.base.insert(name.to_owned(), json!(["node-1"]));
            }
        }

        match schema["oneOf"].as_array() {
            Some(variants) => variants
                .iter()
                .flat_map(|variant| Form::all_of(variant, shared.clone()))
                .collect(),
            None => vec![shared],
        }
    }

    fn with(&self, name: &str, value: Value) -> Value {
        let mut body = self.base.clone();
        body.insert(name.to_owned(), value);
        body.into()
    }
}

#[test]
fn each_route_refuses_unknown_and_invalid_parameters() {
    let api = Api::with_gateway();

    for route in api.routes() {
        let refuse = |query: &str, name: &str| {
            api.assert_refused(&format!("{}?{query}", route.request), "", "", name);
        };
        refuse("surprise=1", "`surprise`");

        for (name, schema) in route.parameters("query") {
            // A route that did not know the parameter would name it without the colon.
            let quoted = format!("`{name}`:");
            refuse(&format!("{name}={INVALID_PARAMETER}"), &quoted);
            refuse(name, &quoted);

            if schema["type"] == "integer" || schema["enum"].is_array() {
                refuse(&format!("{name}=-1"), &quoted);
                refuse(&format!("{name}="), &quoted);
            }
            if name != "for" {
                refuse(&format!("{name}=1&{name}=1"), "repeated");
            }
        }
    }
}

#[test]
fn each_route_refuses_unknown_and_invalid_fields() {
    let api = Api::with_gateway();

    for route in api.routes() {
        let refuse = |body: Value, name: &str| {
            api.assert_refused(&route.request, "", &body.to_string(), name);
        };
        let schema = route.body_schema();

        if route.operation["requestBody"].is_null() {
            refuse(json!({"surprise": 1}), "`surprise`");
            refuse(json!([]), "takes no body");
        } else if schema["type"] == "array" {
            refuse(json!([{"surprise": 1}]), "`surprise`");
            refuse(json!({}), "no array");
        } else if schema["properties"].is_object() || schema["oneOf"].is_array() {
            refuse(json!([]), "invalid request body");

            for form in Form::all_of(schema, Form::default()) {
                refuse(form.with("surprise", json!(1)), "surprise");
                for field in &form.fields {
                    refuse(
                        form.with(field, json!([[{"surprise": 1}]])),
                        &format!("`{field}`"),
                    );
                }
            }
        } else {
            // The body is a value or a ticket, and has no fields.
            let (status, answer) = api.send(&route.request, "", "{");
            assert!([400, 401].contains(&status), "{}: {answer}", route.request);
        }
    }
}

#[test]
fn each_route_refuses_the_conditions_that_it_does_not_list() {
    let api = Api::with_gateway();

    for route in api.routes() {
        let mut names = vec!["If-Match", "If-None-Match", "If-Unmodified-Since"];
        if !route.request.starts_with("GET ") {
            names.extend(["If-Modified-Since", "If-Range", "Idempotency-Key"]);
        }
        names.retain(|name| {
            route
                .parameters("header")
                .all(|(listed, _)| listed != *name)
        });

        for name in names {
            api.assert_refused(&route.request, &format!("{name}: *"), "", name);
        }
    }
}

#[test]
fn input_that_the_rest_of_its_request_rules_out_is_refused() {
    let api = Api::with_gateway();

    let bodies = [
        (
            "/api/heal",
            json!({"names": [], "between": ["node-1", "node-2"]}),
            "between",
        ),
        (
            "/api/faults",
            json!({"kind": "kill", "nodes": ["node-2"], "forMs": 200}),
            "forMs",
        ),
        (
            "/api/faults",
            json!({"kind": "jump", "nodes": ["node-2"], "byMs": 5, "forMs": 200}),
            "forMs",
        ),
        (
            "/api/faults",
            json!({"kind": "pause", "nodes": ["node-2"], "disk": "wipe"}),
            "disk",
        ),
        ("/api/time", json!({"do": "stop", "forUs": 5}), "forUs"),
        (
            "/api/time",
            json!({"do": "drop", "message": {"form": "node-1"}}),
            "form",
        ),
        (
            "/api/time",
            json!({"do": "abandon", "request": {"from": "node-1"}}),
            "from",
        ),
        (
            "/api/time/back",
            json!({"actions": 1, "to": 0}),
            "actions or to",
        ),
    ];
    for (path, body, name) in bodies {
        api.assert_refused(&format!("POST {path}"), "", &body.to_string(), name);
    }

    let repeated = r#"{"do":"drop","message":{"to":"node-1","to":"node-2"}}"#;
    api.assert_refused("POST /api/time", "", repeated, "`to` is repeated");

    let heads = [
        ("GET /api/recording?from=0&last=1", "", "last"),
        (
            "GET /api/nodes/node-1/status?keys=no&prefix=a",
            "",
            "prefix",
        ),
        ("GET /api/nodes/node-1/keys?values=no", "", "values"),
        (
            "GET /api/events?follow=no",
            "Last-Event-ID: first",
            "Last-Event-ID",
        ),
        (
            "POST /api/heal",
            "X-Cluster-Action: first",
            "X-Cluster-Action",
        ),
    ];
    for (request, header, name) in heads {
        api.assert_refused(request, header, "", name);
    }
}

#[test]
fn what_clients_add_by_themselves_is_accepted() {
    let api = Api::of(Up::stopped(&[]));

    let requests = [
        ("GET /", "If-None-Match: \"cached\"", ""),
        (
            "GET /api/status",
            "If-Modified-Since: Thu, 01 Jan 2015 00:00:00 GMT",
            "",
        ),
        ("HEAD /api/faults?", "", ""),
        ("GET /api/events?follow=n%6F&", "", ""),
        ("POST /api/nodes/node%2D3/kill?", "", "{}"),
        ("POST /api/nodes/node-3/revive?bootstrap=no", "", " { }\n"),
        ("GET /api/wait?for=node-2=up&for=node-3%3Dup", "", ""),
        ("POST /api/time", "", r#"{"do":"stop"}"#),
    ];
    for (request, header, body) in requests {
        let (status, answer) = api.send(request, header, body);
        assert_eq!(status, 200, "{request}: {answer}");
    }
}
