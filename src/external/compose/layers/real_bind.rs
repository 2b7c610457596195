//! Lists what a real bind mount shows.
//!
//! Nothing of it is copied, so the size of a file does not matter, and no mount is too large. If the walk ends at the
//! limit of entries, the list still gets the files that may be the program.

use std::collections::BTreeSet;
use std::fs::{self, Metadata};
use std::path::Path;

use super::choosing::Chooser;
use super::walking::{Layer, Listing, Walk};
use crate::external::compose::paths;
use crate::external::programs::{Entry, Files};

pub(super) struct RealBind<'a> {
    target: &'a Path,
    source: &'a Path,
    chooser: Chooser,
}

impl Layer for RealBind<'_> {
    fn chooser(&self) -> &Chooser {
        &self.chooser
    }

    fn copied_bytes(&self, _file: &Metadata) -> u64 {
        0
    }
}

impl<'a> RealBind<'a> {
    pub(super) fn new(target: &'a Path, source: &'a Path) -> RealBind<'a> {
        RealBind {
            target,
            source,
            chooser: Chooser::default(),
        }
    }

    /// `mentions` is the text that may name the program.
    pub(super) fn list(&self, mentions: &str) -> Files {
        let mut listing = Listing::default();
        let walked = Walk::new(self, &mut listing).add(self.target, self.source, 0, false);

        // Of a mount with very many files, the list needs only those that may be the program.
        let is_complete = walked.is_ok() && listing.linked.is_empty();
        if !is_complete {
            self.add_mentioned(mentions, &mut listing.files);
        }
        listing.files
    }

    /// Adds the files that lie directly in a mount, those that `mentions` names, and those in a directory that it names.
    fn add_mentioned(&self, mentions: &str, files: &mut Files) {
        let RealBind { target, source, .. } = *self;

        let words = mentions.split(|c: char| c.is_whitespace() || "\"'():;=&|".contains(c));
        let named = BTreeSet::from_iter(words.chain(["."]).map(|word| paths::join(target, word)));

        for rest in named
            .iter()
            .filter_map(|path| path.strip_prefix(target).ok())
        {
            let origin = paths::join(source, rest);
            let entries = fs::read_dir(&origin).into_iter().flatten().flatten();
            let candidates = entries.map(|entry| entry.path()).chain([origin]);

            for file in candidates.filter(|file| file.is_file()) {
                let inside = paths::join(target, file.strip_prefix(source).unwrap_or(&file));
                files.insert(&inside, Entry::File(file));
            }
        }
    }
}
