//! Lists the databases that are built in. Other folders ask here, and so name none of them.

use std::net::SocketAddr;

use super::contents::{Contents, ContentsResult};
use super::{postgres, redis};
use crate::model::wire::triggers::Protocol;

pub(crate) const BUILT_IN: [&str; 5] = ["etcd", "redis", "valkey", "postgres", "patroni"];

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
) -> ContentsResult<Option<Box<dyn Contents>>> {
    Ok(match protocol {
        Protocol::Postgres => Some(Box::new(postgres::contents::Postgres::open(front).await?)),
        Protocol::Redis => Some(Box::new(redis::contents::Redis::open(front).await?)),
        Protocol::Http1 | Protocol::Http2 | Protocol::Tls | Protocol::Tcp => None,
    })
}

/// Returns the variables with which a client would not go to the address that it gets.
pub(crate) fn other_ways(protocol: Protocol) -> &'static [&'static str] {
    match protocol {
        Protocol::Postgres => &postgres::OTHER_WAYS_OF_LIBPQ,
        _ => &[],
    }
}
