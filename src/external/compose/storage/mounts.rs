//! Reads the `volumes`, `tmpfs` and `read_only` of a service.
//!
//! An item of `volumes` is `[SOURCE:]TARGET[:MODES]`, or a map of settings. An item of `tmpfs` is `TARGET[:OPTIONS]`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::findings::{Findings, Keys, own_keys};
use crate::external::compose::keys::is_misspelling;
use crate::external::compose::runs::RESULTS;
use crate::external::compose::service::{Volume, items};
use crate::external::compose::{Project, paths, scalars};
use crate::external::programs::mounts::leads_into_own_folder;

const IS_ANONYMOUS: &str = "so it is an anonymous volume, and `down` removes its data";

const OF_ITEM: Keys = Keys {
    prefix: "volumes.",
    read: &[
        "bind",
        "image",
        "read_only",
        "source",
        "target",
        "tmpfs",
        "type",
        "volume",
    ],
    harmless: &["consistency"],
};
const OF_BIND: Keys = Keys {
    prefix: "bind.",
    read: &["create_host_path", "recursive"],
    harmless: &["propagation", "selinux"],
};
const OF_VOLUME: Keys = Keys {
    prefix: "volume.",
    read: &["nocopy", "subpath"],
    harmless: &["labels"],
};
const OF_TMPFS: Keys = Keys {
    prefix: "tmpfs.",
    read: &[],
    harmless: &["mode", "size"],
};
const OF_IMAGE: Keys = Keys {
    prefix: "image.",
    read: &[],
    harmless: &["subpath"],
};

pub(in crate::external::compose) struct Storage {
    pub(in crate::external::compose) volumes: Vec<Volume>,
    pub(in crate::external::compose) tmpfs: Vec<Volume>,
    pub(in crate::external::compose) findings: Findings,
}

struct Item {
    /// Of two items with the same key, Compose keeps the later one. It refuses any other two with one target.
    key: String,
    volume: Volume,
}

/// Its `findings` are those of the current item.
struct Reader<'a> {
    project: &'a mut Project,
    findings: Findings,
}

pub(in crate::external::compose) fn read(entry: &Value, project: &mut Project) -> Storage {
    let mut findings = Findings::default();

    // It protects only the files of the image, and those are a copy here.
    if findings.boolean(entry, "read_only") == Some(true) {
        findings.ignore("read_only");
    }
    if !entry["volumes"].is_array() && !entry["volumes"].is_null() {
        findings.tolerate("`volumes` is no list; begin each mount with a dash");
    }

    let mut volumes = read_list(entry, "volumes", Reader::mount, project, &mut findings);
    let mut tmpfs = read_list(entry, "tmpfs", Reader::tmpfs, project, &mut findings);
    keep_one_for_each_target(&mut volumes, &mut tmpfs, &mut findings);

    for volume in volumes.iter_mut().filter(|volume| volume.is_named()) {
        let declared = project.declared_volumes.get(&volume.name);
        volume.is_tmpfs |= declared.is_some_and(|declared| declared.is_tmpfs);
    }

    Storage {
        volumes,
        tmpfs,
        findings,
    }
}

fn read_list<'a>(
    entry: &Value,
    list: &str,
    read_item: fn(&mut Reader<'a>, &Value) -> Option<Item>,
    project: &'a mut Project,
    findings: &mut Findings,
) -> Vec<Volume> {
    if entry.get(list) == Some(&Value::Null) {
        findings.ignore(format!("the empty `{list}`"));
    }

    let mut reader = Reader {
        project,
        findings: Findings::default(),
    };
    let mut all: Vec<Item> = Vec::new();
    for (index, written) in items(&entry[list]).iter().enumerate() {
        let item = read_item(&mut reader, written);
        let place = format!("entry {} of `{list}`", index + 1);
        findings.add(&place, std::mem::take(&mut reader.findings));

        let Some(item) = item else { continue };
        if let Some(earlier) = all.iter().position(|earlier| earlier.key == item.key) {
            all.remove(earlier);
            reader.project.note(format!(
                "warning: `{list}` names {} twice, and only the later entry counts, as in Docker",
                item.volume.target.display()
            ));
        }
        all.push(item);
    }
    all.into_iter().map(|item| item.volume).collect()
}

/// Keeps the first mount that is no tmpfs, because stored data lies there.
fn keep_one_for_each_target(
    volumes: &mut Vec<Volume>,
    tmpfs: &mut Vec<Volume>,
    findings: &mut Findings,
) {
    let mut targets = BTreeSet::new();
    let mut is_first = |volume: &Volume| {
        let is_new = targets.insert(volume.target.clone());
        if !is_new {
            let target = volume.target.display();
            findings.tolerate(format!("two mounts have the target {target}; remove one"));
        }
        is_new
    };

    volumes.retain(|volume| volume.is_tmpfs || is_first(volume));
    volumes.retain(|volume| !volume.is_tmpfs || is_first(volume));
    tmpfs.retain(is_first);
}

