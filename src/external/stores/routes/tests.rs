//! Tests routes without a server: the requests that they make, and what they read from answers.

use std::sync::atomic::Ordering;

use reqwest::StatusCode;

use super::*;

const GET: &str = "[get]\nrequest = 'GET /g?k={{key}}'\n";
const PUT: &str = "[put]\nrequest = 'PUT /{{key}}'\njson = '{{value}}'\n";

fn parse(text: &str) -> Routes {
    Routes::parse("r.toml", text).unwrap()
}

fn answer(status: u16, body: &str) -> Answer {
    Answer::new(StatusCode::from_u16(status).unwrap(), None, body.as_bytes())
}

#[test]
fn key_and_value_stay_text_in_each_place() {
    let key = Key::new("a/b?\"{{value}}");
    let value = Value::string("x&y\" ");

    for (put, sent) in [
        (
            "request = 'PUT /{{key}}?v={{value}}'",
            "PUT /a%2Fb%3F%22%7B%7Bvalue%7D%7D?v=x%26y%22%20",
        ),
        (
            "request = 'post /'\njson = { '{{key}}' = ['{{value}}', 1] }",
            r#"POST / with {"a/b?\"{{value}}":["x&y\" ",1]}"#,
        ),
        (
            "request = 'POST /'\nform = { k = '{{key}}', v = '{{value}}' }",
            "POST / with k=a%2Fb%3F%22%7B%7Bvalue%7D%7D&v=x%26y%22%20",
        ),
    ] {
        let routes = Arc::new(parse(&format!("{GET}[put]\n{put}")));
        let client = RoutesClient::new(routes.clone(), Vec::new(), false).unwrap();
        let request = client.request(&routes.put, &key, Some(&value)).unwrap();
        assert_eq!(request.to_string(), sent);
    }
}

#[test]
fn request_shows_its_operation_and_its_key_in_each_place() {
    let key = Key::new("a/b ?\"é");
    let value = Value::string("x&y=z");

    for (put, get) in [
        ("'PUT /{{key}}'\ntext = '{{value}}'", "'GET /{{key}}'"),
        ("'PUT /{{key}}/{{value}}'", "'GET /b/{{key}}.json?c=strong'"),
        (
            "'GET /?op=put&k={{key}}&v={{value}}'",
            "'GET /?op=get&k={{key}}'",
        ),
        ("'POST /?{{key}}={{value}}'", "'GET /?{{key}}'"),
        (
            "'POST /'\ntext = 'set {{key}}:{{value}}'",
            "'POST /'\ntext = 'get {{key}}'",
        ),
        (
            "'POST /'\nform = { k = '{{key}}', v = '{{value}}' }",
            "'POST /'\nform = { k = '{{key}}' }",
        ),
        (
            "'POST /'\njson = { a = 1, '{{key}}' = '{{value}}' }",
            "'POST /'\njson = ['get', { k = '{{key}}' }]",
        ),
    ] {
        let status = "[status]\nrequest = 'GET /status'";
        let routes = Arc::new(parse(&format!(
            "[put]\nrequest = {put}\n[get]\nrequest = {get}\n{status}"
        )));
        let client = RoutesClient::new(routes.clone(), Vec::new(), false).unwrap();
        for (operation, route) in [("PUT", &routes.put), ("GET", &routes.get)] {
            let sent = client.request(route, &key, Some(&value)).unwrap();
            let body = sent.body.as_ref().map_or("", |body| &body.text);
            let found = routes.recognize(sent.method.as_str(), &sent.path, body.as_bytes());
            assert_eq!(found, Some((operation, key.as_str().to_owned())), "{sent}");
        }
        assert_eq!(routes.recognize("GET", "/status", b""), None, "{get}");
    }
}

