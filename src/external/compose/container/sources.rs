//! Follows a file of a container back through `COPY` to the user's own file.
//!
//! A built image has its files in `.cluster-build`. No message names those, because the next build replaces them.

use std::path::{Path, PathBuf};

use super::Container;
use crate::external::compose::dockerfile::{Copied, Image};
use crate::external::compose::runs::RESULTS;
use crate::external::compose::service::DeclaredService;
use crate::external::compose::{paths, patterns};

pub(super) fn of(service: &DeclaredService, image: &Image) -> Vec<Copied> {
    let Some(build) = &service.build else {
        return Vec::new();
    };

    let mut copies = image.copies.clone();
    for copy in &mut copies {
        copy.origin = paths::moved(&copy.origin, &build.context, &build.original_context);
    }
    copies
}

impl Container {
    /// Names the file that the container has at `inside`, and this machine at `origin`.
    pub(in crate::external::compose) fn name_file(&self, inside: &Path, origin: &Path) -> String {
        if origin.iter().all(|name| name != RESULTS) {
            return origin.display().to_string();
        }

        // A later `COPY` replaces the files of an earlier one.
        let mut copies = self.sources.iter().rev();
        match copies.find_map(|copy| source_in(copy, inside)) {
            Some(source) => source.display().to_string(),
            None => format!("the built file {}", inside.display()),
        }
    }
}

fn source_in(copy: &Copied, inside: &Path) -> Option<PathBuf> {
    for origin in patterns::expand(&copy.origin) {
        for is_into_directory in [false, true] {
            let place = copy.place(&origin, is_into_directory);
            let source = inside
                .strip_prefix(place)
                .map(|rest| paths::join(&origin, rest));

            if let Ok(source) = source
                && source.is_file()
            {
                return Some(source);
            }
        }
    }
    None
}
