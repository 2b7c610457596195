//! Fits the words of a refused line to one command. For `get`, the words `a --port 4002 -w json` become
//! `a --json --from node-2`.
//!
//! A flag that the command has stays. Another flag is renamed, or names a node, or is left out. The rules ask clap what
//! the command takes, so they also hold for a new command.
//!
//! A word that is left out may be the one that limits a change, as in `down --dry-run`. So a command that changes
//! something then gets no line at all.

use clap::{Arg, Command};

use super::{habits, nodes, spelling};
use crate::base::shell::CommandLine;

/// Stands in a template for all operands of the user.
pub(super) const ALL_OPERANDS: &str = "…";

/// Flags of other programs, and the flag that does the same here.
const RENAMED: [(&str, &str); 9] = [
    ("replicas scale count size members servers", "nodes"),
    ("p publish", "port"),
    ("name project-name context", "cluster"),
    ("daemon daemonize background", "detach"),
    ("v volume dir data", "data-dir"),
    ("lines last limit", "tail"),
    ("t time duration", "for"),
    ("t command-timeout", "timeout"),
    ("image", "engine"),
];

/// Flags whose value may name a node, also by its number.
const NODE_FLAGS: &str =
    "node n id port p endpoints endpoint host server url u to from at on via target replica";
/// Flags whose value may be `json`.
const FORMAT_FLAGS: &str = "w write-out o output format";
/// Flags whose value may be the file that our command takes as its operand.
const FILE_FLAGS: &str = "o output out f file i input";
/// Other flags that take a value, in other programs or in other commands of ours.
const VALUE_FLAGS: &str =
    "s signal filter lease rev limit ttl user password pass cacert cert key pattern until lang";
/// Words that stand before a node in `get a from node 2`.
const FILLERS: &str = "from to on at in via node port";

/// These commands change nothing, so their line may lack any word.
const READ_ONLY: &str =
    "status wait get keys faults lost watch logs ls engines manual completions check sim open";
/// Without one of these flags of other programs, no command changes more.
const HARMLESS_FLAGS: &str =
    "f force y yes 9 kill sigkill a attach i t it d detach rm lang localhost:2379 127.0.0.1:2379";

fn has(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

pub(super) fn long_flag<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    command.get_arguments().find(|arg| {
        let aliases = arg.get_all_aliases().unwrap_or_default();
        arg.get_long() == Some(name) || aliases.contains(&name)
    })
}

pub(super) fn close_flag<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    let shown = command.get_arguments().filter(|arg| !arg.is_hide_set());
    let names: Vec<&str> = shown.filter_map(Arg::get_long).collect();
    long_flag(command, spelling::closest(name, &names)?)
}

fn exact_flag<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    let is_short = |arg: &&Arg| {
        arg.get_short()
            .is_some_and(|short| short.to_string() == name)
    };
    long_flag(command, name).or_else(|| command.get_arguments().find(is_short))
}

/// Splits `--port=4002` or `-p4002` into the name of the flag and its value.
fn split_value(word: &str) -> Option<(&str, &str)> {
    let flag = word.trim_start_matches('-');
    let is_short = |(name, value): &(&str, &str)| {
        name.starts_with(char::is_alphabetic)
            && value.parse::<u16>().is_ok()
            && !word.starts_with("--")
    };
    flag.split_once('=')
        .or(flag.split_at_checked(1).filter(is_short))
}

/// Returns our value for Docker's `--scale web=5` and `-p 5000:80`.
fn plain_value<'a>(flag: &Arg, value: &'a str) -> &'a str {
    let plain = match flag.get_long() {
        Some("nodes") => value.rsplit('=').next(),
        Some("port" | "data-dir") => value.split(':').next(),
        _ => None,
    };
    plain.unwrap_or(value)
}

/// Quotes a line for a shell. Its first word is the command.
pub(super) fn format(words: &[String]) -> String {
    let line = CommandLine::new(&words[0]);
    words[1..].iter().fold(line, CommandLine::arg).to_string()
}

pub(super) struct Call<'a> {
    root: &'a Command,
    command: &'a Command,
    /// The pattern of the matching habit. Its advice accounts for the flags in it, so our line may lack them.
    pattern: &'a str,
    operands: Vec<String>,
    /// The flags that the command accepts, with their values.
    options: Vec<String>,
    /// The node that the user has named in a wrong place.
    node: Option<String>,
    /// The word that has named it.
    word_of_node: String,
    /// The first word that may limit a change, and has no place in our line.
    dropped: Option<String>,
}

