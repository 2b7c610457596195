//! Keeps the passwords of a user's servers out of what this program prints.
//!
//! A text can hold a password in two ways. Inside a URL, its place shows it. Anywhere else, only a known password can
//! be found: whole, or as the piece that a test runner has left next to its `...`.
//!
//! To mask a password such as `test` everywhere would spoil the text, and give the password away. So the more a password
//! looks like a word, the fewer places count: see [`Reach`].
//!
//! The secrets of the shell and of all nodes that this process has started are [`hidden`] from every recording.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::sync::{Arc, LazyLock};

use super::spelling;
use super::sync::Mutex;

pub(crate) const MASK: &str = "***";
/// A shorter password may be a part of an ordinary word.
const DISTINCT_LENGTH: usize = 8;
/// More letters in a row are hardly a word.
const LONGEST_WORD: usize = 15;
/// A shorter piece of a password is masked only in the place of a password.
const DISTINCT_PIECE: usize = 4;
/// Long words that people choose as the password of a test server, and that also occur in ordinary output.
const COMMON_WORDS: [&str; 13] = [
    "candidate",
    "connection",
    "database",
    "development",
    "election",
    "follower",
    "heartbeat",
    "integration",
    "localhost",
    "password",
    "postgres",
    "postgresql",
    "unittest",
];
const PASSWORD_NAMES: [&str; 5] = ["password", "passwd", "pass", "psw", "pwd"];
/// Any word of a name that ends with one of these marks a secret, as in `SECRET_KEY_BASE` and `PGPASSWORD_OLD`.
const SECRET_WORDS: [&str; 5] = ["SECRET", "PASSWORD", "PASSWD", "PASSPHRASE", "TOKEN"];
/// With one of these as its last word, a variable only says something about a secret, as `TOKEN_TTL` does.
const DESCRIBING_WORDS: &str = "ALGORITHM AUDIENCE BACKEND COUNT DAYS DIR DIRECTORY ENABLED ENDPOINT EXPIRATION \
    EXPIRES EXPIRY FIELD FILE HEADER HOST HOURS ISSUER LENGTH LIFETIME LIMIT METHOD MINUTES MODE MS NAME PATH POLICY \
    PORT PREFIX PROVIDER REQUIRED SCOPE SECONDS SIZE TIMEOUT TTL TYPE URI URL USER USERNAME VERSION";
/// What test runners put in place of the text that they leave out. unittest writes `[12 chars]`, and Node.js `'...`.
const CUT_AFTER: [&str; 5] = ["..", "…", "[", "'..", "\".."];
const CUT_BEFORE: [&str; 3] = ["..", "…", "chars]"];

static HIDDEN: LazyLock<Mutex<Hidden>> = LazyLock::new(|| {
    Mutex::new(Hidden {
        secrets: Secrets::of_shell().into(),
        visible: BTreeSet::new(),
    })
});

struct Hidden {
    secrets: Arc<Secrets>,
    /// Words that are printed anyway.
    visible: BTreeSet<String>,
}

#[derive(Clone, Default)]
pub(crate) struct Secrets(Vec<Secret>);

#[derive(Clone, PartialEq)]
struct Secret {
    text: String,
    reach: Reach,
}

/// Where a secret is masked, from the fewest places to the most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    /// Only in the place of a password: in a URL, or after a name such as `password`.
    Place,
    /// Also where it stands alone.
    Word,
    Anywhere,
}

/// Returns the secrets that this process knows.
pub(crate) fn hidden() -> Arc<Secrets> {
    HIDDEN.lock().secrets.clone()
}

/// Adds `secrets` to the [`hidden`] ones. If one source finds that a secret is an ordinary word, that counts.
pub(crate) fn hide(secrets: &Secrets) {
    let mut hidden = HIDDEN.lock();

    for Secret { text, reach } in &secrets.0 {
        let is_visible = hidden.visible.contains(text);
        let reach = if is_visible { Reach::Place } else { *reach };

        let all = &mut Arc::make_mut(&mut hidden.secrets).0;
        match all.iter_mut().find(|known| known.text == *text) {
            Some(known) => known.reach = known.reach.min(reach),
            None => all.push(Secret {
                text: text.clone(),
                reach,
            }),
        }
    }
}

