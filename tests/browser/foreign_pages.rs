//! What the pages of other sites can do to the nodes. The browser resolves `foreign.test` to loopback.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use serde_json::{Value, json};

use crate::support::{Up, assert_has};
use crate::webdriver::Page;

/// The last read first puts the response into the browser's cache, with a request that has no `Origin`.
const READ_AND_WRITE: &str = r#"
const [url, done] = arguments;
const attempt = (options) => fetch(url, options).then((response) => response.status, () => "blocked");
(async () => {
  const read = await attempt({});
  const write = await attempt({ method: "PUT", body: '"page"' });
  await attempt({ mode: "no-cors" });
  done({ read, write, cached: await attempt({ cache: "force-cache" }) });
})();
"#;

/// Serves an empty page until the tests end, and returns its port.
fn serve_page() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("an address").port();

    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            // The browser also opens connections that it never uses.
            std::thread::spawn(move || {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                lines.take_while(|line| !line.is_empty()).for_each(drop);

                stream.write_all(b"HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n<p>A page")
            });
        }
    });
    port
}

fn use_key(up: &Up, origin: &str) -> Value {
    let page = Page::open(origin);

    page.script_async(READ_AND_WRITE, json!([up.url(1) + "/key/name"]))
}

#[test]
fn page_of_another_site_can_neither_read_nor_write() {
    let up = Up::stopped(&[]);
    up.play("put name Alice");
    let origin = format!("http://foreign.test:{}", serve_page());

    let blocked = json!({"read": "blocked", "write": "blocked", "cached": "blocked"});
    assert_eq!(use_key(&up, &origin), blocked);
    assert_eq!(up.play("get name --from 1"), "Alice");
    assert_has(&up.play("logs"), &format!("--allow-origin {origin}"));
}

#[test]
fn page_on_localhost_or_of_an_allowed_origin_can_read_and_write() {
    let port = serve_page();
    let allowed = format!("http://foreign.test:{port}");
    let up = Up::stopped(&["--allow-origin", &allowed]);

    for origin in [format!("http://localhost:{port}"), allowed] {
        up.play("put name Alice");

        let served = json!({"read": 200, "write": 200, "cached": 200});
        assert_eq!(use_key(&up, &origin), served);
        assert_eq!(up.play("get name --from 1"), "page");
    }
}