/// The line would lack this word of the user, and so might change more.
pub(super) struct Dropped(pub(super) String);

impl<'a> Call<'a> {
    pub(super) fn read(
        root: &'a Command,
        command: &'a Command,
        pattern: &'a str,
        words: &[String],
    ) -> Call<'a> {
        let mut call = Call {
            root,
            command,
            pattern,
            operands: Vec::new(),
            options: Vec::new(),
            node: None,
            word_of_node: String::new(),
            dropped: None,
        };

        let mut words = words.iter().map(String::as_str).peekable();
        while let Some(word) = words.next() {
            if !call.is_flag(word) {
                call.operands.push(word.to_owned());
                continue;
            }

            let flag = word.trim_start_matches('-');
            let (name, value) = match split_value(word) {
                Some((name, value)) => (name, Some(value)),
                None => (flag, words.next_if(|next| call.is_value_of(flag, next))),
            };
            call.add_flag(word, name, value);
        }
        call
    }

    fn positionals(&self) -> impl Iterator<Item = &'a Arg> + use<'a> {
        let is_plain = |arg: &&Arg| !arg.is_last_set() && !arg.is_hide_set();
        self.command.get_positionals().filter(is_plain)
    }

    /// Returns how many operands the command takes at most.
    fn capacity(&self) -> usize {
        let most = |arg: &Arg| arg.get_num_args().map_or(1, |count| count.max_values());
        self.positionals().map(most).fold(0, usize::saturating_add)
    }

    fn takes_operand(&self, value_name: &str) -> bool {
        let mut names = self
            .positionals()
            .filter_map(Arg::get_value_names)
            .flatten();
        names.any(|name| name == value_name)
    }

    fn is_flag(&self, word: &str) -> bool {
        // `compose` reads its flags itself.
        let takes_all = self
            .command
            .get_positionals()
            .any(Arg::is_trailing_var_arg_set);
        let is_negative_value = word.parse::<f64>().is_ok() && self.takes_operand("VALUE");
        word.starts_with('-') && word != "-" && !is_negative_value && !takes_all
    }

    /// Returns the flag of the command that the user means by `name`.
    fn meant_flag(&self, name: &str) -> Option<&'a Arg> {
        let of_up = || {
            long_flag(self.command, "up")?;
            exact_flag(self.root.find_subcommand("up")?, name)
        };
        let renamed = || {
            let mut rows = RENAMED.iter().filter(|(names, _)| has(names, name));
            rows.find_map(|(_, ours)| long_flag(self.command, ours))
        };
        let name_in_lower_case = name.to_lowercase();

        exact_flag(self.command, name)
            .or_else(of_up)
            .or_else(renamed)
            .or_else(|| close_flag(self.command, &name_in_lower_case))
    }

    fn is_value_of(&self, name: &str, next: &str) -> bool {
        if let Some(flag) = self.meant_flag(name) {
            let may_be_value = !self.is_flag(next) || flag.is_allow_hyphen_values_set();
            return flag.get_action().takes_values() && may_be_value;
        }

        let lists = [NODE_FLAGS, FORMAT_FLAGS, VALUE_FLAGS];
        let is_listed = lists.iter().any(|list| has(list, name));
        !self.is_flag(next) && (is_listed || self.operands.len() >= self.capacity())
    }

    /// `word` is the flag as the user has typed it.
    fn add_flag(&mut self, word: &str, name: &str, value: Option<&str>) {
        if let Some(flag) = self.meant_flag(name) {
            self.options
                .extend(flag.get_long().map(|long| format!("--{long}")));
            if flag.get_action().takes_values() {
                self.options
                    .extend(value.map(|value| plain_value(flag, value).to_owned()));
            } else if value.is_some_and(|value| value != "true") {
                // `--wipe=false` must not become `--wipe`.
                self.dropped.get_or_insert(word.to_owned());
            }
            return;
        }

        let node = match value {
            Some("json") => return self.options.push("--json".to_owned()),
            Some(file) if has(FILE_FLAGS, name) && self.takes_operand("FILE") => {
                return self.operands.push(file.to_owned());
            }
            Some(value) if has(NODE_FLAGS, name) => nodes::named_or_numbered(value),
            Some(value) => nodes::named(value),
            None if has("a all", name) && self.takes_operand("NODE") => Some("all".to_owned()),
            None if has("all all-nodes", name) && self.command.get_name() == "get" => {
                Some("all".to_owned())
            }
            // `--node2` or `--leader`, but not the signal in `kill -9`.
            None => nodes::named(name),
        };
        if habits::has_word(self.pattern, word) {
            return;
        }
        if node.is_some() {
            self.node = node;
            self.word_of_node = word.to_owned();
            return;
        }

        // In `kill -s KILL` and `--endpoints localhost:2379`, the value decides.
        let meaning = match value {
            Some(value) if has("s signal endpoints", name) => value,
            _ => name,
        };
        let meaning = meaning.trim_start_matches("http://");
        if !has(HARMLESS_FLAGS, &meaning.to_lowercase()) {
            self.dropped.get_or_insert(word.to_owned());
        }
    }

    /// Returns the words of each line that does what the user wants. `template` has the words after the command.
    pub(super) fn fill(mut self, template: &str) -> Result<Vec<Vec<String>>, Dropped> {
        let template: Vec<&str> = template.split_whitespace().collect();
        let groups = if template.contains(&ALL_OPERANDS) {
            let own_words = template.iter().filter(|word| **word != ALL_OPERANDS);
            self.options
                .extend(own_words.map(|word| (*word).to_owned()));
            self.fit_operands()
        } else {
            vec![self.fill_words(&template)]
        };

        if self.node.is_some() && self.node_flag().is_none() {
            self.dropped.get_or_insert(self.word_of_node.clone());
        }

        match self.dropped.take() {
            Some(word) if !has(READ_ONLY, self.command.get_name()) => Err(Dropped(word)),
            _ => Ok(groups.into_iter().map(|group| self.line(group)).collect()),
        }
    }

    fn fill_words(&mut self, template: &[&str]) -> Vec<String> {
        let given = self.operands.len();
        let words = template.iter().map(|word| self.fill_word(word)).collect();

        // An operand of `up` limits nothing, because its cluster is new.
        if self.command.get_name() == "up" {
            return words;
        }

        // `reset user/` must not become `down`.
        let is_number = |word: &&str| ["DELAY", "LOSS"].contains(word);
        if self.operands.len() == given && !template.iter().any(is_number) {
            self.dropped = self.dropped.take().or(self.operands.first().cloned());
        }

        // Among the operands that are left, a number may be anything, such as the seconds in `expire a 10`.
        let named = self
            .operands
            .iter()
            .find(|operand| nodes::named(operand).is_some());
        if let Some(word) = named
            && self.node.is_none()
        {
            self.node = nodes::named(word);
            self.word_of_node = word.clone();
        }
        words
    }

    /// Replaces a placeholder by an operand of the user, or else by an example.
    fn fill_word(&mut self, word: &str) -> String {
        let (given, example) = match word {
            "KEY" => (self.next_operand(), "name"),
            "VALUE" => (self.next_operand(), "Alice"),
            "LAST" => (self.operands.pop(), "Alice"),
            "FILE" => (self.next_operand(), "keys.jsonl"),
            "PREFIX" => (
                self.next_operand().map(|text| text.replace('*', "")),
                "user/",
            ),
            "NODE" => (self.take_node(), "node-2"),
            "N" => (self.take_number(), "5"),
            "DELAY" => (self.take_number().map(|number| number + "ms"), "100ms"),
            "LOSS" => (self.take_number().map(|number| number + "%"), "10%"),
            _ => (None, word),
        };
        given.unwrap_or_else(|| example.to_owned())
    }

    fn next_operand(&mut self) -> Option<String> {
        (!self.operands.is_empty()).then(|| self.operands.remove(0))
    }

    fn take_node(&mut self) -> Option<String> {
        let named = |operand: &String| nodes::named_or_numbered(operand);
        let Some(at) = self
            .operands
            .iter()
            .position(|operand| named(operand).is_some())
        else {
            return self.node.take();
        };
        named(&self.operands.remove(at))
    }

    /// Finds the number in `5`, `node=5`, `100ms` or `10%`.
    fn take_number(&mut self) -> Option<String> {
        self.operands.iter().find_map(|operand| {
            let text = operand.rsplit('=').next()?;
            let digits = text.trim_end_matches("ms").trim_end_matches('%');
            digits.parse::<u16>().ok().map(|number| number.to_string())
        })
    }

    /// Returns the operands of each line, after it has dealt with those that are too many.
    fn fit_operands(&mut self) -> Vec<Vec<String>> {
        if self
            .command
            .get_positionals()
            .any(Arg::is_trailing_var_arg_set)
        {
            return vec![self.operands.clone()];
        }
        if self.takes_operand("NODE") {
            self.spell_nodes();
        }

        let capacity = self.capacity();
        self.take_stray_node(capacity);
        self.take_stray_flags(capacity);

        let operands = std::mem::take(&mut self.operands);
        match operands.as_slice() {
            [pair] if self.takes_operand("VALUE") => {
                vec![pair.splitn(2, '=').map(str::to_owned).collect()]
            }
            [key, value @ ..] if self.takes_operand("VALUE") => {
                let value = value.strip_prefix(&["=".to_owned()]).unwrap_or(value);

                // A word processor turns `--if-absent` into `—if-absent`.
                let is_flag =
                    |word: &&String| word.trim_start_matches(['—', '–']).starts_with("if-");
                self.dropped = self.dropped.take().or(value.iter().find(is_flag).cloned());
                vec![vec![key.clone(), value.join(" ")]]
            }
            [pattern, ..] if self.takes_operand("PREFIX") => {
                let prefix = pattern.trim_end_matches('*');
                vec![Vec::from_iter(
                    (!prefix.is_empty()).then(|| prefix.to_owned()),
                )]
            }
            [_, _, ..] if self.takes_operand("KEY") => {
                operands.into_iter().map(|key| vec![key]).collect()
            }
            _ => {
                self.dropped = self.dropped.take().or(operands.get(capacity).cloned());
                vec![operands.into_iter().take(capacity).collect()]
            }
        }
    }

    /// Turns each operand that names a node into its name, for a command whose operands are nodes.
    fn spell_nodes(&mut self) {
        for operand in &mut self.operands {
            if let Some(node) = nodes::named_or_numbered(operand) {
                *operand = node;
            }
        }

        // In `start -a node1`, the flag does not mean all nodes.
        let node = self.node.take();
        let node = node.filter(|node| node != "all" || self.operands.is_empty());
        self.operands.extend(node);
    }

    /// Looks for a node among the operands, if there are more than `capacity`.
    fn take_stray_node(&mut self, capacity: usize) {
        if self.operands.len() <= capacity || self.node_flag().is_none() {
            return;
        }

        let is_filler = |word: &String| has(FILLERS, &word.to_lowercase());
        for at in (0..self.operands.len()).rev() {
            let follows_filler = at > capacity && is_filler(&self.operands[at - 1]);
            // In `put a 1 2`, the last word may belong to the value.
            let may_be_number = follows_filler || (at >= capacity && !self.takes_operand("VALUE"));
            let node = if may_be_number {
                nodes::named_or_numbered(&self.operands[at])
            } else {
                nodes::named(&self.operands[at])
            };

            if node.is_some() {
                self.node = node;
                self.operands.remove(at);
                break;
            }
        }

        while self.node.is_some()
            && self.operands.len() > capacity
            && self.operands.last().is_some_and(is_filler)
        {
            self.operands.pop();
        }
    }

    /// Turns `up 3 raft` into `up --nodes 3 --raft`.
    fn take_stray_flags(&mut self, capacity: usize) {
        if self.operands.len() <= capacity || self.takes_operand("VALUE") {
            return;
        }

        if self.meant_flag("nodes").is_some()
            && let Some(number) = self.take_number()
        {
            self.operands.retain(|operand| *operand != number);
            self.options.extend(["--nodes".to_owned(), number]);
        }

        for operand in self.operands.split_off(capacity.min(self.operands.len())) {
            match long_flag(self.command, &operand) {
                Some(flag) if !flag.get_action().takes_values() => {
                    self.options.push(format!("--{operand}"));
                }
                _ => self.operands.push(operand),
            }
        }
    }

    /// Returns the flag with which the command chooses one node.
    fn node_flag(&self) -> Option<String> {
        let mut names = ["from", "to"].into_iter();
        let name = names.find(|name| long_flag(self.command, name).is_some())?;
        Some(format!("--{name}"))
    }

    fn line(&self, operands: Vec<String>) -> Vec<String> {
        let mut words = vec![self.command.get_name().to_owned()];
        words.extend(operands);
        words.extend_from_slice(&self.options);

        if let Some((flag, node)) = self.node_flag().zip(self.node.clone())
            && !words.contains(&flag)
        {
            words.extend([flag, node]);
        }
        words
    }
}