/// Says that `word` is printed anyway. The name of a service is often its password too.
pub(crate) fn keep_visible(word: &str) {
    let mut hidden = HIDDEN.lock();
    hidden.visible.insert(word.to_owned());

    let all = &mut Arc::make_mut(&mut hidden.secrets).0;
    for secret in all.iter_mut().filter(|secret| secret.text == word) {
        secret.reach = Reach::Place;
    }
}

/// Returns what stands before the `@` in the address of `url`.
fn account_of(url: &str) -> Option<&str> {
    let (_, rest) = url.split_once("://")?;
    let address = rest.split(['/', '?']).next()?;

    Some(address.rsplit_once('@')?.0)
}

pub(crate) fn user_of(url: &str) -> Option<&str> {
    account_of(url)?.split(':').next()
}

pub(crate) fn password_of(url: &str) -> Option<&str> {
    Some(account_of(url)?.split_once(':')?.1)
}

/// Adds `password` to a URL that has a user, but no password.
pub(crate) fn with_password(url: &str, password: Option<&str>) -> String {
    match account_of(url).zip(password) {
        Some((user, password)) if !user.contains(':') => {
            url.replacen(&format!("{user}@"), &format!("{user}:{password}@"), 1)
        }
        _ => url.to_owned(),
    }
}

/// Leaves out `PWD` and `OLDPWD`, which are directories.
pub(crate) fn is_password_name(name: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    PASSWORD_NAMES.iter().any(|end| lower.ends_with(end))
        && !["PWD", "OLDPWD"].contains(&name)
        && !lower.ends_with("askpass")
}

/// Stricter than [`is_secret_name`], because a shell has many other variables with such words, such as `KEYTIMEOUT`.
pub(crate) fn is_secret_variable(name: &str) -> bool {
    // A number tells two of a kind apart, as in `API_KEY_2`.
    let stem = name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '_');
    let upper = stem.to_ascii_uppercase();
    let last_word = upper.rsplit('_').next().unwrap_or_default();

    let is_secret_word = |word: &str| SECRET_WORDS.iter().any(|secret| word.ends_with(secret));
    let has_secret_word = upper.split('_').any(is_secret_word);
    let describes_secret = DESCRIBING_WORDS.split(' ').any(|word| word == last_word);

    is_password_name(stem)
        || ["KEY", "APIKEY"].contains(&last_word)
        || has_secret_word && !describes_secret
}

/// Whether only the word `KEY` makes `name` that of a secret. It may as well be the key of a store, as in `SORT_KEY`.
fn is_mere_key_name(name: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    lower.contains("key") && !is_secret_name(&lower.replace("key", ""))
}

/// Whether the value of this variable is printed anyway, as the name of a user or of a database is.
pub(crate) fn is_public_name(name: &str) -> bool {
    let endings = ["USER", "NAME", "DATABASE", "DB"];
    endings.iter().any(|ending| name.ends_with(ending))
}

pub(crate) fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    ["pass", "psw", "pwd", "secret", "token", "key"]
        .iter()
        .any(|word| name.contains(word))
}

/// Whether a segment of a path is anything but words, versions and dates, such as `v1`, `sendMessage` or `2010-04-01`.
pub(crate) fn is_token(segment: &str) -> bool {
    let is_ordinary = |part: &str| {
        let word = part.trim_end_matches(|c: char| c.is_ascii_digit());
        let is_version =
            part.starts_with('v') && ["alpha", "beta"].iter().any(|it| word.ends_with(it));
        let most_digits = if word.is_empty() { 4 } else { 2 };
        let runs = word.split(char::is_uppercase);
        is_version
            || part.len() - word.len() <= most_digits
                && word.chars().all(char::is_alphabetic)
                && runs.clone().all(|run| run.len() <= LONGEST_WORD)
                && runs.skip(1).all(|run| run.len() > 1)
    };
    let names_secret = segment.contains("secret") && !segment.starts_with("secrets");
    segment.len() > "secret".len() && names_secret
        || segment.len() > 5 && !segment.split(['-', '_', '.']).all(is_ordinary)
}

