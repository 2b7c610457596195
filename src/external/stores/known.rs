//! Lists the databases that are built in. Other folders ask here, and so name none of them.

use std::net::SocketAddr;

use super::contents::{Contents, ContentsResult};
use super::{postgres, redis};
use crate::base::secrets::password_of;
use crate::model::wire::triggers::Protocol;

pub(crate) const BUILT_IN: [&str; 5] = ["etcd", "redis", "valkey", "postgres", "patroni"];

pub(crate) const PASSWORD_VARIABLE: &str = "PGPASSWORD";
/// These name the server to which a client sends [`PASSWORD_VARIABLE`].
pub(crate) const ADDRESS_VARIABLES: [&str; 4] = ["PGHOST", "PGPORT", "PGHOSTADDR", "PGSERVICE"];

/// The CRC-32 of the recipe `postgres` of 0.7.0, which has no password. Users have copies of it.
const POSTGRES_WITHOUT_PASSWORD: u32 = 0xfa25_5982;

/// Whether `text` is the built-in recipe with this name, or an unchanged copy of an earlier one.
pub(crate) fn is_built_in(name: &str, text: &str) -> bool {
    recipe(name).is_some_and(|recipe| recipe == text)
        || crc32fast::hash(text.as_bytes()) == POSTGRES_WITHOUT_PASSWORD
}

pub(crate) fn recipe(name: &str) -> Option<String> {
    let redis = include_str!("redis/recipe.toml");
    match name {
        "etcd" => Some(include_str!("etcd/recipe.toml").to_owned()),
        "postgres" => Some(include_str!("postgres/recipe.toml").to_owned()),
        "patroni" => Some(include_str!("postgres/patroni.toml").to_owned()),
        "redis" => Some(redis.to_owned()),
        // Valkey differs only in its names.
        "valkey" => Some(
            redis
                .replace("name = \"redis\"", "name = \"valkey\"")
                .replace("redis-", "valkey-")
                .replace("install redis", "install valkey")
                .replace("Redis", "Valkey"),
        ),
        _ => None,
    }
}

/// If the first process of a built-in recipe is a server with [`contents`], returns the settings with which only its
/// users write to it.
pub(crate) fn plain_database(recipe: &str) -> Option<&'static [&'static str]> {
    match recipe {
        "postgres" => Some(&["autovacuum=off"]),
        "redis" | "valkey" => Some(&[]),
        _ => None,
    }
}

/// Waits until the server behind `front` answers.
pub(crate) async fn contents(
    protocol: Protocol,
    front: SocketAddr,
    password: Option<&str>,
) -> ContentsResult<Option<Box<dyn Contents>>> {
    Ok(match protocol {
        Protocol::Postgres => Some(Box::new(
            postgres::contents::Postgres::open(front, password).await?,
        )),
        Protocol::Redis => Some(Box::new(redis::contents::Redis::open(front).await?)),
        Protocol::Http1 | Protocol::Http2 | Protocol::Tls | Protocol::Tcp => None,
    })
}

/// Returns the variable in which clients of the server at `url` look for its password, with that password.
pub(crate) fn password_variable(url: &str) -> Option<(String, String)> {
    let password = password_of(url).filter(|_| url.starts_with("postgres"))?;
    let password = percent_encoding::percent_decode_str(password).decode_utf8_lossy();

    Some((PASSWORD_VARIABLE.to_owned(), password.into_owned()))
}

/// Whether a client of `url` would take its password from [`PASSWORD_VARIABLE`].
pub(crate) fn lacks_password(url: &str) -> bool {
    url.starts_with("postgres") && url.contains("://") && password_of(url).is_none()
}

/// Returns the variables with which a client would not go to the address that it gets.
pub(crate) fn other_ways(protocol: Protocol) -> &'static [&'static str] {
    match protocol {
        Protocol::Postgres => &postgres::OTHER_WAYS_OF_LIBPQ,
        _ => &[],
    }
}
