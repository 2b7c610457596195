//! Finds the volumes that services would share in Docker.

use std::collections::BTreeMap;

use super::{DeclaredService, Volume};
use crate::external::compose::{Project, paths};

/// Warns of each volume that several services write to, unless `except` has its name.
pub(in crate::external::compose) fn warn_of_shared_volumes<'a>(
    services: impl IntoIterator<Item = &'a DeclaredService>,
    except: &[&str],
    project: &mut Project,
) {
    let mut first_users: BTreeMap<&str, &str> = BTreeMap::new();

    for service in services {
        for volume in &service.volumes {
            let name = volume.name.as_str();
            if !may_carry_messages(volume) || except.contains(&name) {
                continue;
            }

            let first_user = *first_users.entry(name).or_insert(service.name.as_str());
            if first_user != service.name {
                project.note(format!(
                    "warning: in Docker the services share the volume {name}, and here each node has its own"
                ));
            }
        }
    }
}

/// Programs may talk through a volume that they share. A mount of the project's code says nothing about that.
fn may_carry_messages(volume: &Volume) -> bool {
    let is_data = volume.source.is_none() || paths::looks_like_data(&volume.target);
    let is_anonymous = volume.name.is_empty();
    is_data && !volume.is_read_only && !is_anonymous
}