impl std::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(MASK)
    }
}

impl Secrets {
    /// Returns the values of the variables of this process whose names are those of secrets.
    pub(super) fn of_shell() -> Secrets {
        let text = |text: OsString| text.to_string_lossy().into_owned();
        let variables = std::env::vars_os().map(|(name, value)| (text(name), text(value)));

        Secrets::of_variables(&variables.collect(), is_secret_variable)
    }

    /// Returns the values of those `variables` for whose names `is_secret` holds.
    pub(crate) fn of_variables(
        variables: &BTreeMap<String, String>,
        is_secret: fn(&str) -> bool,
    ) -> Secrets {
        let public = variables.iter().filter(|(name, _)| is_public_name(name));
        let public = Vec::from_iter(public.map(|(_, value)| value.as_str()));

        let mut secrets = Secrets::default();
        for (name, value) in variables.iter().filter(|(name, _)| is_secret(name)) {
            secrets.add_variable(name, value, &public);
        }
        secrets
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A quick test, for a `text` that may also be JSON. If it is false, the text has the beginning of no secret.
    pub(crate) fn may_be_in(&self, text: &str) -> bool {
        let has_sign = |secret: &Secret| text.contains(secret.sign());

        text.contains('%') || self.0.iter().any(has_sign)
    }

    /// Like [`Secrets::add`], for the `value` of the variable or the option `name`.
    pub(crate) fn add_variable(&mut self, name: &str, value: &str, public: &[&str]) {
        if is_mere_key_name(name) && is_plain_word(value) {
            self.add(value, &[value]);
        } else {
            self.add(value, public);
        }
    }

    /// `public` has words that are printed anyway, such as the name of the user or the database.
    pub(crate) fn add(&mut self, text: &str, public: &[&str]) {
        let is_word = is_plain_word(text);
        let is_number = text.len() <= 5 && text.chars().all(|c| c.is_ascii_digit());
        let is_short = text.len() < DISTINCT_LENGTH;
        let reach = if is_word && is_short
            || is_number
            || public.contains(&text)
            || COMMON_WORDS.contains(&text)
        {
            Reach::Place
        } else if is_short || is_word {
            Reach::Word
        } else {
            Reach::Anywhere
        };
        // A report quotes a value, which a server or JSON may have escaped before. Output is masked line by line.
        let quoted = |text: &str| {
            let quoted = format!("{text:?}");
            quoted[1..quoted.len() - 1].to_owned()
        };
        let copied = text.replace('\\', "\\\\").replace('\n', "\\n");
        let escaped = [quoted(text), quoted(&quoted(text)), quoted(&copied)];
        let lines = text.lines().filter(|line| line.len() > LONGEST_WORD);
        for text in lines.chain([text]).map(str::to_owned).chain(escaped) {
            let secret = Secret { text, reach };
            if !secret.text.is_empty() && !self.0.contains(&secret) {
                self.0.push(secret);
            }
        }
    }

    pub(crate) fn mask(&self, text: &str) -> String {
        mask_urls(&self.mask_known("", text))
    }

    /// Masks only the known secrets in `text`, which follows `before`.
    pub(crate) fn mask_known(&self, before: &str, text: &str) -> String {
        let (whole, mut masked) = ([before, text].concat(), String::new());
        let mut position = before.len();
        while let Some(next) = whole[position..].chars().next() {
            let (before, rest) = whole.split_at(position);
            let is_cut = CUT_BEFORE.iter().any(|mark| before.ends_with(mark));
            let may_be_escape = "%+\\".contains(next);

            // One secret may contain another.
            let longest = self
                .0
                .iter()
                .filter(|secret| is_cut || may_be_escape || secret.text.starts_with(next))
                .filter_map(|secret| secret.length_at(before, rest, is_cut))
                .max();
            masked += longest.map_or(&rest[..next.len_utf8()], |_| MASK);
            position += longest.unwrap_or(next.len_utf8());
        }
        masked
    }
}

impl Secret {
    /// Returns its first letters or digits, which JSON does not escape.
    fn sign(&self) -> &str {
        let is_other = |c: char| !c.is_ascii_alphanumeric();
        let run = self.text.split(is_other).find(|run| !run.is_empty());
        let run = run.unwrap_or_default();

        &run[..run.len().min(DISTINCT_PIECE)]
    }

