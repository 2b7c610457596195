//! Takes the URL of a server apart.
//!
//! Libraries disagree on where the host begins if a password has `#` or `?`, or a parameter has `@`. So the command gets
//! these signs encoded, and each library then finds the host that was found here. A URL that has a host in both readings
//! is refused.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use super::address::{self, FORM, NEEDS_TCP, ONE_WAY, Parts, Piece, Refusal, plain, refuse};
use crate::base::secrets::{is_secret_name, is_token};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

fn encode_ends(user: &str) -> String {
    user.replace('#', "%23").replace('?', "%3F")
}

pub(super) fn read(text: &str) -> Result<Parts, Refusal> {
    let (start, rest) = text.split_at(text.find("://").map_or(0, |scheme| scheme + 3));
    let protocol = read_scheme(start, text)?;
    let is_web = ["http", "https", "ws", "wss"].contains(&&*protocol);
    // SQL Server has `;name=value` in place of a path and a query.
    let has_semicolons =
        protocol == "sqlserver" && rest.split('@').next().is_some_and(|it| it.contains(';'));
    let (query_start, separator) = if has_semicolons {
        (';', ';')
    } else {
        ('?', '&')
    };
    let head_end = if has_semicolons { ';' } else { '/' };
    let head = rest.split(head_end).next().unwrap_or_default();
    let (user_and_at, rest) = rest.split_at(head.find('@').map_or(0, |at| at + 1));
    let (host, tail) = rest.split_at(rest.find([head_end, '?', '#']).unwrap_or(rest.len()));
    let (path, query) = tail.split_once(query_start).unwrap_or((tail, ""));
    let user = user_and_at.trim_end_matches('@');
    let has_plain_tail = is_web || has_semicolons;
    if head.matches('@').count() > 1
        || begins_with_host(user, is_web)
        || !has_plain_tail && (path.contains('@') || query.split('&').any(may_end_password))
    {
        let hint =
            "in a password, a path or a parameter, write @ as %40, / as %2F, ? as %3F and # as %23";
        return refuse(
            "has an @ that may or may not end the user and the password",
            hint,
        );
    }
    let pairs = query.split(separator).filter_map(|it| it.split_once('='));
    let (name, password) = user.split_once(':').unwrap_or((user, ""));
    let mut secrets = vec![password];
    secrets.extend(
        pairs
            .clone()
            .filter_map(|(name, value)| is_secret_name(name).then_some(value)),
    );
    let path = path.split('#').next().unwrap_or_default();
    if is_web {
        // A user without a password may be a token, and so may a part of the path.
        secrets.extend(password.is_empty().then_some(name));
        let segments = path.split('/').chain(path.split(['/', ':']));
        secrets.extend(segments.filter(|it| is_token(it)));
    }
    let database = path.get(1..).filter(|_| !is_web);
    let tail = if has_plain_tail {
        tail.to_owned()
    } else {
        tail.replace('@', "%40")
    };
    Ok(Parts {
        may_be_libpq: protocol == "postgres",
        protocol,
        // An encoded host can only be a socket or a list, which the rules refuse.
        host: Some(decode(host))
            .filter(|it| it.contains(['/', '@', ',']))
            .unwrap_or(host.to_owned()),
        port: None,
        user: name.to_owned(),
        database: database.unwrap_or_default().to_owned(),
        settings: Vec::from_iter(pairs.map(|(name, value)| (plain(&decode(name)), decode(value)))),
        secrets: secrets.into_iter().flat_map(spellings).collect(),
        pieces: vec![
            Piece::Text(format!("{start}{}", encode_ends(user_and_at))),
            Piece::Host,
            Piece::Text(":".to_owned()),
            Piece::Port,
            Piece::Text(tail),
        ],
    })
}

/// Returns the protocol of `text`, which begins with `start`, up to `://`. That is empty for a plain `HOST:PORT`.
fn read_scheme(start: &str, text: &str) -> Result<String, Refusal> {
    let scheme = start.trim_end_matches("://").to_ascii_lowercase();
    let is_in_scheme = |c: char| c.is_ascii_alphanumeric() || "+-._:".contains(c);
    if text.is_empty()
        || text.contains(char::is_control)
        || !scheme.chars().all(is_in_scheme)
        || (start.is_empty() && text.contains([' ', '@']))
    {
        return refuse("is no URL", FORM);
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
        return refuse("names a Unix socket", NEEDS_TCP);
    }
    if scheme.ends_with("+srv") || scheme.contains("sentinel") {
        return refuse("names several hosts", ONE_WAY);
    }
    // The other parts name a library, as in `jdbc:postgresql` and `postgresql+psycopg`.
    let name = scheme
        .rsplit(':')
        .next()
        .and_then(|it| it.split('+').next());
    Ok(address::protocol(name.unwrap_or_default()).to_owned())
}

/// Whether a library that ends the host at the first `?` or `#` finds one in `user`. Browsers also end it at `\`.
fn begins_with_host(user: &str, is_web: bool) -> bool {
    let Some(end) = user.find(|c| c == '?' || c == '#' || (c == '\\' && is_web)) else {
        return false;
    };
    let is_address =
        |(host, port): (&str, &str)| !host.is_empty() && port.chars().all(|c| c.is_ascii_digit());
    user.starts_with('[') || user[..end].rsplit_once(':').is_none_or(is_address)
}

/// Whether a parameter has an `@` that is not plainly a part of its value, as it is in `user=me@corp`.
fn may_end_password(parameter: &str) -> bool {
    let around = parameter.split_once('@');
    around.is_some_and(|(before, after)| !before.contains('=') || after.contains('/'))
}

pub(super) fn spellings(secret: &str) -> [String; 5] {
    let decoded = decode(secret);
    let encoded = utf8_percent_encode(&decoded, RESERVED).to_string();
    let in_query = secret.replace('@', "%40");
    [
        secret.to_owned(),
        encode_ends(secret),
        in_query,
        decoded,
        encoded,
    ]
}
