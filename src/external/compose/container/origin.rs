//! Computes the hashes by which `up` knows whether a service has changed.
//!
//! The records of stopped projects have these hashes. So a change of what they cover replaces the user's containers.

use std::fmt::Debug;
use std::hash::Hash;

use crc32fast::Hasher;
use serde_json::{Value, json};
use tracing::debug;

use super::{Container, Unfit};
use crate::external::compose::Project;
use crate::external::compose::dockerfile::{self, Image};
use crate::external::compose::layers::ImageFiles;
use crate::external::compose::plan::Digest;
use crate::external::compose::service::{DeclaredService, Volume};
use crate::external::programs::{Origin, Restart, Source};

/// `files` count even where a mount will hide them.
pub(super) fn of(
    service: &DeclaredService,
    image: &Image,
    files: &ImageFiles,
    project: &Project,
) -> Origin {
    if !project.only_runs {
        return Origin::default();
    }

    let configuration = configuration(service, project);
    log_settings(service, &configuration);

    Origin {
        image: hash_image(service, image, files),
        configuration: digest(&configuration),
    }
}

/// `scripts/bench merge` compares these lines for two spellings of a project. They have hashes, because a value may be
/// a secret.
fn log_settings(service: &DeclaredService, configuration: &Value) {
    let hash = |setting: &dyn Debug| digest(&format!("{setting:?}").into());
    let build = service.build.as_ref();

    debug!(
        service = service.name,
        configuration = digest(configuration),
        build = hash(&build.map(|build| (&build.original_context, &build.args))),
        dependencies = hash(&service.settings.dependencies),
        healthcheck = hash(&service.healthcheck),
        "the file has these settings"
    );
}

impl Container {
    /// Returns the hash of the image of a service, without a look at its mounts.
    pub(in crate::external::compose) fn image_of(
        service: &DeclaredService,
        project: &mut Project,
    ) -> Result<Digest, Unfit> {
        let Some(build) = &service.build else {
            return Ok(0);
        };

        let image = dockerfile::image(build)?;
        let mut container = Container::without_files(service, &image, None, project)?;
        let layers = container.gather_layers(service, &image, project)?;
        Ok(hash_image(service, &image, &layers))
    }
}

fn hash_image(service: &DeclaredService, image: &Image, files: &ImageFiles) -> Digest {
    let Some(build) = &service.build else {
        return 0;
    };

    let checksum = match &build.image {
        // The name of a layer is a hash of all that has made it.
        Some(built) => {
            let mut hasher = Hasher::new();
            built.root.file_name().hash(&mut hasher);
            hasher.finalize()
        }
        None => files.checksum(),
    };

    let volumes = Vec::from_iter(image.volumes.iter().map(|path| path.to_string_lossy()));
    let workdir = image.workdir.to_string_lossy();
    let settings = json!([
        image.base,
        image.entrypoint,
        image.command,
        image.env,
        image.exposed,
        workdir,
        volumes
    ]);
    Origin::with_files(digest(&settings), checksum)
}

/// Lists what the Compose file says about a container. The shell counts only where the file names its variables.
fn configuration(service: &DeclaredService, project: &Project) -> Value {
    let settings = &service.settings;
    let dockerfile = service
        .build
        .as_ref()
        .map(|build| (&build.file_name, &build.target));
    let ports = Vec::from_iter(
        service
            .ports
            .iter()
            .map(|port| (port.target, port.published)),
    );

    let mut mounts = Vec::from_iter(
        service
            .mounts()
            .map(|volume| mount(volume, project).to_string()),
    );
    mounts.sort();

    let restart = match settings.restart {
        Restart::No => json!(false),
        Restart::Always | Restart::UnlessStopped => json!(true),
        Restart::OnFailure { most } => json!(most),
    };

    json!([
        [service.image, dockerfile],
        [service.entrypoint, service.command, service.working_dir],
        [service.env, mounts, ports],
        [service.hosts, service.links, settings.networks],
        [restart, settings.stop_grace, settings.keeps_input],
    ])
}

fn mount(volume: &Volume, project: &Project) -> Value {
    let source = match project.source_of(volume) {
        _ if volume.is_tmpfs => json!("tmpfs"),
        Source::Anonymous => json!("anonymous"),
        Source::Named(_) => json!(["volume", project.volume_name(&volume.name).full]),
        Source::External(name) => json!(["external", name]),
        Source::Bind(path) => {
            // The user may move the project.
            let inside = path.strip_prefix(&project.directory).unwrap_or(&path);
            json!(["bind", inside.to_string_lossy()])
        }
    };

    let target = volume.target.to_string_lossy();
    json!([target, source, volume.is_read_only, volume.is_nocopy])
}

fn digest(value: &Value) -> Digest {
    let hash = hmac_sha256::Hash::hash(value.to_string().as_bytes());
    Digest::from_be_bytes(*hash.first_chunk().expect("the hash has 32 bytes"))
}