    /// Returns how many bytes at the start of `rest` are this secret, or a piece of it. If `before` ends with the mark
    /// of a cut, the piece may begin anywhere.
    fn length_at(&self, before: &str, rest: &str, is_cut: bool) -> Option<usize> {
        let starts = self
            .text
            .char_indices()
            .take(if is_cut { usize::MAX } else { 1 });
        let lengths = starts.filter_map(|(start, _)| {
            let (length, after) = spelling::strip_common_prefix(&self.text[start..], rest);
            (length > 0 && self.is_shown(before, start..start + length, after))
                .then_some(rest.len() - after.len())
        });
        lengths.max()
    }

    /// Whether this `piece` of the secret is meant where it stands between `before` and `after`.
    fn is_shown(&self, before: &str, piece: std::ops::Range<usize>, after: &str) -> bool {
        let is_cut = CUT_AFTER.iter().any(|mark| after.starts_with(mark));
        let has_end = piece.end == self.text.len();
        let ends_word = !continues_word(after.chars());
        let is_in_place = if piece.start == 0 {
            precedes_password(before) || before.ends_with(':') && after.starts_with('@')
        } else {
            after.starts_with('@')
        };
        if is_in_place && (is_cut || after.is_empty() || has_end && ends_word) {
            return true;
        }
        let starts_word = piece.start > 0
            || spelling::ends_with_escape(before)
            || !continues_word(before.chars().rev());
        match self.reach {
            Reach::Place => false,
            Reach::Anywhere if piece.len() == self.text.len() => true,
            Reach::Anywhere if piece.len() >= DISTINCT_LENGTH && (is_cut || has_end) => true,
            _ if piece.len() < DISTINCT_PIECE.min(self.text.len()) => false,
            // We cut at a fixed length, and so at any place of a word.
            Reach::Anywhere if after.starts_with('…') => true,
            _ => starts_word && (is_cut || has_end && ends_word),
        }
    }
}

fn is_plain_word(text: &str) -> bool {
    text.len() <= LONGEST_WORD
        && text.chars().all(char::is_alphabetic)
        && !text.chars().skip(1).any(char::is_uppercase)
}

/// Whether the characters next to a word make it a longer one, as in `pytest`, `test_pay` and `test.py`.
fn continues_word(mut chars: impl Iterator<Item = char>) -> bool {
    let next = chars.next();
    let next = if next.is_some_and(|c| "_-.".contains(c)) {
        chars.next()
    } else {
        next
    };
    next.is_some_and(char::is_alphanumeric)
}

/// Whether `text` ends as `://user:`, `"password": "` or `--password ` do.
fn precedes_password(text: &str) -> bool {
    let label = text.trim_end_matches([' ', '\'', '"', '=', ':', '>', '\\']);
    let signs = &text[label.len()..];
    let name = label
        .rsplit(|c: char| !c.is_ascii_alphanumeric() && !"-_.%".contains(c))
        .next();
    let name = name.unwrap_or_default();
    let is_in_url = signs == ":" && label[..label.len() - name.len()].ends_with("://");
    let is_assigned = !signs.trim().is_empty() || name.starts_with('-') && !signs.is_empty();
    let is_secret = || {
        ["secret", "token", "_key"]
            .iter()
            .any(|end| name.to_ascii_lowercase().ends_with(end))
    };
    is_in_url || is_assigned && (is_password_name(name) || is_secret())
}

/// Masks only the password of each well-formed URL, so it suits any text.
pub(crate) fn mask_passwords(text: &str) -> String {
    let mask = |rest: &str| {
        let end = rest.find(|c: char| c.is_whitespace() || c == '/');
        let at = rest[..end.unwrap_or(rest.len())].rfind('@')?;
        let (name, _) = rest[..at].split_once(':')?;
        Some(format!("{name}:{MASK}{}", &rest[at..]))
    };
    let mut parts = text.split("://");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, rest| {
        text + "://" + mask(rest).as_deref().unwrap_or(rest)
    })
}

