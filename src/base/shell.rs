//! Commands that hints and reports suggest. They stay values until they are printed, and are then quoted for a shell.

use std::ffi::OsString;
use std::fmt;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::base::text::is_hidden;

/// The value of a flag that takes none, in a list of options. No argument can have this character.
pub(crate) const NO_VALUE: &str = "\0";

/// A command substitution drops the newlines at its end, so a script keeps one in a variable.
pub(crate) const NEWLINE: &str = "$nl";
pub(crate) const NEWLINE_DEFINITION: &str = "nl=$(printf '\\n.') && nl=${nl%.}";

/// A command of this program that can be pasted into a shell.
#[derive(Debug, Clone)]
pub struct CommandLine {
    cluster: Option<String>,
    name: String,
    words: Vec<Word>,
    quote: fn(&str) -> String,
}

#[derive(Debug, Clone)]
struct Word {
    quoted: String,
    is_operand: bool,
    begins_with_hyphen: bool,
}

impl CommandLine {
    /// Begins a command that names no cluster.
    pub(crate) fn new(name: &str) -> CommandLine {
        CommandLine {
            cluster: None,
            name: name.to_owned(),
            words: Vec::new(),
            quote,
        }
    }

    /// Begins a command for any POSIX shell. The script must have [`NEWLINE_DEFINITION`] if it has [`NEWLINE`].
    pub(crate) fn for_script(name: &str) -> CommandLine {
        CommandLine {
            quote: quote_for_script,
            ..CommandLine::new(name)
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Sets `--cluster NAME`.
    pub(crate) fn in_cluster(self, cluster: Option<&str>) -> CommandLine {
        let cluster = cluster.map(str::to_owned);
        CommandLine { cluster, ..self }
    }

    /// Adds a word that this program chose, such as `all` or `-f`.
    pub(crate) fn arg(self, word: impl fmt::Display) -> CommandLine {
        self.push(quote(&word.to_string()))
    }

    /// Adds such words, separated by spaces: `--raft --no-pre-vote`.
    pub(crate) fn args(self, words: &str) -> CommandLine {
        words.split_whitespace().fold(self, CommandLine::arg)
    }

    /// Adds a key, a value or a name. If one of them begins with a hyphen, all of them stand last, after `--`.
    pub(crate) fn operand(mut self, text: impl fmt::Display) -> CommandLine {
        let text = text.to_string();
        self.words.push(Word {
            quoted: (self.quote)(&text),
            is_operand: true,
            begins_with_hyphen: text.starts_with('-'),
        });
        self
    }

    pub(crate) fn operands(self, texts: impl IntoIterator<Item: fmt::Display>) -> CommandLine {
        texts.into_iter().fold(self, CommandLine::operand)
    }

    pub(crate) fn path(self, path: &Path) -> CommandLine {
        self.push(quote_path(path))
    }

    /// Adds the user's own command after `--`, if there is one. Nothing may follow it.
    pub(crate) fn then_command(self, words: &[OsString]) -> CommandLine {
        let quoted = words
            .iter()
            .map(|word| word.to_str().map_or_else(|| escape(word.as_bytes()), quote));
        let separator = (!words.is_empty()).then(|| "--".to_owned());
        separator
            .into_iter()
            .chain(quoted)
            .fold(self, CommandLine::push)
    }

    /// Adds `--NAME VALUE`.
    pub(crate) fn option(self, name: &str, value: impl fmt::Display) -> CommandLine {
        let option = option_with(self.quote, name, &value.to_string());
        self.push(option)
    }

    pub(crate) fn options(self, options: Vec<(&str, String)>) -> CommandLine {
        let add = |command: CommandLine, (name, value): (_, String)| match value == NO_VALUE {
            true => command.flag(name, true),
            false => command.option(name, value),
        };
        options.into_iter().fold(self, add)
    }

    /// Adds an option that takes the flags of another command: `--up '--raft'`.
    pub(crate) fn option_with_flags(self, name: &str, flags: &str) -> CommandLine {
        self.push(match quote(flags) {
            // Without quotes, people would take the value for another flag.
            plain if plain == flags => format!("--{name} '{plain}'"),
            quoted => format!("--{name} {quoted}"),
        })
    }

    /// Adds `--NAME VALUE`, unless the value is the default.
    pub(crate) fn option_unless_default<T: fmt::Display + PartialEq>(
        self,
        name: &str,
        value: T,
        default: T,
    ) -> CommandLine {
        match value == default {
            true => self,
            false => self.option(name, value),
        }
    }

    /// Adds the flag `--NAME`, if it was given.
    pub(crate) fn flag(self, name: &str, is_given: bool) -> CommandLine {
        match is_given {
            true => self.arg(format!("--{name}")),
            false => self,
        }
    }

    fn push(mut self, quoted: String) -> CommandLine {
        self.words.push(Word {
            quoted,
            is_operand: false,
            begins_with_hyphen: false,
        });
        self
    }
}

impl fmt::Display for CommandLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cluster = self.cluster.as_ref().map(|name| option("cluster", name));
        let mut line = vec!["cluster"];
        line.extend(cluster.as_deref());
        line.push(&self.name);
        let needs_separator = self.words.iter().any(|word| word.begins_with_hyphen);
        let (last, first): (Vec<&Word>, Vec<&Word>) = self
            .words
            .iter()
            .partition(|word| needs_separator && word.is_operand);
        line.extend(first.iter().map(|word| word.quoted.as_str()));
        line.extend(needs_separator.then_some("--"));
        line.extend(last.iter().map(|word| word.quoted.as_str()));
        f.write_str(&line.join(" "))
    }
}

