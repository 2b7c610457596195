//! Lists what a server has beside `cluster.kv`, so that an export can name it.

use super::connection::{Failure, Pool};
use crate::model::wire::omission::{Omission, OmissionKind};
use crate::stores::Scan;

const OTHER_DATABASES: &str = "select datname from pg_database \
    where datname not in (current_database(), 'template0', 'template1')";

/// A partitioned table stands for its partitions. The objects of users have ids from 16384 on.
const OTHER_TABLES: &str = "select format('%I.%I', nspname, relname) \
    from pg_class c join pg_namespace n on n.oid = relnamespace \
    where c.oid >= 16384 and relkind in ('r', 'p', 'm') and not relispartition and relpersistence <> 't' \
    and (nspname, relname) <> ('cluster', 'kv')";

/// Only the first page has them.
pub(super) async fn find(server: &Pool, scan: &Scan) -> Result<Vec<Omission>, Failure> {
    let mut omissions = Vec::new();
    if !scan.with_omissions || scan.cursor.is_some() {
        return Ok(omissions);
    }

    for (kind, sql) in [
        (OmissionKind::Database, OTHER_DATABASES),
        (OmissionKind::Table, OTHER_TABLES),
    ] {
        let rows = server.query(sql, &[]).await?;
        let names = rows.into_iter().flatten().flatten();
        omissions.extend(names.map(|name| Omission::named(kind, name)));
    }
    Ok(omissions)
}