/// Masks the password and the values of the parameters in each URL, and what follows `password=` anywhere.
fn mask_urls(text: &str) -> String {
    let words = text.split_inclusive(char::is_whitespace);
    words.map(mask_word).collect()
}

fn mask_word(word: &str) -> String {
    // Quotes and brackets belong to the text around the URL.
    let core = word.trim_end_matches(|c: char| c.is_whitespace() || "'\"),".contains(c));
    let masked = match core.split_once("://") {
        Some((scheme, rest)) => format!("{scheme}://{}", mask_after_scheme(rest)),
        None => match core.to_ascii_lowercase().find("password=") {
            Some(start) => {
                let value = core[start + "password=".len()..].trim_start_matches(['\'', '"']);
                // A command that takes the password from a variable must still run.
                let is_in_name = |c: char| c.is_ascii_uppercase() || "_{}".contains(c);
                let is_variable = value
                    .strip_prefix('$')
                    .is_some_and(|it| it.chars().all(is_in_name));
                let shown = if is_variable { value } else { MASK };
                format!("{}{shown}", &core[..core.len() - value.len()])
            }
            None => core.to_owned(),
        },
    };
    masked + &word[core.len()..]
}

fn mask_after_scheme(rest: &str) -> String {
    // A password that was not encoded may contain any sign, so it reaches to the last `@`.
    let (user, place) = match rest.rsplit_once('@') {
        Some((user, place)) => match user.split_once(':') {
            Some((name, _)) if !name.contains('?') => (format!("{name}:{MASK}@"), place),
            _ if user.contains('?') => (String::new(), rest),
            _ => (format!("{user}@"), place),
        },
        None => (String::new(), rest),
    };
    let Some((place, query)) = place.split_once('?') else {
        return user + place;
    };
    let names = query
        .split('&')
        .map(|it| it.split('=').next().unwrap_or_default());
    let parameters: Vec<String> = names.map(|name| format!("{name}={MASK}")).collect();
    format!("{user}{place}?{}", parameters.join("&"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_loses_its_password_and_the_values_of_its_parameters() {
        for (text, masked) in [
            (
                "at 'pg://u:p/w@x@h:1/d?a=1&b=2', then",
                "at 'pg://u:***@h:1/d?a=***&b=***', then",
            ),
            ("redis://:pw@h http://h:1/a", "redis://:***@h http://h:1/a"),
            ("pg://u@h/d PGPASSWORD=x", "pg://u@h/d PGPASSWORD=***"),
        ] {
            assert_eq!(mask_urls(text), masked);
        }
    }

    #[test]
    fn any_text_loses_only_the_passwords_of_its_urls() {
        let others = " http://h:1/key/a@b?c=d a:b@c";
        assert_eq!(
            mask_passwords(&format!("A=pg://u:pw@h/d{others}")),
            format!("A=pg://u:***@h/d{others}")
        );
    }

    fn assert_masks(password: &str, cases: &[(&str, &str)]) {
        let mut secrets = Secrets::default();
        secrets.add(password, &["shop_app"]);
        for (text, masked) in cases {
            let expected = if masked.is_empty() { text } else { masked };
            assert_eq!(secrets.mask(text), *expected);
        }
    }

    #[test]
    fn ordinary_word_is_masked_only_in_the_place_of_a_password() {
        assert_masks(
            "test",
            &[
                (
                    "pytest test_pay.py; manage.py test; 1 test failed; test...",
                    "",
                ),
                ("pass test, bypass: tests", ""),
                ("PGPASSWORD=\"$DB_PASSWORD\" psql", ""),
                ("pg://app:test@h/test", "pg://app:***@h/test"),
                ("PGPASSWORD=test psql test", "PGPASSWORD=*** psql test"),
                ("password='test' Pwd=test;", "password='***' Pwd=***;"),
                ("{'password': 'test'}", "{'password': '***'}"),
                ("--password test test", "--password *** test"),
                ("...p:test@h pg://app:te...", "...p:***@h pg://app:***..."),
            ],
        );
        assert_masks("password", &[("password authentication failed", "")]);
        assert_masks("shop_app", &[("role shop_app", "")]);
        assert_masks("1", &[("exit 1", "")]);
    }

    #[test]
    fn other_password_is_masked_as_a_word_and_a_long_one_anywhere() {
        assert_masks("hunter2", &[("hunter2. hunter2_a.py", "***. hunter2_a.py")]);
        assert_masks("swordfish", &[("AUTH swordfish", "AUTH ***")]);
        assert_masks("long-secret", &[("xlong-secrety", "x***y")]);
    }

    #[test]
    fn password_that_is_cut_short_is_masked() {
        assert_masks(
            "long.Sécret-42",
            &[
                ("OSError: pg://app:long.Séc...", "OSError: pg://app:***..."),
                ("pg://app:l... pg://app:lo", "pg://app:***... pg://app:***"),
                ("'pg://a...2@h/d'", "'pg://a...***@h/d'"),
                ("'long.S...et-42' …Sécr…", "'***...***' …***…"),
                ("'long.[3 chars]ret-42'", "'***[3 chars]***'"),
                ("a long wait, l... along... ...42 long", ""),
            ],
        );
    }

    #[test]
    fn secret_is_masked_when_a_report_has_quoted_or_cut_it() {
        assert_masks(
            r#"a\b"c-4711"#,
            &[
                (r#"is "a\\b\"c-4711""#, r#"is "***""#),
                (r#""a\\\\b\"c-4711""#, r#""***""#),
            ],
        );
        assert_masks(
            "made-up-Key-4711x",
            &[("Bearer_made-up-Key…", "Bearer_***…")],
        );
        assert_masks(
            "first-line-of-a-key\nsecond-line-of-a-key",
            &[("second-line-of-a-key", "***")],
        );
    }

    #[test]
    fn any_word_of_a_name_marks_a_secret_unless_the_last_one_describes_it() {
        let secret = "SECRET_KEY_BASE DB_PASSWORD_2 DB_PASS2 PGPASSWORD_OLD TOKEN_GITHUB API_KEY_2 NPM_AUTHTOKEN";
        for name in secret.split(' ') {
            assert!(is_secret_variable(name), "{name}");
        }

        let other =
            "DB_PASSWORD_FILE TOKEN_TTL TOKEN_URL_2 PASSWORD_STORE_DIR KEYTIMEOUT MAX_TOKENS PWD _";
        for name in other.split(' ') {
            assert!(!is_secret_variable(name), "{name}");
        }
    }

    #[test]
    fn plain_word_in_a_key_variable_is_masked_only_after_such_a_name() {
        let variables = [
            ("SORT_KEY", "greeting"),
            ("API_KEY", "k3y-4711"),
            ("SECRET_KEY", "swordfish"),
        ];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let secrets = Secrets::of_variables(&variables.into(), is_secret_variable);

        assert_eq!(
            secrets.mask("/key/greeting api_key=greeting k3y-4711 swordfish"),
            "/key/greeting api_key=*** *** ***"
        );
    }

    #[test]
    fn token_differs_from_the_words_of_a_path() {
        let words = "api v1 v1beta1 oauth2 sendMessage 2010-04-01 payment_intents index.html webhooks secrets";
        assert_eq!(words.split(' ').find(|it| is_token(it)), None);
        let tokens = "bot123456:SECRET-TOKEN T0123ABCD XXXXXXXXXXXX 550e8400-e29b-41d4-a716-446655440000 abc123 s3cr3t \
                      my-secret-token aBcDeFgH qwertyuiopasdfghjkl 123456789";
        assert_eq!(tokens.split(' ').find(|it| !is_token(it)), None);
    }
}
