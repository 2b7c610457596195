//! Writes an address again, so that it points at a server of ours.
//!
//! The result keeps what a client library needs, such as the driver and the parameters. It loses all that could lead to
//! the user's server, and what a new server lacks: the user's account, and a certificate.
//!
//! ```text
//! written  postgresql+asyncpg://app:secret@db.example/shop?sslmode=require&timeout=5
//! target   postgresql://postgres@127.0.0.1:4000/postgres
//! result   postgresql+asyncpg://postgres@127.0.0.1:4000/postgres?sslmode=disable&timeout=5
//! ```

use super::{Form, SQL_SERVER, Written, is_one_of, is_url_of_libpq, parse_url};
use crate::base::text::join;
use crate::external::servers::address::ROUTING_KEYS;
use crate::external::servers::keywords::{DATABASE_KEYS, HOST_KEYS, Separator, USER_KEYS};
use crate::external::servers::parts::normalize_key;
use crate::external::servers::protocols::UNKNOWN;

/// With one of these parts in its scheme, a URL has no plain host and port.
const INDIRECT_SCHEMES: [&str; 3] = ["srv", "socket", "unix"];

/// The keys of the settings for encryption begin with one of these.
const TLS_PREFIXES: [&str; 5] = ["ssl", "tls", "requiressl", "channelbinding", "gssenc"];

/// libpq reads a text with `=` as a list of settings. So with this password, it refuses `postgresql+asyncpg://…` before
/// it connects anywhere. It is for a server without a password: the random ones have a `=` themselves.
const UNUSED_PASSWORD: &str = "not=used";

/// The spelling of the keys that we add to an address.
struct KeyNames {
    host: &'static str,
    port: &'static str,
    database: &'static str,
    user: &'static str,
    password: &'static str,
}

const LIBPQ_KEYS: KeyNames = KeyNames {
    host: "host",
    port: "port",
    database: "dbname",
    user: "user",
    password: "password",
};

const DOTNET_KEYS: KeyNames = KeyNames {
    host: "Host",
    port: "Port",
    database: "Database",
    user: "Username",
    password: "Password",
};

/// A server that we have started, or a port of the guard, which only detects connections and has no protocol.
pub(in crate::external::servers) struct Target {
    host: String,
    port: u16,
    protocol: String,
    userinfo: String,
    /// With `None`, an address keeps its own database.
    pub(in crate::external::servers) database: Option<String>,
}

impl Target {
    pub(in crate::external::servers) fn parse(url: &str) -> Option<Target> {
        let url = parse_url(url)?;
        let endpoint = url.endpoints.into_iter().next()?;

        Some(Target {
            host: endpoint.host,
            port: endpoint.port.unwrap_or_default(),
            protocol: url.protocol,
            userinfo: url.userinfo,
            database: Some(url.database).filter(|name| !name.is_empty()),
        })
    }

    /// A new database has none of the user's accounts, and a new Redis has no account at all.
    fn replaces_account(&self) -> bool {
        self.protocol == "redis" || !self.userinfo.is_empty()
    }

    /// A new server has no certificate. The guard needs none, because it never answers.
    fn refuses_tls(&self) -> bool {
        self.protocol != UNKNOWN
    }
}

impl Written {
    /// Returns the text of this address in the same form, but for `target`.
    pub(in crate::external::servers) fn rewritten_for(&self, target: &Target) -> String {
        let mut address = self.clone();
        address
            .settings
            .retain(|(key, value)| self.keeps_setting(key, value, target));
        if target.refuses_tls() && address.has_setting(&["sslmode"]) {
            address.set(&["sslmode"], "sslmode", "disable");
        }

        if address.is_keywords() {
            address.set_host_and_port(target);
        }
        address.set_database(target);
        address.set_account(target);

        let text = address.text(target);
        let needs_own_password = target.userinfo.contains(':');
        if needs_own_password || !address.misleads_libpq(&text) {
            return text;
        }

        let user = address.userinfo.split(':').next().unwrap_or_default();
        address.userinfo = format!("{user}:{UNUSED_PASSWORD}");
        address.text(target)
    }

    fn keeps_setting(&self, key: &str, value: &str, target: &Target) -> bool {
        // The parameters of a web request belong to the application.
        if self.protocol == "http" {
            return true;
        }

        // These stay in their place in a connection string, and later get new values.
        let key = &*normalize_key(key);
        if self.is_keywords() && (key == "host" || key == "port" || USER_KEYS.contains(&key)) {
            return true;
        }

        if ROUTING_KEYS.contains(&key) {
            return false;
        }
        if key == "password" || key == "pwd" || USER_KEYS.contains(&key) {
            return !target.replaces_account();
        }

        // `sslmode` stays, to be set to `disable`.
        let is_about_tls = TLS_PREFIXES.iter().any(|prefix| key.starts_with(prefix));
        let asks_for_tls = is_about_tls && key != "sslmode" && value != "false";
        !(asks_for_tls && target.refuses_tls())
    }

