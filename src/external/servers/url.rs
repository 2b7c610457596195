//! Parses the URL of a server.
//!
//! Libraries disagree on where the host begins if a password has `#` or `?`, or a parameter has `@`. So the command gets
//! these characters encoded, and each library then finds the host that was found here. A URL that has a host in both
//! readings is refused.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use super::parts::{
    HINT_FORM, HINT_ONE_HOST, HINT_TCP, Parts, Piece, Refusal, normalize_key, refuse,
};
use super::protocols::{self, is_scheme_char};
use crate::base::secrets::{is_secret_name, is_token};

/// All characters but the unreserved ones of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

pub(super) fn read(text: &str) -> Result<Parts, Refusal> {
    let scheme_end = text.find("://").map_or(0, |colon| colon + "://".len());
    let (start, rest) = text.split_at(scheme_end);
    let protocol = read_scheme(start, text)?;

    let url = Url::split(rest, Syntax::of(&protocol, rest));
    if url.has_ambiguous_at() {
        let problem = "has an @ that may or may not end the user and the password";
        let hint =
            "in a password, a path or a parameter, write @ as %40, / as %2F, ? as %3F and # as %23";
        return refuse(problem, hint);
    }

    let (user, _) = url.user_and_password();
    let decoded = |(key, value)| (normalize_key(&decode(key)), decode(value));
    Ok(Parts {
        may_be_libpq: protocol == "postgres",
        protocol,
        host: url.host_to_check(),
        port: None,
        user: user.to_owned(),
        database: url.database().to_owned(),
        settings: url.parameters().map(decoded).collect(),
        secrets: url.secrets().into_iter().flat_map(spellings).collect(),
        pieces: url.template(start),
    })
}

/// Returns the protocol of `text`, which begins with `start`, such as `redis://`. That is empty for a plain
/// `HOST:PORT`.
fn read_scheme(start: &str, text: &str) -> Result<String, Refusal> {
    let scheme = start.trim_end_matches("://").to_ascii_lowercase();

    if text.is_empty()
        || text.contains(char::is_control)
        || !scheme.chars().all(is_scheme_char)
        || (start.is_empty() && text.contains([' ', '@']))
    {
        return refuse("is no URL", HINT_FORM);
    }
    if text.chars().all(|c| c.is_ascii_uppercase() || c == '_') {
        return refuse("looks like the name of a variable", "give that with --env");
    }
    if text.contains(char::is_whitespace) {
        return refuse("has a space", "write it as %20");
    }

    if scheme.starts_with("sqlite") || scheme == "file" || text.starts_with("sqlite:") {
        let hint = "the proxy needs a server that listens on TCP";
        return refuse("names a file, not a server", hint);
    }
    if scheme.contains("unix") || scheme.contains("socket") {
        return refuse("names a Unix socket", HINT_TCP);
    }
    if scheme.ends_with("+srv") || scheme.contains("sentinel") {
        return refuse("names several hosts", HINT_ONE_HOST);
    }

    // The other parts name a library, as in `jdbc:postgresql` and `postgresql+psycopg`.
    let last = scheme.rsplit(':').next().unwrap_or_default();
    let name = last.split('+').next().unwrap_or_default();
    Ok(protocols::canonical(name).to_owned())
}

/// What follows the host.
#[derive(Clone, Copy, PartialEq)]
enum Syntax {
    /// `/database?key=value&key=value`
    Database,
    /// The same, but the path names no database, and all clients agree that an `@` in it ends no password.
    Web,
    /// `;key=value;key=value`
    SqlServer,
}

impl Syntax {
    /// `rest` is the URL after its `://`.
    fn of(protocol: &str, rest: &str) -> Syntax {
        let before_at = rest.split('@').next().unwrap_or_default();

        match protocol {
            "http" | "https" | "ws" | "wss" => Syntax::Web,
            "sqlserver" if before_at.contains(';') => Syntax::SqlServer,
            _ => Syntax::Database,
        }
    }
}

/// A URL without its scheme, such as `app:secret@localhost:5432/shop?ssl=true`. Nothing is decoded.
struct Url<'a> {
    syntax: Syntax,
    /// `app:secret@localhost:5432`
    authority: &'a str,
    /// `app:secret@`
    userinfo_and_at: &'a str,
    /// `localhost:5432`
    host: &'a str,
    /// `/shop?ssl=true`
    tail: &'a str,
    /// `/shop`
    path: &'a str,
    /// `ssl=true`
    query: &'a str,
}