#[test]
fn value_returns_from_each_shape_of_answer() {
    for (top, get, body, value) in [
        ("", "", "Alice\n", "\"Alice\""),
        (
            "",
            "value = '/a/0/{{key}}'",
            r#"{"a":[{"k":"7"}]}"#,
            "\"7\"",
        ),
        ("values = 'string'", "value = '/v'", r#"{"v":"7"}"#, "7"),
        ("values = 'base64'", "value = '/v'", r#"{"v":"Nw=="}"#, "7"),
        ("", "around = '{{key}} is {{value}}.'", "k is 7.", "7"),
    ] {
        let routes = parse(&format!("{top}\n{PUT}{GET}{get}"));
        let found = routes.value(&answer(200, body), &Key::new("k"));
        assert_eq!(found.unwrap().unwrap().as_str(), value, "{get}");
    }
}

#[test]
fn doubtful_answer_is_neither_done_nor_refused_nor_absent() {
    let routes = parse(&format!("{PUT}{GET}value = '/value'"));
    let key = Key::new("k");

    for (status, body) in [
        (200, r#"{"success":false}"#),
        (200, r#"{"error":"no leader"}"#),
        (200, r#"{"status":"partial_failure"}"#),
        (202, ""),
        (503, ""),
        (307, ""),
    ] {
        let outcome = routes.write_outcome(&answer(status, body), &key);
        assert!(
            matches!(outcome, Err(RequestError::OutcomeUnknown(_))),
            "{body}"
        );
        assert!(routes.value(&answer(status, body), &key).is_err(), "{body}");
    }
}

#[test]
fn refusal_inside_a_200_is_no_absent_key() {
    let answers = "[answers]\nabsent = [{ status = 200, missing = '/value' }]\nnot-done = [{ '/leads' = false }]";
    let routes = parse(&format!("{PUT}{GET}value = '/value'\n{answers}"));
    let key = Key::new("k");
    assert_eq!(routes.value(&answer(200, "{}"), &key), Ok(None));

    let refusal = answer(200, r#"{"leads":false}"#);
    assert!(routes.value(&refusal, &key).is_err());
    assert!(matches!(
        routes.write_outcome(&refusal, &key),
        Err(RequestError::Unavailable(_))
    ));
}

#[test]
fn failure_that_only_looks_like_an_absent_key_is_none() {
    let answers = "[answers]\nabsent = [404, { status = 200, missing = '/v' }]\nnot-done = [404]";
    let routes = parse(&format!("{PUT}{GET}value = '/v'\n{answers}"));
    routes.learn_absence(&answer(404, r#"{"error":"Key 'trial1c0' not found"}"#));
    routes.is_tried.store(true, Ordering::Relaxed);

    for (status, body, is_absent) in [
        (404, r#"{"error":"Key 'a key' not found"}"#, true),
        (200, r#"{"v":null}"#, true),
        (404, r#"{"error":"leader not found"}"#, false),
        (200, r#"{"success":false}"#, false),
    ] {
        let found = routes.value(&answer(status, body), &Key::new("a key"));
        assert_eq!(found.ok(), is_absent.then_some(None), "{body}");
    }
}

#[test]
fn failure_is_told_from_an_absent_key_under_each_usual_field() {
    for field in ["errors", "err", "message", "msg", "title"] {
        let routes = parse(&format!("{PUT}{GET}"));
        let saying = |text: &str| answer(404, &format!(r#"{{"{field}":"{text}"}}"#));
        routes.learn_absence(&saying("key not found"));
        routes.is_tried.store(true, Ordering::Relaxed);

        let read = |text| routes.value(&saying(text), &Key::new("a")).ok();
        assert_eq!(read("key not found"), Some(None), "{field}");
        assert_eq!(read("leader not found"), None, "{field}");
    }
}

#[test]
fn mistake_in_the_file_is_named_with_its_line() {
    for (text, why) in [
        (
            format!("{GET}[put]\nrequest = 'PUT /{{{{key}}}}'"),
            "line 4: [put] must send {{value}}",
        ),
        (
            format!("{PUT}[get]\nrequest = 'GET http://localhost/{{{{key}}}}'"),
            "line 5: [get] needs a method and a path",
        ),
        (
            format!("{PUT}{GET}value = 'data.value'"),
            "line 6: a place in JSON begins with /; write \"/data/value\"",
        ),
        (format!("{PUT}{GET}role = '/role'"), "belongs to [status]"),
        (
            format!("{PUT}{GET}[answers]\nnot-done = [{{ code = 5 }}]"),
            "line 7: an answer is a status",
        ),
    ] {
        let error = Routes::parse("r.toml", &text).unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}
