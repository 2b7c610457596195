//! Finds the name of the operation in a service that has one route for everything.
//!
//! AWS and SOAP put it into a header. JSON-RPC, GraphQL and XML-RPC put it into the body, and older services into a
//! parameter. A name such as `get` proves nothing, so an operation counts as a read only where its protocol says so.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::model::wire::effect::Access;

const AWS_TARGET: &str = "x-amz-target";
pub(super) const HEADERS: [&str; 2] = [AWS_TARGET, "soapaction"];
/// The fields of JSON, and the parameters, that commonly hold the name.
const FIELDS: [&str; 7] = [
    "method",
    "Action",
    "action",
    "operation",
    "op",
    "command",
    "cmd",
];
const GRAPHQL_FIELDS: [&str; 4] = ["query", "variables", "operationName", "extensions"];
/// These operations of DynamoDB only read. A prefix such as `Get` would also match `GetOrCreateOrder`.
const AWS_READS: [&str; 7] = [
    "BatchGetItem",
    "DescribeTable",
    "GetItem",
    "ListTables",
    "Query",
    "Scan",
    "TransactGetItems",
];
const MAX_NAME: usize = 64;

#[derive(Clone)]
pub(super) struct Operation {
    pub(super) name: String,
    /// `None` if only the method of HTTP tells it.
    pub(super) access: Option<Access>,
}

impl Operation {
    /// Refuses what looks like an id or a text, because reports show no values.
    fn named(name: &str, is_read: bool) -> Option<Operation> {
        let is_name = name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name.len() <= MAX_NAME
            && name.bytes().filter(u8::is_ascii_digit).count() <= 2
            && (name.chars()).all(|c| c.is_ascii_alphanumeric() || "_-./:".contains(c));
        is_name.then(|| Operation {
            name: name.to_owned(),
            access: is_read.then_some(Access::Reads),
        })
    }

    pub(super) fn in_header(header: &str, value: &[u8]) -> Option<Operation> {
        let value = str::from_utf8(value).ok()?.trim_matches('"');
        let name = value.rsplit(['.', '/', '#', ':']).next()?;
        let is_read = header == AWS_TARGET && AWS_READS.contains(&name);
        Operation::named(name, is_read)
    }

    pub(super) fn in_query(target: &str) -> Option<Operation> {
        Operation::in_form(target.split_once('?')?.1)
    }

    fn in_form(form: &str) -> Option<Operation> {
        let mut pairs = form.split('&').filter_map(|pair| pair.split_once('='));
        Operation::named(pairs.find(|(name, _)| FIELDS.contains(name))?.1, false)
    }

    pub(super) fn in_body(body: &[u8]) -> Option<Operation> {
        let text = str::from_utf8(body).ok()?;
        match serde_json::from_str(text) {
            Ok(Value::Array(batch)) => Operation::in_batch(&batch),
            Ok(call) => Operation::in_json(&call),
            Err(_) => match text.split_once("<methodName>") {
                Some((_, rest)) => Operation::named(rest.split('<').next()?, false),
                None => Operation::in_form(text),
            },
        }
    }

    /// A batch has the names of its calls, joined by `+`.
    fn in_batch(batch: &[Value]) -> Option<Operation> {
        let calls: Vec<_> = batch
            .iter()
            .map(Operation::in_json)
            .collect::<Option<_>>()?;
        let names = BTreeSet::from_iter(calls.iter().map(|call| &*call.name));
        Some(Operation {
            name: Vec::from_iter(names).join("+"),
            access: calls.iter().map(|call| call.access).min()?,
        })
    }

    fn in_json(call: &Value) -> Option<Operation> {
        let text = |field: &str| call.get(field)?.as_str();
        let chosen = text("operationName").filter(|name| !name.is_empty());
        // Other services have a field `query` too, and may store it.
        let is_graphql = (call.as_object()?.keys()).all(|key| GRAPHQL_FIELDS.contains(&&**key));
        match text("query").filter(|_| is_graphql).and_then(graphql) {
            Some((name, is_read)) => Operation::named(chosen.unwrap_or(name), is_read),
            None => Operation::named(chosen.or_else(|| FIELDS.into_iter().find_map(text))?, false),
        }
    }
}

/// Returns the name of the first operation, or else its first field, and whether the document is free of mutations.
fn graphql(document: &str) -> Option<(&str, bool)> {
    fn words(text: &str) -> impl Iterator<Item = &str> {
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        words.filter(|word| !word.is_empty())
    }
    let mut rest = document.trim_start();
    while rest.starts_with("fragment ") {
        let mut depth = 0;
        let end = rest.find(|c| {
            depth += i32::from(c == '{') - i32::from(c == '}');
            c == '}' && depth == 0
        });
        rest = rest[end? + 1..].trim_start();
    }
    let (head, fields) = rest.split_once('{')?;
    // An alias and its colon may precede the field.
    let field = fields
        .split(['(', '{', '}'])
        .next()?
        .splitn(2, ':')
        .last()?;
    let head = head.lines().filter(|line| !line.trim().starts_with('#'));
    let mut head = head.flat_map(|line| line.split_inclusive('('));
    let mut head = words(head.find(|it| !it.trim().is_empty()).unwrap_or("query"));
    let kinds = ["query", "mutation", "subscription"];
    head.next().filter(|kind| kinds.contains(kind))?;
    let name = head.next().or_else(|| words(field).next())?;
    Some((name, words(document).all(|word| word != "mutation")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(found: Option<Operation>) -> String {
        found.map_or(String::new(), |it| match it.access {
            Some(_) => format!("{} reads", it.name),
            None => it.name,
        })
    }

    #[test]
    fn body_names_the_operation_and_only_graphql_shows_a_read() {
        for (body, expected) in [
            (r#"{"jsonrpc": "2.0", "method": "getAndAdd"}"#, "getAndAdd"),
            (
                r#"[{"query": "{ a }"}, {"query": "mutation { pay }"}]"#,
                "a+pay",
            ),
            (r#"{"query": "query Cart($id: ID) { cart }"}"#, "Cart reads"),
            (
                r#"{"query": "\n mutation ($n: Int) { pay(n: $n) }"}"#,
                "pay",
            ),
            (
                r#"{"query": "query A { a } mutation B { b }", "operationName": "B"}"#,
                "B",
            ),
            (r#"{"query": "insert into t values ('{1}')"}"#, ""),
            (r#"{"method": "pm_1NvQ8x92", "action": "pay"}"#, ""),
            (
                r#"{"query": "fragment F on P { id } mutation { a: pay { ...F } }"}"#,
                "pay",
            ),
            (r#"{"name": "alert", "query": "{job}"}"#, ""),
            ("Version=1&Action=SendMessage", "SendMessage"),
            ("<methodCall><methodName>shop.pay</methodName>", "shop.pay"),
        ] {
            assert_eq!(
                read(Operation::in_body(body.as_bytes())),
                expected,
                "{body}"
            );
        }
    }

    #[test]
    fn header_or_parameter_names_the_operation() {
        let header = |name, value: &str| read(Operation::in_header(name, value.as_bytes()));
        assert_eq!(
            header(AWS_TARGET, "DynamoDB_20120810.GetItem"),
            "GetItem reads"
        );
        assert_eq!(
            header(AWS_TARGET, "DynamoDB_20120810.UpdateItem"),
            "UpdateItem"
        );
        assert_eq!(header("soapaction", "\"urn:shop#GetNext\""), "GetNext");
        assert_eq!(read(Operation::in_query("/api?a=1&action=edit")), "edit");
    }
}
