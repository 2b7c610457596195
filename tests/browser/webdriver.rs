//! Controls Chromium over WebDriver.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;
use std::time::Instant;

use reqwest::{Client, Method};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};

use crate::support::{TIMEOUT, await_that};

/// Keys in WebDriver's encoding.
pub const HOME: &str = "\u{e011}";
pub const LEFT: &str = "\u{e012}";
pub const RIGHT: &str = "\u{e014}";
pub const ESCAPE: &str = "\u{e00c}";
pub const TAB: &str = "\u{e004}";
pub const ENTER: &str = "\u{e007}";
pub const SHIFT_ENTER: &str = "\u{e008}\u{e007}";

/// The name of an element's id in WebDriver's answers.
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";

/// Returns the only element that has a role, and a name that begins with the given one. Live regions have a text in
/// place of a name. Of several such elements, only the visible ones count.
///
/// Chromium builds its accessibility tree anew for each computed role and name. To ask for those of all elements in each
/// frame would leave a busy page no time for its events, so `mayHaveName` first looks at where a name can come from.
const FIND: &str = r#"
const [role, name] = arguments;
const bare = (text) => (text ?? "").replace(/\s/g, "");
const sources = (one) => [one, ...(one.labels ?? [])].flatMap(({ ariaLabel, title, textContent }) => [ariaLabel, title, textContent]);
const mayHaveName = (one) => one.hasAttribute("aria-labelledby") || sources(one).some((text) => bare(text).includes(bare(name)));
const isFound = (one) => one.computedRole === role && (one.computedName || one.textContent).startsWith(name);
const found = [...document.querySelectorAll("button, input, select, h1, h2, [role]")].filter(mayHaveName).filter(isFound);
const shown = found.length > 1 ? found.filter((one) => one.checkVisibility()) : found;
return shown.length === 1 ? shown[0] : null;
"#;

/// Runs until the tests close its standard input, however they end. Without a sandbox only for root, who can have none.
///
/// `--disable-features` saves renderer processes in each new window: those of the address bar, and a spare one.
const BROWSER: &str = r#"
cd "$1"
[ "$(id -u)" = 0 ] && root=--no-sandbox
chromium --headless $root --disable-gpu --disable-dev-shm-usage --disable-quic --no-first-run --disable-sync \
    --disable-background-networking --disable-component-update --enable-blink-features=ComputedAccessibilityInfo \
    --disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,PreloadTopChromeWebUI,SpareRendererForSitePerProcess \
    --host-resolver-rules='MAP foreign.test 127.0.0.1' \
    --window-size=1280,800 --remote-debugging-port=0 --user-data-dir="$1/profile" about:blank \
    >chromium.log 2>&1 & browser=$!
chromedriver --port=0 >driver.log 2>&1 & driver=$!
read -r _
kill $browser $driver
wait
rm -rf "$1"
"#;

/// One Chromium for all tests.
struct Browser {
    _process: Child,
    /// Chromium's own protocol: `127.0.0.1:PORT/devtools/browser/ID`.
    debugger: String,
    /// The URL of WebDriver.
    driver: String,
}

impl Browser {
    fn get() -> &'static Browser {
        static BROWSER: OnceLock<Browser> = OnceLock::new();
        BROWSER.get_or_init(Browser::start)
    }

    fn start() -> Browser {
        for program in ["chromium", "chromedriver"] {
            let version = Command::new(program).arg("--version").output();
            let hint = "install it: apt-get install chromium chromium-driver";
            assert!(version.is_ok(), "these tests need {program}; {hint}");
        }
        let folder = TempDir::new().expect("a directory").keep();
        let process = Command::new("sh")
            .args(["-c", BROWSER, "sh"])
            .arg(&folder)
            .stdin(Stdio::piped())
            .spawn();
        let find = |file: &str, before: &str, after: char| {
            let log = std::fs::read_to_string(folder.join(file)).unwrap_or_default();
            let (_, rest) = log.split_once(before)?;
            Some(rest.split_once(after)?.0.to_owned())
        };
        let mut addresses = None;
        await_that("Chromium and its driver", || {
            let debugger = find("chromium.log", "listening on ws://", '\n');
            let port = find("driver.log", "successfully on port ", '.');
            addresses = debugger.zip(port);
            addresses.is_some()
        });
        let (debugger, port) = addresses.expect("both listen");
        Browser {
            _process: process.expect("a shell"),
            debugger,
            driver: format!("http://127.0.0.1:{port}"),
        }
    }
}

/// Storage and a cache of its own, as in a private window. Chromium forgets them and closes their pages when the
/// connection ends.
///
/// WebDriver has nothing like it, so this speaks Chromium's protocol: JSON in the frames of a WebSocket.
struct Context {
    stream: TcpStream,
    id: Value,
}

