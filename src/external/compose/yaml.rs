//! Turns the text of a Compose file into a tree of values, as Compose reads it.

use anyhow::{Result, anyhow, bail};
use serde_json::Value;

use super::scalars;

pub(super) fn parse(text: &str) -> Result<Value> {
    if is_markdown_fence(text) {
        bail!("it begins with the ``` of a Markdown block; remove that line and the last one");
    }

    // Compose passes `yes` and `on` to a program as they are written.
    let options = serde_saphyr::options! { strict_booleans: true, with_snippet: false };
    let quoted = scalars::quote_numbers(text);
    serde_saphyr::from_str_with_options(&quoted, options).map_err(|error| {
        let why = error.render_with_formatter(&serde_saphyr::UserMessageFormatter);
        anyhow!("invalid YAML: {why}")
    })
}

/// Finds what a copy from a web page leaves in a file, and what the errors of YAML do not name.
///
/// Returns a remark for the end of an error.
pub(super) fn pasting_mistake(text: &str) -> Option<String> {
    for (index, line) in text.lines().enumerate() {
        let number = index + 1;
        let code = line.split('#').next().unwrap_or(line);

        if is_markdown_fence(code) {
            return Some(format!(" (line {number} is a Markdown fence; remove it)"));
        }
        if code.contains('\u{a0}') {
            return Some(format!(
                " (line {number} has a no-break space; type a plain space)"
            ));
        }
    }
    None
}

fn is_markdown_fence(text: &str) -> bool {
    text.trim_start().starts_with("```")
}