impl<'a> Url<'a> {
    fn split(text: &'a str, syntax: Syntax) -> Url<'a> {
        let (authority_end, query_start) = match syntax {
            Syntax::Database | Syntax::Web => ('/', '?'),
            Syntax::SqlServer => (';', ';'),
        };

        // `?` and `#` end the host, but not a password.
        let authority = text.split(authority_end).next().unwrap_or_default();
        let host_start = authority.find('@').map_or(0, |at| at + 1);
        let (userinfo_and_at, rest) = text.split_at(host_start);

        let host_end = rest.find([authority_end, '?', '#']).unwrap_or(rest.len());
        let (host, tail) = rest.split_at(host_end);
        let (path, query) = tail.split_once(query_start).unwrap_or((tail, ""));

        Url {
            syntax,
            authority,
            userinfo_and_at,
            host,
            tail,
            path,
            query,
        }
    }

    fn userinfo(&self) -> &'a str {
        self.userinfo_and_at.trim_end_matches('@')
    }

    fn user_and_password(&self) -> (&'a str, &'a str) {
        let userinfo = self.userinfo();
        userinfo.split_once(':').unwrap_or((userinfo, ""))
    }

    /// Whether some libraries would find another host than we do.
    fn has_ambiguous_at(&self) -> bool {
        let has_several = self.authority.matches('@').count() > 1;
        // In `app:1/x@localhost`, the password may be `1/x`.
        let has_one_in_tail = self.syntax == Syntax::Database
            && (self.path.contains('@') || self.query.split('&').any(may_end_password));

        has_several || has_one_in_tail || self.userinfo_begins_with_host()
    }

    /// Whether a library that ends the authority at the first `?` or `#` finds a host, as in `example:1#x@localhost`.
    fn userinfo_begins_with_host(&self) -> bool {
        let userinfo = self.userinfo();
        // Browsers also end it at `\`.
        let ends_authority = |c| c == '?' || c == '#' || (c == '\\' && self.syntax == Syntax::Web);
        let Some(end) = userinfo.find(ends_authority) else {
            return false;
        };

        let is_ipv6 = userinfo.starts_with('[');
        let is_address = match userinfo[..end].rsplit_once(':') {
            Some((host, port)) => !host.is_empty() && port.chars().all(|c| c.is_ascii_digit()),
            None => true,
        };
        is_ipv6 || is_address
    }

    /// Decodes a host that hides a socket or a list, such as `%2Frun%2Fpostgresql`, so that its refusal names that
    /// cause.
    fn host_to_check(&self) -> String {
        let decoded = decode(self.host);
        if decoded.contains(['/', '@', ',']) {
            decoded
        } else {
            self.host.to_owned()
        }
    }

    fn path_without_fragment(&self) -> &'a str {
        self.path.split('#').next().unwrap_or_default()
    }

    fn database(&self) -> &'a str {
        if self.syntax == Syntax::Web {
            return "";
        }
        self.path_without_fragment().get(1..).unwrap_or_default()
    }

    fn parameters(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let separator = match self.syntax {
            Syntax::Database | Syntax::Web => '&',
            Syntax::SqlServer => ';',
        };
        self.query
            .split(separator)
            .filter_map(|parameter| parameter.split_once('='))
    }

    fn secrets(&self) -> Vec<&'a str> {
        let (user, password) = self.user_and_password();
        let mut secrets = vec![password];
        for (key, value) in self.parameters() {
            if is_secret_name(key) {
                secrets.push(value);
            }
        }

        // On the web, a user without a password may be a token, and so may a part of the path.
        if self.syntax == Syntax::Web {
            if password.is_empty() {
                secrets.push(user);
            }
            let path = self.path_without_fragment();
            let segments = path.split('/').chain(path.split(['/', ':']));
            secrets.extend(segments.filter(|segment| is_token(segment)));
        }
        secrets
    }

    /// Returns the URL for the command, which begins with `start`, and which all libraries read alike.
    fn template(&self, start: &str) -> Vec<Piece> {
        let tail = match self.syntax {
            Syntax::Database => encode_at(self.tail),
            Syntax::Web | Syntax::SqlServer => self.tail.to_owned(),
        };

        vec![
            Piece::Text(format!("{start}{}", encode_userinfo(self.userinfo_and_at))),
            Piece::Host,
            Piece::text(":"),
            Piece::Port,
            Piece::Text(tail),
        ]
    }
}

/// Whether a parameter has an `@` that is not plainly a part of its value, as it is in `user=me@corp`.
fn may_end_password(parameter: &str) -> bool {
    let around = parameter.split_once('@');
    around.is_some_and(|(before, after)| !before.contains('=') || after.contains('/'))
}

/// Returns the forms in which a client may print a `secret` from a URL.
pub(super) fn spellings(secret: &str) -> [String; 5] {
    let decoded = decode(secret);
    let encoded = utf8_percent_encode(&decoded, RESERVED).to_string();

    [
        secret.to_owned(),
        encode_userinfo(secret),
        encode_at(secret),
        decoded,
        encoded,
    ]
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

fn encode_userinfo(userinfo: &str) -> String {
    userinfo.replace('#', "%23").replace('?', "%3F")
}

fn encode_at(text: &str) -> String {
    text.replace('@', "%40")
}