impl Context {
    fn open(debugger: &str) -> Context {
        let (host, path) = debugger.split_once('/').expect("a path");
        let mut stream = TcpStream::connect(host).expect("Chromium listens");
        let request = format!(
            "GET /{path} HTTP/1.1\r\nHost: {host}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
             Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).expect("to send");
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            let mut byte = [0];
            stream.read_exact(&mut byte).expect("an answer");
            head.extend(byte);
        }

        let mut context = Context {
            stream,
            id: Value::Null,
        };
        let options = json!({ "disposeOnDetach": true });
        context.id =
            context.call("Target.createBrowserContext", options)["browserContextId"].take();
        context
    }

    /// Opens a window, and returns its handle.
    fn open_window(&self) -> Value {
        let window =
            json!({ "url": "about:blank", "browserContextId": self.id, "newWindow": true });
        self.call("Target.createTarget", window)["targetId"].take()
    }

    /// Opens a tab in that window, and returns its handle.
    fn open_tab(&self) -> Value {
        let tab = json!({ "url": "about:blank", "browserContextId": self.id });
        self.call("Target.createTarget", tab)["targetId"].take()
    }

    fn call(&self, method: &str, params: Value) -> Value {
        let mut stream = &self.stream;
        let text = json!({ "id": 1, "method": method, "params": params }).to_string();
        let length = u16::try_from(text.len()).expect("a short text");
        // A client has to mask its text. This mask of zeros changes nothing.
        let frame = [&[0x81, 0x80 | 126][..], &length.to_be_bytes(), &[0; 4]].concat();
        stream.write_all(&frame).expect("to send");
        stream.write_all(text.as_bytes()).expect("to send");
        let mut head = [0; 2];
        stream.read_exact(&mut head).expect("an answer");
        let mut answer = vec![0; usize::from(head[1])];
        stream.read_exact(&mut answer).expect("a short answer");
        let mut answer: Value = serde_json::from_slice(&answer).expect("JSON");
        answer["result"].take()
    }
}

pub struct Tab(Value);

/// A page in a window and a context of its own.
pub struct Page {
    runtime: Runtime,
    client: Client,
    /// The URL of the session.
    session: String,
    /// The server of the page, or its file.
    origin: String,
    context: Context,
}

impl Page {
    pub fn open(url: &str) -> Page {
        let browser = Browser::get();
        let context = Context::open(&browser.debugger);
        let window = context.open_window();
        let (address, _) = browser.debugger.split_once('/').expect("a path");
        let options = json!({
            "browserName": "chrome",
            "timeouts": { "script": 2 * TIMEOUT.as_millis() as u64 },
            "goog:chromeOptions": { "debuggerAddress": address },
            "goog:loggingPrefs": { "browser": "ALL" },
        });
        let mut page = Page {
            runtime: Builder::new_current_thread()
                .enable_all()
                .build()
                .expect("a runtime"),
            client: Client::builder()
                .timeout(3 * TIMEOUT)
                .build()
                .expect("a client"),
            session: format!("{}/session", browser.driver),
            origin: url.split("/#").next().unwrap_or(url).to_owned(),
            context,
        };
        let session = page.must("", json!({ "capabilities": { "alwaysMatch": options } }));
        let id = session["sessionId"].as_str().expect("an id");
        page.session = format!("{}/session/{id}", browser.driver);
        page.must("/window", json!({ "handle": window }));
        page.must("/url", json!({ "url": url }));
        page
    }

    fn send(&self, method: Method, path: &str, body: Option<Value>) -> Result<Value, String> {
        let url = format!("{}{path}", self.session);
        let mut request = self.client.request(method, &url);
        if let Some(body) = &body {
            request = request.json(body);
        }
        let answer = async { request.send().await?.json::<Value>().await };
        let answer = self.runtime.block_on(answer);
        let value = answer.map_err(|error| error.to_string())?["value"].take();
        match value.get("error").is_some_and(Value::is_string) {
            true => Err(format!("{url}: {}", value["message"])),
            false => Ok(value),
        }
    }

    fn post(&self, path: &str, body: Value) -> Result<Value, String> {
        self.send(Method::POST, path, Some(body))
    }

    /// Sends a request that must succeed.
    #[track_caller]
    fn must(&self, path: &str, body: Value) -> Value {
        self.post(path, body)
            .unwrap_or_else(|error| panic!("{error}"))
    }

    /// Sends a command of Chromium's own protocol, for what WebDriver lacks.
    #[track_caller]
    pub fn chromium(&self, command: &str, parameters: Value) {
        let body = json!({ "cmd": command, "params": parameters });
        self.must("/goog/cdp/execute", body);
    }

    /// Sets the size of the visible part.
    #[track_caller]
    pub fn resize(&self, width: u32, height: u32) {
        let size =
            json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.chromium("Emulation.setDeviceMetricsOverride", size);
    }

    /// Asks the page for no animation: nodes jump to their places, and a replay waits for the user.
    #[track_caller]
    pub fn reduce_motion(&self) {
        let feature = json!({ "name": "prefers-reduced-motion", "value": "reduce" });
        self.chromium(
            "Emulation.setEmulatedMedia",
            json!({ "features": [feature] }),
        );
    }

