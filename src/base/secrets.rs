//! Keeps the passwords of a user's servers out of what this program prints.
//!
//! A text can hold a password in two ways. Inside a URL, its place shows it. Anywhere else, only a known password can
//! be found.

const MASK: &str = "***";
/// A shorter password may be a part of an ordinary word, so it is masked only where it stands alone.
const DISTINCT_LENGTH: usize = 8;

#[derive(Clone, Default)]
pub(crate) struct Secrets(Vec<String>);

impl Secrets {
    pub(crate) fn new(passwords: impl IntoIterator<Item = String>) -> Secrets {
        let mut passwords = Vec::from_iter(passwords.into_iter().filter(|it| !it.is_empty()));
        // One may contain another.
        passwords.sort_by_key(|password| std::cmp::Reverse(password.len()));
        Secrets(passwords)
    }

    pub(crate) fn mask(&self, text: &str) -> String {
        let mask = |text: String, password: &String| mask_password(&text, password);
        mask_urls(&self.0.iter().fold(text.to_owned(), mask))
    }
}

fn mask_password(text: &str, password: &str) -> String {
    let (mut masked, mut end) = (String::new(), 0);
    for (start, _) in text.match_indices(password) {
        let after = start + password.len();
        let is_in_word = text[..start].ends_with(char::is_alphanumeric)
            || text[after..].starts_with(char::is_alphanumeric);
        if password.len() >= DISTINCT_LENGTH || !is_in_word {
            masked.extend([&text[end..start], MASK]);
            end = after;
        }
    }
    masked + &text[end..]
}

/// Masks only the password of each well-formed URL, so it suits any text.
pub(crate) fn mask_passwords(text: &str) -> String {
    let mask = |rest: &str| {
        let end = rest.find(|c: char| c.is_whitespace() || "/?#".contains(c));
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
pub(crate) fn mask_urls(text: &str) -> String {
    let words = text.split_inclusive(char::is_whitespace);
    words.map(mask_word).collect()
}

fn mask_word(word: &str) -> String {
    // Quotes and brackets belong to the text around the URL.
    let core = word.trim_end_matches(|c: char| c.is_whitespace() || "'\"),".contains(c));
    let masked = match core.split_once("://") {
        Some((scheme, rest)) => format!("{scheme}://{}", mask_after_scheme(rest)),
        None => match core.to_ascii_lowercase().find("password=") {
            Some(start) => format!("{}{MASK}", &core[..start + "password=".len()]),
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

    #[test]
    fn short_password_is_masked_only_as_a_word() {
        let secrets = Secrets::new(["test".to_owned(), "long-secret".to_owned()]);
        assert_eq!(
            secrets.mask("pytest 'test' xlong-secrety"),
            "pytest '***' x***y"
        );
    }
}
