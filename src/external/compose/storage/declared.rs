//! Reads the top-level `volumes`. A volume with a `name` is the same one under any key.

use anyhow::{Result, bail};
use serde_json::Value;

use super::findings::{Findings, Keys, own_keys};
use super::mounts::is_path;
use crate::external::compose::keys::is_misspelling;
use crate::external::compose::service::has_active_profile;
use crate::external::compose::{Project, scalars};
use crate::external::programs::Source;

const OF_VOLUME: Keys = Keys {
    prefix: "volume.",
    read: &["driver", "driver_opts", "external", "name"],
    harmless: &["labels"],
};
const OF_EXTERNAL: Keys = Keys {
    prefix: "external.",
    read: &["name"],
    harmless: &[],
};
const USE_A_FOLDER: &str = "so the data is in .cluster-build; to choose its location, mount a directory such as ./data:/data";

pub(in crate::external::compose) struct DeclaredVolume {
    /// `Named` or `External`.
    pub(in crate::external::compose) source: Source,
    /// See [`Mount::former_name`](crate::external::programs::Mount::former_name).
    pub(in crate::external::compose) former_name: Option<String>,
    /// Otherwise Docker puts the name of the project before the key.
    pub(in crate::external::compose) has_name: bool,
    /// Docker loses its files with the last container that mounts it. We do so only if there is one.
    pub(super) is_tmpfs: bool,
    pub(super) findings: Findings,
}

impl Project {
    /// Fills `declared_volumes`. This fails only if a `name` or an `external` needs a variable that is not set.
    pub(in crate::external::compose) fn declare_volumes(&mut self, file: &Value) -> Result<()> {
        let volumes = &file["volumes"];
        if file.get("volumes").is_some() && !volumes.is_object() {
            let warning = "warning: the top-level `volumes` is no map, so it declares nothing; write `NAME:` for each volume";
            self.note(warning.to_owned());
        }

        for (key, entry) in volumes.as_object().into_iter().flatten() {
            let mut findings = Findings::default();
            let entry = self.with_variables(entry, &mut findings)?;
            self.note_number_as_name(&entry);
            self.declared_volumes
                .insert(key.clone(), read(key, &entry, findings));
        }

        self.forget_former_names_in_use();
        self.find_tmpfs_volumes(file);
        Ok(())
    }

    fn find_tmpfs_volumes(&mut self, file: &Value) {
        let mut keys = Vec::from_iter(self.declared_volumes.keys().cloned());
        keys.retain(|key| file["volumes"][key]["driver_opts"]["type"] == "tmpfs");
        if keys.is_empty() {
            return;
        }

        let mounted = self.mounted_volumes(file, |_| true);
        for (key, declared) in &mut self.declared_volumes {
            let mounts = mounted.iter().filter(|source| **source == declared.source);
            match mounts.count() {
                _ if !keys.contains(key) => {}
                0 | 1 => declared.is_tmpfs = true,
                _ => declared.findings.warn(
                    "this tmpfs has several mounts, so it keeps its files when all its services stop, unlike in Docker",
                ),
            }
        }
    }

    /// Returns the names of the volumes that `down -v` removes.
    pub(in crate::external::compose) fn removable_volumes(
        &mut self,
        file: &Value,
    ) -> Result<Vec<String>> {
        self.declare_volumes(file)?;

        for (key, declared) in &self.declared_volumes {
            if let Some(why) = declared.findings.objections.first() {
                bail!("volume {key}: {why}{}", self.remark_on_data());
            }
        }

        let mut names = self.own_volume_names();
        let active = self.active_services(file);
        let of_active = self.mounted_volumes(file, |service| active.iter().any(|it| it == service));

        // Compose does not see a volume that no active service mounts.
        names.retain(|name| {
            let source = Source::Named(name.clone());
            of_active.contains(&source)
        });

        for declared in self.declared_volumes.values() {
            if declared.findings.keeps_volume {
                names.retain(|name| declared.source != Source::Named(name.clone()));
            }
        }
        Ok(names)
    }

    /// Adds each volume that `file` mounts to its top-level `volumes`. A path stays out, because it means a bind mount.
    pub(in crate::external::compose) fn add_undeclared_volumes(&mut self, file: &mut Value) {
        // The misspelled key may declare them as external.
        if own_keys(file).any(|key| is_misspelling(key, "volumes")) {
            return;
        }

        let mut declared = file["volumes"].as_object().cloned().unwrap_or_default();
        for (_, entry) in self.service_entries(file) {
            for volume in super::read(&entry, self).volumes {
                if volume.is_named() && !is_path(&volume.name) {
                    declared.entry(volume.name).or_insert(Value::Null);
                }
            }
        }
        file["volumes"] = Value::Object(declared);
    }

    /// Returns the services whose profiles are on.
    pub(in crate::external::compose) fn active_services(&mut self, file: &Value) -> Vec<String> {
        let mut services = self.service_entries(file);
        services.retain(|(_, entry)| has_active_profile(entry, self).unwrap_or(true));
        services.into_iter().map(|(name, _)| name).collect()
    }

    fn mounted_volumes(&mut self, file: &Value, is_chosen: impl Fn(&str) -> bool) -> Vec<Source> {
        let mut sources = Vec::new();

        for (_, entry) in self
            .service_entries(file)
            .iter()
            .filter(|(name, _)| is_chosen(name))
        {
            let volumes = super::read(entry, self).volumes;
            sources.extend(volumes.iter().map(|volume| self.source_of(volume)));
        }
        sources
    }