/// Returns the name that a cluster puts into its own advice. It cannot know whether its user typed one.
pub(crate) fn unless_default(cluster: &str) -> Option<&str> {
    Some(cluster).filter(|name| !["", "default"].contains(name))
}

/// Formats `--NAME VALUE`, or `--NAME=VALUE` if the value looks like a flag.
pub(crate) fn option(name: &str, value: &str) -> String {
    option_with(quote, name, value)
}

fn option_with(quote: fn(&str) -> String, name: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!("--{name}{separator}{}", quote(value))
}

/// Quotes a path, so that no program takes it for a flag or for standard input.
pub(crate) fn quote_path(path: &Path) -> String {
    let bytes = path.as_os_str().as_bytes();
    if bytes.starts_with(b"-") {
        return quote_path(&Path::new(".").join(path));
    }
    path.to_str().map_or_else(|| escape(bytes), quote)
}

/// Quotes a word, if that is necessary.
pub(crate) fn quote(word: &str) -> String {
    // `shlex` would also quote words such as `a=b`. Only a leading `=` is special, in zsh.
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "%+,-./:=@_".contains(c);
    if !word.is_empty() && !word.starts_with('=') && word.chars().all(is_plain) {
        return word.to_owned();
    }
    match shlex::try_quote(word) {
        Ok(quoted) if !word.contains(is_hidden) => quoted.into_owned(),
        _ => escape(word.as_bytes()),
    }
}

/// Quotes a word on one line, and without the `$'…'` that dash lacks.
///
/// A word has at most one command substitution, because dash overflows its stack on a few hundred.
fn quote_for_script(word: &str) -> String {
    if !word.contains(is_hidden) {
        return quote(word);
    }

    let text = word.trim_end_matches('\n');
    let newlines = NEWLINE.repeat(word.len() - text.len());
    format!("\"$({}){newlines}\"", printf_command(text))
}

/// Returns a command on one line that prints exactly `text`. Each byte of it takes at most four.
///
/// Shells have `printf` built in, so the limit on the length of an argument does not apply.
pub(crate) fn printf_command(text: &str) -> String {
    let mut command = String::from("printf '");

    for (offset, character) in text.char_indices() {
        let begins_option = offset == 0 && character == '-';

        match character {
            '%' => command.push_str("%%"),
            '\\' => command.push_str("\\\\"),
            '\n' => command.push_str("\\n"),
            '\r' => command.push_str("\\r"),
            '\t' => command.push_str("\\t"),
            _ if character == '\'' || begins_option || is_hidden(character) => {
                push_octal(&mut command, character);
            }
            _ => command.push(character),
        }
    }

    command.push('\'');
    command
}

fn push_octal(format: &mut String, character: char) {
    for byte in character.encode_utf8(&mut [0; 4]).bytes() {
        let digits = [byte >> 6, (byte >> 3) & 7, byte & 7];

        format.push('\\');
        format.extend(digits.map(|digit| char::from(b'0' + digit)));
    }
}

/// Writes bytes that cannot be copied from a terminal as `$'a\012b'`, which bash and zsh read.
fn escape(bytes: &[u8]) -> String {
    let escaped = bytes.iter().map(|byte| match byte {
        b' '..=b'~' if !b"'\\!".contains(byte) => char::from(*byte).to_string(),
        _ => format!("\\{byte:03o}"),
    });
    format!("$'{}'", escaped.collect::<String>())
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;
    use std::process::Command;

    use super::*;
    use crate::base::text::{clean, for_terminal};

    #[test]
    fn shell_reads_each_operand_back_from_a_narrow_terminal() {
        let texts = [
            "a b$(echo hi)",
            "it's, \"so\"; `pwd` !",
            "",
            "~",
            "*",
            "#",
            "{a,b}",
            "a\\",
            "é\n1\t'\u{202e}",
        ];
        for text in texts {
            let hint = format!("see: {}", CommandLine::new("get").operand(text));
            let shown = for_terminal(&clean(&hint), 10);
            let command = shown.strip_prefix("see:").expect("the hint");
            let script = format!("cluster() {{ printf '[%s]' \"$@\"; }}; {command}");
            let output = Command::new("bash").args(["-c", &script]).output();
            let words = String::from_utf8(output.expect("bash").stdout).expect("text");
            assert_eq!(words, format!("[get][{text}]"));
        }
    }

    #[test]
    fn text_with_a_leading_hyphen_is_no_flag() {
        let put = CommandLine::new("put")
            .operands(["k", "-v"])
            .option("to", "-n");
        assert_eq!(
            put.in_cluster(Some("-c")).to_string(),
            "cluster --cluster=-c put --to=-n -- k -v"
        );
        let chaos = CommandLine::new("chaos").option_with_flags("up", "--raft");
        assert_eq!(chaos.to_string(), "cluster chaos --up '--raft'");
        assert_eq!(quote_path(Path::new("-a b")), "'./-a b'");
        assert_eq!(
            quote_path(Path::new(OsStr::from_bytes(b"-\xff"))),
            r"$'./-\377'"
        );
    }
}
