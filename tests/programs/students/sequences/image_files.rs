//! Each service overwrites one file of its image, and removes another. Only a new container has the originals again.

use std::collections::BTreeMap;

use crate::docker_model::Name;
use crate::docker_model::engine::Container;
use crate::students::volume_project::Project;

pub const DATABASE: Name = "db.json";
pub const ORIGINAL: &str = "original";
pub const REMOVED: Name = "first-start";

/// A service runs this at each start. It counts how often the file was there.
pub fn removal_script() -> String {
    format!("if [ -e {REMOVED} ]; then rm {REMOVED}; printf x >>removals; fi")
}

#[derive(Default)]
pub struct ImageFiles {
    /// The last text of the database, by the identity of the container.
    databases: BTreeMap<(Name, usize), String>,
    writes: usize,
}

impl ImageFiles {
    pub fn check(&self, project: &Project, service: Name, container: &Container) {
        let written = self.databases.get(&(service, container.created));
        let expected = written.map_or(ORIGINAL, String::as_str);
        let found = project.get(service, &format!("/app/{DATABASE}"));
        assert_eq!(found, expected, "{DATABASE} of {service}");

        let removals = project.get(service, "/app/removals");
        assert_eq!(removals, "x", "{service} must find {REMOVED} once");
    }

    pub fn write(&mut self, project: &Project, service: Name, container: &Container) {
        self.writes += 1;

        // The size must not give the change away.
        let text = format!("{:0width$}", self.writes, width = ORIGINAL.len());
        project.put(service, &format!("/app/{DATABASE}"), &text);
        self.databases.insert((service, container.created), text);
    }
}
