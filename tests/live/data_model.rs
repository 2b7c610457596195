//! Plays random commands, crashes and logouts against a model of a cluster's data. It also pastes the hints that it gets.
//! No key may vanish, unless it was in memory at a crash, or `down` has ended its cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use assert_cmd::assert::Assert;
use cluster::internals::base::rng::Rng;

use crate::stop_and_start::{CALM, User, printed};
use crate::support::{Home, quoted};

type Keys = BTreeSet<String>;

struct Directory {
    keys: Keys,
    /// Whether `down` of its cluster may remove it.
    is_kept: bool,
    /// When it was made. The names of kept directories are random, so their order would change the choices of a seed.
    step: usize,
}

enum Running {
    InMemory(Keys),
    On(PathBuf),
}

struct World {
    user: User,
    rng: Rng,
    running: Option<Running>,
    /// The directory that `start` finds.
    record: Option<PathBuf>,
    /// The directories of the stopped clusters whose name an `up` has taken, by their new names.
    renamed: BTreeMap<String, PathBuf>,
    directories: BTreeMap<PathBuf, Directory>,
    /// The lines from hints that did not say "remove". A user may paste them much later.
    hints: Vec<String>,
    steps: usize,
}

impl World {
    fn step(&mut self) {
        self.steps += 1;

        match (self.rng.below(16), self.running.is_some()) {
            (0..=3, true) => self.put(),
            (4..=7, true) => self.stop("cluster stop"),
            (8, true) => self.crash(),
            (0..=1, false) => self.up(None),
            (2..=3, false) => self.up_on_directory(),
            (4..=9, _) => self.start("cluster start"),
            (10, _) => self.down(),
            (11, _) => self.log_out(),
            _ => self.follow_hint(),
        }

        self.check();
    }

    /// Types a line, and keeps its hints.
    fn paste(&mut self, line: &str) -> Assert {
        let result = self.user.paste(line);
        let text = printed(&result);
        println!("$ {line}\n{text}");

        for clause in text.split([';', '\n']) {
            if let Some((purpose, rest)) = clause.split_once(": cluster ")
                && !purpose.contains("remove")
                && purpose != "cluster"
            {
                self.hints.push(format!("cluster {rest}"));
            }
        }
        result
    }

    fn follow_hint(&mut self) {
        let recent = self.hints.len().min(6) as u64;
        if recent == 0 {
            return;
        }
        let line = self.hints[self.hints.len() - 1 - self.rng.below(recent) as usize].clone();

        let words = shlex::split(&line).expect("a command line");
        let words = Vec::from_iter(words.iter().map(String::as_str));
        let data_option = words.windows(2).find(|pair| pair[0] == "--data-dir");
        let directory = data_option.map(|pair| PathBuf::from(pair[1]));

        match (&words[1..], directory) {
            (["logs", ..], _) => {}
            (["stop", ..], _) => self.stop(&line),
            (["start", name], _) if *name != "default" => self.start_beside(name),
            (["start", ..], _) => self.start(&line),
            (["up", "--nodes", "3"], _) => self.up(None),
            (["up", ..], Some(directory)) => self.type_up(&line, Some(directory)),
            _ => panic!("this hint may lose data: {line}"),
        }
    }

    fn put(&mut self) {
        let key = format!("k{}", self.steps);
        self.paste(&format!("cluster put {key} 1")).success();

        self.running_keys().unwrap().insert(key);
    }

    fn up_on_directory(&mut self) {
        let mut choices = Vec::from_iter(self.directories.keys().cloned());
        choices.sort_by_key(|path| self.directories[path].step);
        choices.push(self.user.0.path().join(format!("own-{}", self.steps)));

        let choice = self.rng.below(choices.len() as u64) as usize;
        self.up(Some(choices.swap_remove(choice)));
    }

    fn up(&mut self, directory: Option<PathBuf>) {
        let mut line = format!("cluster up -d --port 0 --control-port 0 {CALM}");
        if let Some(directory) = &directory {
            line += &format!(" --data-dir {}", quoted(directory));
        }

        self.type_up(&line, directory);
    }

    fn type_up(&mut self, line: &str, directory: Option<PathBuf>) {
        let result = self.paste(line);
        if let Some(known) = directory
            .as_ref()
            .and_then(|it| self.directories.get_mut(it))
        {
            known.is_kept = false;
        }
        if self.running.is_some() {
            result.code(1);
            return;
        }
        result.success();

        self.take_name(directory.as_ref());

        let Some(directory) = directory else {
            self.running = Some(Running::InMemory(Keys::new()));
            return;
        };
        if !self.directories.contains_key(&directory) {
            self.add_directory(&directory, Keys::new(), false);
        }
        self.running = Some(Running::On(directory));
    }

