//! Keeps other users out of a server. Its superuser can run programs as the user that runs the server.
//!
//! The recipes use the method `password`: the client sends the password over loopback, and the server compares it with
//! a stored SCRAM verifier. That verifier has one iteration, because a random password needs no key stretching, and a
//! sweep logs in thousands of times. The method `scram-sha-256` could not use it: several drivers refuse so few
//! iterations.
//!
//! A data directory of 0.7.0 has the method `trust`. [`require_password`] changes that in the running servers, because
//! a standby can get the password only from its primary.

use std::path::Path;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac_sha256::{HMAC, Hash};
use tokio::time::sleep;

use super::catalog::{finds_rows, run, text};
use super::connection::{Login, Pool, Server};
use crate::base::task::join_few;
use crate::external::stores::contents::{ContentsError, ContentsResult};
use crate::stores::Endpoint;

/// A salt protects only passwords that can be guessed.
const SALT: &[u8] = b"cluster";
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// A standby that lags for longer refuses all logins until it has caught up.
const STANDBY_TIMEOUT: Duration = Duration::from_secs(20);

/// Rewrites `pg_hba.conf`. These options of `copy` leave each line as it is.
const REPLACE_TRUST: &str = r"do $$ begin execute format(
    $copy$ copy (
        select nullif(regexp_replace(line, '^([^#]*\s)trust\M', '\1password'), '')
        from regexp_split_to_table(%L, '\r?\n') line
    ) to %L with (format csv, delimiter e'\x01', quote e'\x02') $copy$,
    pg_read_file(current_setting('hba_file')), current_setting('hba_file')); end $$";

/// Returns what PostgreSQL stores for `password` (RFC 5802, section 3, and RFC 5803).
pub(crate) fn scram_verifier(password: &str) -> String {
    let first_block = [SALT, &1u32.to_be_bytes()].concat();
    let salted_password = HMAC::mac(first_block, password);

    let stored_key = Hash::hash(&HMAC::mac("Client Key", salted_password));
    let server_key = HMAC::mac("Server Key", salted_password);

    format!(
        "SCRAM-SHA-256$1:{}${}:{}",
        STANDARD.encode(SALT),
        STANDARD.encode(stored_key),
        STANDARD.encode(server_key)
    )
}

/// Whether the server in the directory of a node lets anyone in without a password.
pub(crate) fn has_trust_rule(node_directory: &Path) -> bool {
    let rules = std::fs::read_to_string(node_directory.join("data/pg_hba.conf"));

    rules.unwrap_or_default().lines().any(|line| {
        let rule = line.split('#').next().unwrap_or_default();
        rule.split_whitespace().last() == Some("trust")
    })
}

/// Gives `password` to the roles of our recipes, and lets all servers ask for one. It waits for a primary without limit.
///
/// The rules change last, so the next start can finish what an interrupted one has begun.
pub(crate) async fn require_password(endpoints: &[Endpoint], password: &str) -> ContentsResult<()> {
    let pools = pools_of(endpoints, password);
    let verifier = scram_verifier(password);

    set_password(find_primary(&pools).await, &verifier).await?;

    for (endpoint, pool) in endpoints.iter().zip(&pools) {
        await_password(pool, &verifier).await;
        run(pool, REPLACE_TRUST).await?;
        run(pool, "select pg_reload_conf()").await?;
        await_refusal(endpoint).await?;
    }
    Ok(())
}

/// Whether the servers refuse `password`. While none has checked it yet, this waits without limit.
pub(crate) async fn is_refused(endpoints: &[Endpoint], password: &str) -> bool {
    let pools = pools_of(endpoints, password);

    loop {
        let logins = join_few(pools.iter().map(Pool::try_login)).await;

        // A standby that lags may still have an earlier password.
        if logins.contains(&Login::Accepted) {
            return false;
        }
        if logins.contains(&Login::WrongPassword) {
            return true;
        }
        if !logins.contains(&Login::TooEarly) {
            return false;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the statement that gives `role` the password of `verifier`.
pub(crate) fn password_statement(role: &str, verifier: &str) -> String {
    format!("alter role {role} password '{verifier}' valid until 'infinity'")
}

fn pools_of(endpoints: &[Endpoint], password: &str) -> Vec<Pool> {
    let server = |endpoint: &Endpoint| Server::at(&endpoint.dial["client"], Some(password));
    Vec::from_iter(endpoints.iter().map(server).map(Pool::new))
}

async fn find_primary(pools: &[Pool]) -> &Pool {
    loop {
        for pool in pools {
            let is_primary = finds_rows(pool, "select 1 where not pg_is_in_recovery()").await;
            if matches!(is_primary, Ok(true)) {
                return pool;
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn set_password(primary: &Pool, verifier: &str) -> ContentsResult<()> {
    // A pool without other users keeps its one connection, and so these settings.
    run(primary, "set synchronous_commit = local").await?;
    run(primary, "set default_transaction_read_only = off").await?;

    for role in ["postgres", "replicator"] {
        let exists = format!("select 1 from pg_authid where rolname = '{role}'");
        if finds_rows(primary, &exists).await? {
            run(primary, &password_statement(role, verifier)).await?;
        }
    }
    Ok(())
}

/// Waits until a standby has replayed the change of the password.
async fn await_password(pool: &Pool, verifier: &str) {
    const STORED: &str = "select rolpassword from pg_authid where rolname = 'postgres'";
    let began = Instant::now();

    while began.elapsed() < STANDBY_TIMEOUT {
        if matches!(text(pool, STORED).await, Ok(stored) if stored == verifier) {
            return;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The server reads its new rules a moment after it was asked to.
async fn await_refusal(endpoint: &Endpoint) -> ContentsResult<()> {
    let began = Instant::now();

    while began.elapsed() < STANDBY_TIMEOUT {
        let stranger = Pool::new(Server::at(&endpoint.dial["client"], None));
        if run(&stranger, "select 1").await.is_err() {
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }

    let why = format!("{} still asks for no password", endpoint.id);
    Err(ContentsError::Server(why))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rule_that_counts_is_a_trust_rule() {
        let node = tempfile::tempdir().unwrap();
        assert!(!has_trust_rule(node.path()));

        std::fs::create_dir(node.path().join("data")).unwrap();
        for (rules, expected) in [
            ("# CAUTION: trust\nhost all all ::1/128 password\n", false),
            (
                "local all all password\nhost all all ::1/128\ttrust # why\n",
                true,
            ),
        ] {
            std::fs::write(node.path().join("data/pg_hba.conf"), rules).unwrap();
            assert_eq!(has_trust_rule(node.path()), expected, "{rules}");
        }
    }
}