    fn set_host_and_port(&mut self, target: &Target) {
        let Target { host, port, .. } = target;

        // SQL Server has no key for the port.
        if self.protocol == SQL_SERVER {
            self.set(&HOST_KEYS, "Server", &format!("{host},{port}"));
        } else {
            self.set(&HOST_KEYS, self.key_names().host, host);
            self.set(&["port"], self.key_names().port, &port.to_string());
        }
    }

    fn set_database(&mut self, target: &Target) {
        match &target.database {
            Some(database) => {
                self.database.clone_from(database);
                if self.is_keywords() || self.has_setting(&DATABASE_KEYS) {
                    self.set(&DATABASE_KEYS, self.key_names().database, database);
                }
            }
            // The field holds the path of the socket.
            None if self.form == Form::Socket => self.database.clear(),
            None => {}
        }
    }

    fn set_account(&mut self, target: &Target) {
        if !target.replaces_account() {
            return;
        }

        // JDBC takes the account only as parameters.
        let takes_userinfo = !self.is_keywords() && !self.scheme.starts_with("jdbc:");
        if takes_userinfo {
            self.userinfo.clone_from(&target.userinfo);
            return;
        }

        self.userinfo.clear();
        let (user, password) = target
            .userinfo
            .split_once(':')
            .unwrap_or((&target.userinfo, ""));
        if !user.is_empty() {
            self.set(&USER_KEYS, self.key_names().user, user);
        }
        if !password.is_empty() {
            // Without its `jdbc:`, the URL is one of libpq, which refuses a second `=` in a parameter.
            let equals = if self.is_keywords() { "=" } else { "%3D" };
            let password = password.replace('=', equals);
            self.set(&["password"], self.key_names().password, &password);
        }
    }

    fn key_names(&self) -> &'static KeyNames {
        // PHP has semicolons too, but begins with its driver.
        if self.form == Form::Keywords(Separator::Semicolon) && self.scheme.is_empty() {
            &DOTNET_KEYS
        } else {
            &LIBPQ_KEYS
        }
    }

    /// Gives `value` to the first setting with one of the `synonyms`, and removes the others. Without any, adds
    /// `new_key`.
    fn set(&mut self, synonyms: &[&str], new_key: &str, value: &str) {
        let is_synonym = |(key, _): &(String, String)| is_one_of(key, synonyms);
        let (position, key) = match self.settings.iter().position(is_synonym) {
            Some(first) => (first, self.settings[first].0.clone()),
            None => (self.settings.len(), new_key.to_owned()),
        };

        self.settings.retain(|setting| !is_synonym(setting));
        self.settings.insert(position, (key, value.to_owned()));
    }

    /// Whether `psql` would take this URL, written as `text`, for the name of a database on its default server.
    fn misleads_libpq(&self, text: &str) -> bool {
        let is_url = matches!(self.form, Form::Url | Form::Socket);

        self.protocol == "postgres" && is_url && !is_url_of_libpq(text) && !text.contains('=')
    }

    fn text(&self, target: &Target) -> String {
        let Target { host, port, .. } = target;

        match self.form {
            Form::Bare => format!("{host}:{port}"),
            Form::Go => format!("tcp({host}:{port})"),
            Form::Keywords(separator) => {
                self.scheme.clone() + &self.joined_settings(separator.as_str())
            }
            Form::Url | Form::Socket => self.url_text(target),
        }
    }

    fn url_text(&self, target: &Target) -> String {
        let mut url = format!("{}://", self.scheme_for(target));
        if !self.userinfo.is_empty() {
            url += &format!("{}@", self.userinfo);
        }
        url += &format!("{}:{}", target.host, target.port);

        if !self.database.is_empty() && !self.has_setting(&DATABASE_KEYS) {
            url += &format!("/{}", self.database);
        }
        if self.settings.is_empty() {
            return url;
        }

        // JDBC and Prisma write `sqlserver://host;key=value`. The drivers that take a userinfo have a usual query.
        if self.protocol == SQL_SERVER && self.userinfo.is_empty() {
            format!("{url};{}", self.joined_settings(";"))
        } else {
            format!("{url}?{}", self.joined_settings("&"))
        }
    }

    /// Returns the scheme for a direct connection over TCP: `mongodb` for `mongodb+srv`, and `redis` for `rediss`.
    fn scheme_for(&self, target: &Target) -> String {
        let parts = self.scheme.split('+');
        let direct = parts.filter(|part| !INDIRECT_SCHEMES.contains(part));
        let scheme = if target.refuses_tls() {
            join(direct.map(without_tls), "+")
        } else {
            join(direct, "+")
        };

        // Only the clients of Redis write a mere `unix://`.
        if scheme.is_empty() {
            return "redis".to_owned();
        }
        scheme
    }

    fn joined_settings(&self, separator: &str) -> String {
        let settings = self.settings.iter();
        join(
            settings.map(|(key, value)| format!("{key}={value}")),
            separator,
        )
    }
}

fn without_tls(scheme: &str) -> &str {
    match scheme {
        "rediss" => "redis",
        "valkeys" => "valkey",
        "https" => "http",
        "wss" => "ws",
        other => other,
    }
}