    fn take_name(&mut self, directory: Option<&PathBuf>) {
        let mut records = self.record.iter().chain(self.renamed.values());
        let continued = records.find(|known| Some(*known) == directory).cloned();
        self.renamed.retain(|_, known| Some(&*known) != directory);

        let older = std::mem::replace(&mut self.record, continued);
        if let Some(older) = older.filter(|older| Some(older) != directory) {
            let numbered = (2..).map(|number| format!("default-old-{number}"));
            let mut names = std::iter::once("default-old".to_owned()).chain(numbered);
            let name = names.find(|name| !self.renamed.contains_key(name)).unwrap();
            self.renamed.insert(name, older);
        }
    }

    /// Starts a renamed cluster, checks its keys, and ends it.
    fn start_beside(&mut self, name: &str) {
        let Some(directory) = self.renamed.remove(name) else {
            return;
        };

        self.user.says(&format!("start {name}"));
        assert_eq!(self.served_keys(name), self.directories[&directory].keys);

        let result = self.user.run(&format!("down {name}")).success();
        self.note_end(&directory, &result);
    }

    fn stop(&mut self, line: &str) {
        let result = self.paste(line);

        let directory = match self.running.take() {
            None => {
                result.code(3);
                return;
            }
            Some(Running::On(directory)) => directory,
            Some(Running::InMemory(keys)) => {
                let mut found = self.user.kept_directories().into_iter();
                let new = found.find(|it| !self.directories.contains_key(it)).unwrap();
                self.add_directory(&new, keys, true);
                new
            }
        };

        result.success();
        self.record = Some(directory);
    }

    fn start(&mut self, line: &str) {
        let result = self.paste(line);

        if let (None, Some(directory)) = (&self.running, &self.record) {
            self.running = Some(Running::On(directory.clone()));
        }
        result.code(if self.running.is_some() { 0 } else { 3 });
    }

    fn down(&mut self) {
        let result = self.paste("cluster down");
        let existed = self.running.take().is_some() || self.record.is_some();
        let result = result.code(if existed { 0 } else { 3 });

        if let Some(directory) = self.record.take() {
            self.note_end(&directory, &result);
        }
    }

    /// `down` has ended the cluster of `directory`, with this `result`.
    fn note_end(&mut self, directory: &Path, result: &Assert) {
        if !self.directories[directory].is_kept {
            return;
        }

        let path = quoted(directory);
        assert!(printed(result).contains(&format!("removed its data in {path}")));
        self.directories.remove(directory);
        self.hints.retain(|hint| !hint.contains(&path));
    }

    fn crash(&mut self) {
        println!("(a crash)");
        if self.running.take().is_some() {
            self.user.crash();
        }
    }

    fn log_out(&mut self) {
        self.crash();

        println!("(a logout)");
        self.user.paste("rm -rf cluster").success();
    }

    fn add_directory(&mut self, path: &Path, keys: Keys, is_kept: bool) {
        let directory = Directory {
            keys,
            is_kept,
            step: self.steps,
        };
        self.directories.insert(path.to_owned(), directory);
    }

    fn running_keys(&mut self) -> Option<&mut Keys> {
        match self.running.as_mut()? {
            Running::InMemory(keys) => Some(keys),
            Running::On(path) => Some(&mut self.directories.get_mut(path)?.keys),
        }
    }

    fn served_keys(&self, name: &str) -> Keys {
        let keys = self.user.says(&format!("--cluster {name} keys"));
        keys.lines().map(str::to_owned).collect()
    }

    fn check(&mut self) {
        if let Some(expected) = self.running_keys().cloned() {
            assert_eq!(self.served_keys("default"), expected);
        }

        for path in self.directories.keys() {
            assert!(path.is_dir(), "{} is gone", path.display());

            let mut records = self.record.iter().chain(self.renamed.values());
            let has_owner = !self.directories[path].is_kept || records.any(|known| known == path);
            assert!(has_owner, "no command can remove {}", path.display());
        }
        for path in self.user.kept_directories() {
            let is_known = self.directories.contains_key(&path);
            assert!(is_known, "{} is a stray copy", path.display());
        }
    }

    fn open_every_directory(&mut self) {
        self.log_out();

        for name in Vec::from_iter(self.renamed.keys().cloned()) {
            self.start_beside(&name);
        }
        for path in Vec::from_iter(self.directories.keys().cloned()) {
            self.up(Some(path));
            self.check();
            self.down();
        }
    }
}

fn play(seed: u64) {
    println!("seed {seed}");
    let mut world = World {
        user: User(Home::new()),
        rng: Rng::new(seed),
        running: None,
        record: None,
        renamed: BTreeMap::new(),
        directories: BTreeMap::new(),
        hints: Vec::new(),
        steps: 0,
    };

    world.up(None);
    for _ in 0..30 {
        world.step();
    }
    world.open_every_directory();
}

#[test]
fn no_command_and_no_hint_loses_a_key() {
    play(0);
}

#[test]
#[ignore = "it takes minutes"]
fn no_command_and_no_hint_loses_a_key_at_length() {
    (1..40).for_each(play);
}