    /// Opens a tab in the same window, and returns how to go back to the tab before it.
    #[track_caller]
    pub fn open_tab(&self, url: &str) -> Tab {
        let handle = self.send(Method::GET, "/window", None);
        self.show(&Tab(self.context.open_tab()));
        self.must("/url", json!({ "url": url }));
        Tab(handle.expect("a window"))
    }

    #[track_caller]
    pub fn show(&self, tab: &Tab) {
        self.must("/window", json!({ "handle": tab.0 }));
        self.chromium("Page.bringToFront", json!({}));
    }

    /// Calls the body of a JavaScript function.
    #[track_caller]
    pub fn script(&self, body: &str) -> Value {
        self.must("/execute/sync", json!({ "script": body, "args": [] }))
    }

    /// Calls the body of a JavaScript function, whose last argument receives the result.
    #[track_caller]
    pub fn script_async(&self, body: &str, arguments: Value) -> Value {
        self.must(
            "/execute/async",
            json!({ "script": body, "args": arguments }),
        )
    }

    /// Calls the body of a JavaScript function in each frame of the page until it returns something, and returns that.
    #[track_caller]
    pub fn until(&self, what: &str, body: &str, arguments: &[&str]) -> Value {
        let script = format!(
            "const [given, limit, done] = arguments;
            const end = performance.now() + limit;
            const find = function () {{ {body} }};
            const look = () => {{
              const found = find(...given);
              if (found || performance.now() > end) done(found);
              else requestAnimationFrame(look);
            }};
            look();"
        );
        let found = self.script_async(&script, json!([arguments, TIMEOUT.as_millis() as u64]));
        if found.is_null() || found == false {
            let text = self.script("return document.body.innerText");
            panic!(
                "the page does not show {what}, but: {}",
                text.as_str().unwrap_or_default()
            );
        }
        found
    }

    /// Waits until exactly one element has this role and a name that begins with `name`, and returns its path.
    #[track_caller]
    pub fn await_one(&self, role: &str, name: &str) -> String {
        let found = self.until(&format!("one {role} {name:?}"), FIND, &[role, name]);
        format!("/element/{}", found[ELEMENT].as_str().expect("an element"))
    }

    /// Waits until the page shows this text somewhere.
    #[track_caller]
    pub fn await_text(&self, text: &str) {
        let body = "return document.body.innerText.includes(arguments[0])";
        self.until(text, body, &[text]);
    }

    #[track_caller]
    pub fn click(&self, role: &str, name: &str) {
        self.with_one(role, name, "click", json!({}));
    }

    #[track_caller]
    pub fn press(&self, role: &str, name: &str, keys: &str) {
        self.with_one(role, name, "value", json!({ "text": keys }));
    }

    /// Presses and releases each of these keys, wherever the focus is.
    #[track_caller]
    pub fn type_keys(&self, keys: &[&str]) {
        let stroke = |key| ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": key }));
        let strokes: Vec<Value> = keys.iter().flat_map(stroke).collect();

        let keyboard = json!({ "type": "key", "id": "keyboard", "actions": strokes });
        self.must("/actions", json!({ "actions": [keyboard] }));
    }

    #[track_caller]
    pub fn reload(&self) {
        self.must("/refresh", json!({}));
    }

    /// Finds an element and uses it, again and again until both succeed: the page may replace the element meanwhile.
    #[track_caller]
    fn with_one(&self, role: &str, name: &str, action: &str, body: Value) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let element = self.await_one(role, name);
            match self.post(&format!("{element}/{action}"), body.clone()) {
                Ok(_) => return,
                Err(error) => assert!(Instant::now() < deadline, "{role} {name:?}: {error}"),
            }
        }
    }

    /// Closes the page. Fails if it logged an error.
    #[track_caller]
    pub fn close(self) {
        self.close_despite("no error is allowed");
    }

    /// Closes the page. Fails if it logged an error that does not contain `expected`.
    #[track_caller]
    pub fn close_despite(self, expected: &str) {
        let log = self.must("/se/log", json!({ "type": "browser" }));
        let entries = log.as_array().into_iter().flatten();
        let messages = entries.filter_map(|entry| entry["message"].as_str());
        // All tests share one browser, which reports the errors of every page. Most begin with an address.
        let is_own = |message: &&str| {
            let source = message.split(' ').next().unwrap_or_default();
            source.starts_with(&self.origin) || !source.contains("://")
        };
        // Only a refusal tells the page that a run is not repeatable, and the browser logs each refusal.
        let is_no_history =
            |message: &str| message.contains("/api/history ") && message.contains(" 409 ");
        let is_unexpected = |message: &&str| !message.contains(expected) && !is_no_history(message);
        let errors: Vec<&str> = messages.filter(is_own).filter(is_unexpected).collect();
        assert!(errors.is_empty(), "the page logged {errors:#?}");
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        let _ = self.send(Method::DELETE, "", None);
    }
}
