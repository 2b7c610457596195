//! Recognizes the ordinary variables of a shell or a CI job, whose values only look like the address of a server.
//!
//! The guard neither changes nor checks them. So no rule here takes a prefix such as `GITHUB_`, under which a user may
//! also keep a real address.

const KNOWN_NAMES: [&str; 19] = [
    "ACTIONS_CACHE_URL",
    "ALL_PROXY",
    "DISPLAY",
    "DOCKER_HOST",
    "FTP_PROXY",
    "HTTPS_PROXY",
    "HTTP_PROXY",
    "LS_COLORS",
    "NO_PROXY",
    "OLDPWD",
    "PATH",
    "PROMPT",
    "PS1",
    "PWD",
    "SSH_AUTH_SOCK",
    "SSH_CLIENT",
    "SSH_CONNECTION",
    "SUDO_COMMAND",
    "TMUX",
];

/// As in `CI_COMMIT_MESSAGE`.
const PROSE_ENDINGS: [&str; 10] = [
    "BODY",
    "COMMENT",
    "COMMIT",
    "DESCRIPTION",
    "MESSAGE",
    "MSG",
    "NOTES",
    "SUBJECT",
    "TITLE",
    "WORKFLOW",
];

/// As in `GITHUB_RUN_NUMBER` and `SSH_AGENT_PID`.
const NUMBER_ENDINGS: [&str; 13] = [
    "_MS", "_NUM", "COLUMNS", "COUNT", "DAYS", "ID", "LIMIT", "LINES", "NUMBER", "SAVEHIST",
    "SECONDS", "SIZE", "TIMEOUT",
];

pub(in crate::external) fn is_unrelated(name: &str, value: &str) -> bool {
    let name = name.to_ascii_uppercase();
    let ends_with = |endings: &[&str]| endings.iter().any(|ending| name.ends_with(ending));

    let is_prose = ends_with(&PROSE_ENDINGS) && value.trim().contains(char::is_whitespace);
    let is_quantity = ends_with(&NUMBER_ENDINGS) && value.parse::<u64>().is_ok();
    KNOWN_NAMES.contains(&&*name) || is_prose || is_quantity
}