    /// A variable that is not set must not keep the user from ending a project, so such a text stays as it is.
    fn service_entries(&mut self, file: &Value) -> Vec<(String, Value)> {
        let mut services = Vec::new();

        for (name, entry) in file["services"].as_object().into_iter().flatten() {
            let mut entry = entry.clone();
            for setting in entry
                .as_object_mut()
                .into_iter()
                .flat_map(|map| map.values_mut())
            {
                self.interpolate(setting).unwrap_or_default();
            }
            services.push((name.clone(), entry));
        }
        services
    }

    /// Returns the names of the declared volumes that are not external.
    fn own_volume_names(&self) -> Vec<String> {
        let mut names = Vec::new();
        for declared in self.declared_volumes.values() {
            if let Source::Named(name) = &declared.source
                && !names.contains(name)
            {
                names.push(name.clone());
            }
        }
        names
    }

    fn with_variables(&mut self, entry: &Value, findings: &mut Findings) -> Result<Value> {
        let mut entry = entry.clone();

        for (key, value) in entry.as_object_mut().into_iter().flatten() {
            match self.interpolate(value) {
                // Without these two, we cannot tell which volume the user means.
                Err(why) if key == "name" || key == "external" => return Err(why),
                Err(why) => findings.tolerate(format!("{why:#}")),
                Ok(()) => {}
            }
        }
        Ok(entry)
    }

    /// By now, `name: 12` and `name: "12"` are the same text.
    fn note_number_as_name(&mut self, entry: &Value) {
        let names = [&entry["name"], &entry["external"]["name"]];

        for name in names.into_iter().filter_map(Value::as_str) {
            if scalars::whole_number::<i64>(name).is_some() {
                self.note(format!(
                    "note: the name {name} of a volume is a number, which Docker accepts only in quotes"
                ));
            }
        }
    }

    /// The folder with such a name belongs to a volume of the project.
    fn forget_former_names_in_use(&mut self) {
        let in_use = self.own_volume_names();
        for declared in self.declared_volumes.values_mut() {
            declared.former_name.take_if(|name| in_use.contains(name));
        }
    }
}

fn read(key: &str, entry: &Value, mut findings: Findings) -> DeclaredVolume {
    if !entry.is_object() && !entry.is_null() {
        findings.tolerate("it needs a map of settings, or nothing, after its colon");
    }
    findings.check_keys(entry, &OF_VOLUME);
    check_driver(entry, &mut findings);
    check_protection(entry, &mut findings);

    let name = findings.text(entry, "name").filter(|name| !name.is_empty());
    let own_name = name.unwrap_or(key).to_owned();
    if !is_external(entry, &mut findings) {
        return DeclaredVolume {
            source: Source::Named(own_name),
            former_name: None,
            has_name: name.is_some(),
            is_tmpfs: false,
            findings,
        };
    }

    let inner_name = external_name(entry, name, &mut findings);
    let was_misread = entry["external"] != true;
    DeclaredVolume {
        source: Source::External(inner_name.unwrap_or(&own_name).to_owned()),
        former_name: was_misread.then_some(own_name),
        has_name: true,
        is_tmpfs: false,
        findings,
    }
}

/// A value that we cannot read counts as true, so that no command removes the volume.
fn is_external(entry: &Value, findings: &mut Findings) -> bool {
    match entry.get("external") {
        None => false,
        Some(Value::Object(_)) => true,
        Some(_) => findings.boolean(entry, "external").unwrap_or(true),
    }
}

/// Checks an external volume, and returns the name of the older spelling `external: {name: NAME}`.
fn external_name<'a>(
    entry: &'a Value,
    name: Option<&str>,
    findings: &mut Findings,
) -> Option<&'a str> {
    if let Some(other) = own_keys(entry).find(|key| !["external", "name"].contains(key)) {
        findings.tolerate(format!(
            "an external volume cannot have `{other}`; remove one of the two"
        ));
    }

    let external = &entry["external"];
    findings.check_keys(external, &OF_EXTERNAL);
    let inner = findings.text(external, "name")?;
    if name.is_some_and(|name| name != inner) {
        findings.tolerate("`name` and `external.name` differ; keep only `name`");
    }
    Some(inner).filter(|inner| !inner.is_empty())
}

/// A driver keeps the files at another place, where they may outlive `down -v`.
fn check_driver(entry: &Value, findings: &mut Findings) {
    let driver = findings.text(entry, "driver").unwrap_or_default();
    if !["", "local"].contains(&driver) {
        findings.keeps_volume = true;
        findings.warn(format!("`driver: {driver}` has no effect, {USE_A_FOLDER}"));
    }

    let options = findings.map(entry, "driver_opts");
    let has_options = options.as_object().is_some_and(|all| !all.is_empty());
    if has_options && options["type"] != "tmpfs" {
        findings.keeps_volume = true;
        findings.warn(format!("`driver_opts` has no effect, {USE_A_FOLDER}"));
    }
}

/// `db: external` and `extern: true` show that the user wants to keep the data.
fn check_protection(entry: &Value, findings: &mut Findings) {
    let is_misspelled = |key: &str| {
        OF_VOLUME
            .read
            .iter()
            .any(|known| is_misspelling(key, known))
    };
    findings.keeps_volume |=
        entry.is_string() || entry.is_array() || own_keys(entry).any(is_misspelled);

    if findings.keeps_volume {
        findings.warn("`down -v` keeps this volume, because that setting may protect its data");
    }
}
