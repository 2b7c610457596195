//! Finds out which keys a user may read. etcd refuses a whole range if the user may not read one of its keys, so scans
//! and counts must stay within the permissions.

use serde_json::json;

use super::connection::{Call, Connection, Credentials};
use super::failure::{Failure, Refusal};
use super::json::{Range, User, UserRole, encode};
use super::key_range::KeyRange;
use crate::base::text::join_names;

/// Returns sorted ranges. Fails if etcd requires a user, and there is none.
pub(super) async fn readable_keys(
    connection: &Connection,
    credentials: Option<&Credentials>,
) -> Result<Vec<KeyRange>, Failure> {
    let Some(credentials) = credentials else {
        let count_one = json!({ "key": encode([0]), "serializable": true, "count_only": true });
        let call = Call::new("kv/range", count_one);
        connection.call::<Range>(call).await?;
        return Ok(vec![KeyRange::all()]);
    };

    let count_all = Call::new("kv/range", KeyRange::all().count_request());
    match connection.call::<Range>(count_all).await {
        Ok(_) => Ok(vec![KeyRange::all()]),
        Err(Failure::Refused(Refusal::Denied, _)) => {
            granted_keys(connection, &credentials.user).await
        }
        Err(failure) => Err(failure),
    }
}

/// Every user may look at their own roles.
async fn granted_keys(connection: &Connection, user: &str) -> Result<Vec<KeyRange>, Failure> {
    let call = Call::new("auth/user/get", json!({ "name": user }));
    let User { roles } = connection.call(call).await?;

    let mut ranges = Vec::new();
    for role in roles {
        let call = Call::new("auth/role/get", json!({ "role": role }));
        let UserRole { perm } = connection.call(call).await?;

        let reads = perm.iter().filter(|permission| permission.kind != "WRITE");
        ranges.extend(reads.map(KeyRange::permitted_by));
    }
    Ok(KeyRange::merge(ranges))
}

/// Returns a warning, unless the user may read all keys.
pub(super) fn describe_limits(readable: &[KeyRange]) -> Option<String> {
    if readable == [KeyRange::all()] {
        return None;
    }
    if readable.is_empty() {
        return Some("the user may read no keys".to_owned());
    }

    let ranges: Vec<_> = readable.iter().map(KeyRange::to_string).collect();
    Some(format!(
        "the user may read only {}; status, keys and export see no other keys",
        join_names(&ranges)
    ))
}
