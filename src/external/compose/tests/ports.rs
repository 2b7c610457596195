//! Which numbers are ports, and the advice about those that are out of reach.

use super::*;

/// Loads the services `a` and `b`. In `settings`, `@` stands for the service and `%` for the other one.
fn twins(settings: &str) -> Result<First, String> {
    let service = |own: &str, other: &str, id: &str| {
        let settings = settings
            .replace('@', own)
            .replace('%', other)
            .replace('#', id);
        format!("  {own}: {{build: ., {settings}}}\n")
    };
    let yaml = format!(
        "services:\n{}{}",
        service("a", "b", "1"),
        service("b", "a", "2")
    );
    try_load(&yaml, &[("Dockerfile", "FROM x\nENTRYPOINT [\"x\"]")])
}

#[test]
fn number_of_a_declared_or_used_port_is_that_port_under_any_name() {
    for (settings, expected) in [
        (
            "ports: ['800#:8000'], command: --http=8000",
            "x|--http=<port>",
        ),
        (
            "command: -serve 8000 --peer %:8000",
            "x|-serve|<port>|--peer|<b>",
        ),
        (
            "expose: [8000], command: --timeout 8000 --maxKeys=8000 --id 8000 --other 8001",
            "x|--timeout|8000|--maxKeys=8000|--id|8000|--other|8001",
        ),
    ] {
        assert_eq!(twins(settings).unwrap().command, expected, "{settings}");
    }
    let node = twins("expose: [8000], environment: {WEB: 8000, HEARTBEAT: 8000}").unwrap();
    assert_eq!(
        [&node.env["WEB"], &node.env["HEARTBEAT"]],
        ["<port>", "8000"]
    );
    assert!(
        node.notes.contains("WEB has the number of a port"),
        "{}",
        node.notes
    );
}

#[cfg_attr(not(target_os = "linux"), ignore = "further ports need Linux")]
#[test]
fn clients_get_the_port_that_is_named_for_them() {
    for declared in ["ports: ['800#:8000'],", "expose: [9000, 8000],", ""] {
        let node = twins(&format!(
            "{declared} command: --port=9000 --http=8000, environment: {{PEERS: 'http://%:8000', RAFT: '%:9000'}}"
        ));
        let node = node.unwrap();
        assert_eq!(
            node.command, "x|--port=<own 9000>|--http=<port>",
            "{declared}"
        );
        assert_eq!(node.env["RAFT"], "127.0.0.1:<9000 of b>");
    }
}

#[cfg_attr(not(target_os = "linux"), ignore = "further ports need Linux")]
#[test]
fn own_address_declares_a_further_port() {
    let node = twins(
        "environment: {PORT: 7000, ADVERTISE_ADDR: '@:7900', BIND: ':7900', PEERS: '%:7000'}",
    )
    .unwrap();
    let values = ["ADVERTISE_ADDR", "BIND", "PEERS"].map(|name| &*node.env[name]);
    assert_eq!(values, ["127.0.0.1:<7900 of a>", ":<own 7900>", "<b>"]);
}

#[test]
fn advice_does_not_send_one_protocol_to_the_port_of_another() {
    let refusal = |variable: &str| {
        let ports = "ports: ['800#:8000', '900#:9000']";
        twins(&format!("{ports}, environment: [PORT=8000, '{variable}']")).unwrap_err()
    };
    for (variable, expected) in [
        ("RAFT=%:7900", "RAFT_PORT=7900"),
        ("RAFT=%:9000", "RAFT_PORT=9000"),
        ("RAFT=%:9002", "write b:9000"),
        ("RAFT_HOST=%", "(b:8000 or b:9000)"),
    ] {
        let error = refusal(variable);
        assert!(
            error.contains(expected) && !error.contains("write b:8000"),
            "{error}"
        );
    }
    // The node may listen on that port too, so the advice must cover both meanings.
    let own = refusal("SELF=@:800#");
    assert!(own.contains("change one of the numbers") && own.contains("use 8000 here"));
}
