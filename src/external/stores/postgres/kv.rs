//! The SQL of the store client, which keeps its keys in the table `cluster.kv`.

use crate::base::value::Key;
use crate::client::data::{RequestError, WriteOptions};
use crate::stores::unsupported;

/// The lock keeps two first writes from creating the table at once.
pub(super) const CREATE: &str = "do $$ begin \
    perform pg_advisory_xact_lock(1); \
    create schema if not exists cluster; \
    create table if not exists cluster.kv (key text collate \"C\" primary key, value text not null); \
    end $$";

pub(super) const IS_STANDBY: &str = "select pg_is_in_recovery()";
pub(super) const COUNT: &str = "select count(*) from cluster.kv";

/// Returns whether the server is a standby, its timeline in hexadecimal, the address from which it streams, and whether
/// the table exists.
pub(super) const PROBE: &str = "select pg_is_in_recovery(), \
    case when pg_is_in_recovery() then (select to_hex(received_tli) from pg_stat_wal_receiver) \
    else left(pg_walfile_name(pg_current_wal_lsn()), 8) end, \
    (select sender_host || ':' || sender_port from pg_stat_wal_receiver where status = 'streaming'), \
    to_regclass('cluster.kv') is not null";

/// Takes a prefix, the last key of the page before, and whether to leave out the values. Ends a page after 1,000 keys,
/// or with the value that brings it to 1 MiB.
pub(super) const SCAN: &str = "select key, value from (\
        select key, value, sum(octet_length(value)) over (order by key) - octet_length(value) as bytes from (\
            select key, case when $3 then '' else value end as value from cluster.kv \
            where starts_with(key, $1) and (key > $2 or $2 = '') order by key limit 1000\
        ) as keys\
    ) as page where bytes < 1048576 order by key";

/// Takes the entries as one JSON object.
pub(super) const IMPORT: &str = "insert into cluster.kv select key, value from json_each_text($1) \
    on conflict (key) do update set value = excluded.value";

const VERSION: &str = "left(encode(sha256(convert_to(value, 'UTF8')), 'hex'), 16)";

/// The query takes a key. It returns one row even for an absent key: whether the server is a standby, the value, and
/// the version.
pub(super) fn get() -> String {
    format!(
        "select pg_is_in_recovery(), value, {VERSION} \
         from (select) as one left join cluster.kv on key = $1"
    )
}

/// A statement that returns the version of the row that it has written or deleted. It returns no row if the
/// precondition fails, or if it finds none to delete.
pub(super) struct Write<'a> {
    pub(super) sql: String,
    pub(super) parameters: Vec<&'a [u8]>,
}

impl<'a> Write<'a> {
    /// Without a `value`, deletes the key.
    pub(super) fn new(
        key: &'a Key,
        value: Option<&'a [u8]>,
        options: &'a WriteOptions,
    ) -> Result<Write<'a>, RequestError> {
        let expected = options.if_version.as_ref().map(String::as_bytes);
        // A key cannot both have a version and be absent.
        let never = if options.if_absent { "and false" } else { "" };

        let sql = match (value, expected) {
            (Some(_), None) if options.if_absent => {
                "insert into cluster.kv values ($1, $2) on conflict do nothing"
            }
            (Some(_), None) => {
                "insert into cluster.kv values ($1, $2) on conflict (key) do update set value = $2"
            }
            (Some(_), Some(_)) => &format!(
                "update cluster.kv set value = $2 where key = $1 and {VERSION} = $3 {never}"
            ),
            (None, None) if options.if_absent => {
                return Err(unsupported(
                    "delete a key on the condition that it is absent",
                ));
            }
            (None, None) => "delete from cluster.kv where key = $1",
            (None, Some(_)) => {
                &format!("delete from cluster.kv where key = $1 and {VERSION} = $2 {never}")
            }
        };

        let mut parameters = vec![key.as_str().as_bytes()];
        parameters.extend(value);
        parameters.extend(expected);

        Ok(Write {
            sql: format!("{sql} returning {VERSION}"),
            parameters,
        })
    }
}
