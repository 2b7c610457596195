//! Fails when an enum in a response gains a value.
//!
//! An older program cannot parse such a value, and then fails on the whole response. So new data goes into a new field.
//! `released_enums.txt` lists the values of each enum, and this test compares it with the OpenAPI documents, which
//! another test compares with the types. Add a line for a new enum, and never change one.

use std::collections::{BTreeMap, BTreeSet};

use schemars::schema_for;
use serde_json::{Value as Json, json};

use crate::base::event::message_outcome::Reason;
use crate::replica::protocol::MessageKind;

/// The values of each enum, by its type and its field.
type Enums = BTreeMap<String, BTreeSet<String>>;

/// Adds the enums in `schema`, whose name is `path`.
fn collect(schema: &Json, path: &str, enums: &mut Enums) {
    let listed = schema["enum"].as_array().into_iter().flatten();
    for value in listed.chain(schema.get("const")).filter_map(Json::as_str) {
        enums
            .entry(path.to_owned())
            .or_default()
            .insert(value.to_owned());
    }

    for (keyword, child) in schema.as_object().into_iter().flatten() {
        if keyword != "properties" {
            collect(child, path, enums);
            continue;
        }
        for (field, schema) in child.as_object().into_iter().flatten() {
            collect(schema, &format!("{path}.{field}"), enums);
        }
    }
    for child in schema.as_array().into_iter().flatten() {
        collect(child, path, enums);
    }
}

/// The schemas of requests stand beside their routes, so `components` has only those of responses.
fn collect_responses(document: &Json, enums: &mut Enums) {
    for (name, schema) in document["components"]["schemas"]
        .as_object()
        .expect("schemas")
    {
        collect(schema, name, enums);
    }

    for (route, operations) in document["paths"].as_object().expect("paths") {
        for operation in operations.as_object().expect("operations").values() {
            collect(&operation["responses"], route, enums);
        }
    }
}

fn present_enums() -> Enums {
    let mut enums = Enums::new();

    for text in [
        include_str!("openapi.json"),
        include_str!("../../hosts/tasks/http/openapi.json"),
    ] {
        collect_responses(&serde_json::from_str(text).expect("JSON"), &mut enums);
    }

    // The documents describe these two only as an object and a string.
    collect(&json!(schema_for!(Reason)), "Reason", &mut enums);
    collect(&json!(schema_for!(MessageKind)), "MessageKind", &mut enums);
    enums
}

#[test]
fn no_enum_of_a_response_gains_a_value() {
    let released = Vec::from_iter(include_str!("released_enums.txt").lines());
    let line_of = |(name, values)| format!("{name}: {}", Vec::from_iter(values).join(" "));
    let present = Vec::from_iter(present_enums().into_iter().map(line_of));

    let changed = Vec::from_iter(
        present
            .iter()
            .filter(|line| !released.contains(&line.as_str())),
    );
    assert!(
        changed.is_empty(),
        "put new data into a new field, and list only a new enum in released_enums.txt: {changed:#?}"
    );
    assert_eq!(present.len(), released.len(), "an enum is missing");
}
