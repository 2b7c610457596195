//! Warns if an installed database will not write to its volume.
//!
//! An image such as `bitnami/redis` has a script that chooses the folder of the data. Here only the server runs, so it
//! writes to its working directory, or to a path in its arguments or its own variables.

use std::path::{Path, PathBuf};

use super::images::Database;
use crate::external::compose::container::Container;
use crate::external::compose::{Project, paths};
use crate::external::programs::Source;

pub(super) fn warn(container: &Container, project: &mut Project) {
    let Some(server) = container.server else {
        return;
    };
    let Some(database) = &server.database else {
        return;
    };

    // A script or a file of settings may name any folder.
    let settings = settings_of(container, database);
    let has_file = settings
        .iter()
        .any(|path| paths::has_ending(path, &["conf", "yaml", "yml"]));
    if has_file || !Path::new(&container.command[0]).ends_with(server.program()) {
        return;
    }

    for mount in &container.files.mounts {
        let should_last =
            mount.holds_data && !mount.is_read_only && mount.source != Source::Anonymous;
        // By default, etcd makes the folder NAME.etcd.
        let is_used = paths::has_ending(&mount.target, &["etcd"])
            || settings.iter().any(|path| path.starts_with(&mount.target));

        if should_last && !is_used {
            let target = mount.target.display();
            project.note(format!(
                "warning: service {}: the volume at {target} gets no data, \
                because your installed {} writes elsewhere, so `down` can remove the data; \
                the `command` of that service needs `{} {target}`",
                container.name,
                server.program(),
                database.folder_option
            ));
        }
    }
}

/// Returns each argument and each variable of the server as a path, and its working directory.
fn settings_of(container: &Container, database: &Database) -> Vec<PathBuf> {
    let arguments = container.command.iter().skip(1);
    let mut values = Vec::from_iter(arguments.flat_map(|word| word.split(['=', ' '])));
    values.push(".");

    for (name, value) in &container.env {
        if database
            .variable_prefix
            .is_some_and(|prefix| name.starts_with(prefix))
        {
            values.push(value);
        }
    }

    let as_path = |value| paths::join(&container.workdir, value);
    values.into_iter().map(as_path).collect()
}