/// Any other source in the short spelling is the name of a volume.
pub(super) fn is_path(source: &str) -> bool {
    source.starts_with(['.', '/', '~'])
}

fn as_line(written: &Value) -> Option<&str> {
    written.as_str().filter(|line| !line.contains('\0'))
}

fn may_mean_read_only(key: &str, value: &Value) -> bool {
    let is_off =
        value.is_null() || value == "" || value == "0" || scalars::boolean(value) == Some(false);

    match key {
        "mode" => value == "ro",
        "read_only" | "ro" => !is_off,
        _ => !is_off && is_misspelling(key, "read_only"),
    }
}

/// Whether the machine has mounted another file system inside `folder`.
fn has_mount_below(folder: &Path) -> bool {
    let Ok(folder) = folder.canonicalize() else {
        return false;
    };

    let table = std::fs::read("/proc/self/mounts").unwrap_or_default();
    let table = String::from_utf8_lossy(&table);
    let written = table.lines().filter_map(|line| line.split(' ').nth(1));
    let mut points = written.map(|point| PathBuf::from(point.replace(r"\040", " ")));
    points.any(|point| point != folder && point.starts_with(&folder))
}

impl Reader<'_> {
    fn mount(&mut self, written: &Value) -> Option<Item> {
        if written.is_object() {
            return self.long(written);
        }

        let Some(line) = as_line(written) else {
            self.findings
                .object("it is no text; write it as ./data:/data");
            return None;
        };
        Some(self.short(line))
    }

    fn tmpfs(&mut self, written: &Value) -> Option<Item> {
        let line = as_line(written).unwrap_or_default();
        let (target, options) = line.split_once(':').unwrap_or((line, ""));
        if paths::join("/", target) == Path::new("/") {
            self.findings
                .tolerate("it names no folder, so it has no effect; write it as /tmp");
            return None;
        }

        let mut volume = self.empty_volume_at(target);
        volume.is_tmpfs = true;
        for option in options.split(',') {
            match option {
                "" => {}
                "ro" | "rw" => volume.is_read_only = option == "ro",
                _ => self.findings.ignore(format!("the tmpfs option {option}")),
            }
        }

        let key = line.split('=').next().unwrap_or(line).to_owned();
        Some(Item { key, volume })
    }

    fn short(&mut self, line: &str) -> Item {
        let fields = Vec::from_iter(line.split(':'));
        if line.starts_with(':') {
            self.findings.tolerate(format!(
                "{line:?} has no source, {IS_ANONYMOUS}; set its variables"
            ));
        } else if fields.len() > 3 || fields.contains(&"") {
            self.findings.tolerate(format!(
                "{line:?} has an empty part or too many colons; write it as ./data:/data:ro, and set its variables"
            ));
        }

        let (source, rest) = line.split_once(':').unwrap_or(("", line));
        let (target, modes) = rest.split_once(':').unwrap_or((rest, ""));
        let mut volume = self.empty_volume_at(target);
        source.clone_into(&mut volume.name);

        if is_path(source) {
            volume.source = Some(self.on_machine(source));
        } else if source.len() == 1 && source.chars().all(char::is_alphabetic) {
            self.project.note(format!(
                "warning: Docker takes `{source}:` for a drive of Windows, and cluster takes it for a volume; choose a longer name"
            ));
        }

        for mode in modes.split([',', ':']) {
            match mode {
                "" => {}
                "ro" | "rw" => volume.is_read_only = mode == "ro",
                "nocopy" => volume.is_nocopy = volume.source.is_none(),
                // Compose also ignores a mode that it does not know.
                _ => self.findings.ignore(format!("the mount mode {mode}")),
            }
        }

        let key = volume.target.to_string_lossy().into_owned();
        Item { key, volume }
    }

    fn long(&mut self, item: &Value) -> Option<Item> {
        self.findings.check_keys(item, &OF_ITEM);
        let Some(target) = self.findings.text(item, "target") else {
            self.findings.object("it has no `target`; add one");
            return None;
        };

        if !item["source"].is_null() && as_line(&item["source"]).is_none() {
            self.findings
                .object("its `source` is no text; write a path or the name of a volume");
        }

        let mut volume = self.empty_volume_at(target);
        let source = self.findings.text(item, "source").unwrap_or_default();
        source.clone_into(&mut volume.name);
        volume.is_read_only = self.is_read_only(item);

        let kind = self.findings.text(item, "type").unwrap_or_default();
        self.check_sections(item, kind);
        match kind {
            "bind" if item["source"].is_null() => self
                .findings
                .tolerate(format!("it has no `source`, {IS_ANONYMOUS}; add one")),
            "bind" => self.complete_bind(&item["bind"], &mut volume),
            "volume" => self.complete_volume(&item["volume"], &mut volume),
            "tmpfs" => self.complete_tmpfs(&mut volume),
            _ => self.findings.tolerate(format!(
                "its `type` is {kind:?}, so it counts as a volume; write bind, volume or tmpfs"
            )),
        }

        let key = target.to_owned();
        Some(Item { key, volume })
    }

    /// A mistake in this setting must not let a service change the files that it should protect.
    fn is_read_only(&mut self, item: &Value) -> bool {
        if let Some(is_read_only) = self.findings.boolean(item, "read_only") {
            return is_read_only;
        }

        let may_be_meant = own_keys(item).any(|key| may_mean_read_only(key, &item[key]));
        if may_be_meant {
            self.findings
                .warn("it counts as read-only; to let the service write, set `read_only: false`");
        }
        may_be_meant
    }

    /// Docker uses only the section that has the name of the `type`.
    fn check_sections(&mut self, item: &Value, kind: &str) {
        for (name, keys) in [
            ("bind", OF_BIND),
            ("image", OF_IMAGE),
            ("tmpfs", OF_TMPFS),
            ("volume", OF_VOLUME),
        ] {
            let section = self.findings.map(item, name);
            self.findings.check_keys(section, &keys);

            if name == kind {
                continue;
            }
            for key in own_keys(section) {
                self.findings.ignore(format!("{name}.{key}"));
            }
        }
    }

    fn complete_bind(&mut self, options: &Value, volume: &mut Volume) {
        if volume.name.is_empty() {
            let why = "its `source` is empty, which would mount your whole project; write a path, and set its variables";
            return self.findings.object(why);
        }

        let path = self.on_machine(&volume.name);
        let may_create = self.findings.boolean(options, "create_host_path");
        if may_create == Some(false) && !path.exists() {
            self.findings.tolerate(format!(
                "{} does not exist, and `create_host_path` is false; make it first",
                path.display()
            ));
        }
        self.check_recursive(options, &path, volume);
        volume.source = Some(path);

        let label = self.findings.text(options, "selinux");
        if label.is_some_and(|label| !label.eq_ignore_ascii_case("z")) {
            self.findings
                .tolerate("`selinux` has an unknown value; write z or Z");
        }
    }

    /// A real mount always shows the file systems that are mounted below its source.
    fn check_recursive(&mut self, options: &Value, source: &Path, volume: &Volume) {
        let can_write = self.project.is_private && !volume.is_read_only;

        match self.findings.text(options, "recursive") {
            None => {}
            Some("disabled") if can_write && has_mount_below(source) => {
                self.findings.object(format!(
                    "`recursive: disabled` is not supported, so the service could change what is \
                    mounted below {}; mount a smaller folder",
                    source.display()
                ))
            }
            Some("disabled" | "enabled" | "readonly" | "writable") => {
                self.findings.ignore("bind.recursive");
            }
            Some(_) => self
                .findings
                .tolerate("`recursive` has an unknown value; remove it"),
        }
    }

    fn complete_volume(&mut self, options: &Value, volume: &mut Volume) {
        volume.is_nocopy = self.findings.boolean(options, "nocopy") == Some(true);

        let subpath = self.findings.text(options, "subpath").unwrap_or_default();
        if !["", "."].contains(&subpath) {
            volume.subpath = Some(paths::join("/", subpath));
            let why = "`subpath` has no effect, so the service gets the whole volume; declare one volume for each part";
            self.findings.warn(why);
        }
    }

    fn complete_tmpfs(&mut self, volume: &mut Volume) {
        volume.is_tmpfs = true;

        if !std::mem::take(&mut volume.name).is_empty() {
            self.findings.tolerate("a tmpfs has no `source`; remove it");
        }
    }

    fn empty_volume_at(&mut self, written: &str) -> Volume {
        let target = paths::join("/", written);
        if target == Path::new("/") {
            self.findings.object(format!(
                "its target is {written:?}; write a whole path below /, such as /data"
            ));
        } else if !written.starts_with('/') {
            self.findings.tolerate(format!(
                "its target {written:?} counts as {}; write a whole path",
                target.display()
            ));
        }

        Volume {
            target,
            ..Volume::default()
        }
    }

    /// Returns the whole path of the source of a bind mount.
    fn on_machine(&mut self, source: &str) -> PathBuf {
        let directory = &self.project.directory;
        let path = match (source.strip_prefix('~'), self.project.variables.get("HOME")) {
            (Some(inside), Some(home)) => paths::join(home, inside.trim_start_matches('/')),
            _ => paths::join(directory, source),
        };

        if leads_into_own_folder(&path, &directory.join(RESULTS)) {
            self.findings.object(format!(
                "{source} leads into {RESULTS}, which no service may reach; mount a volume by its name"
            ));
        }
        path
    }
}
