//! Fills in `{{variables}}`. A value is inserted once, and never read as a template.

pub(crate) fn fill(
    template: &str,
    value: impl Fn(&str) -> Result<String, String>,
) -> Result<String, String> {
    let (mut text, mut rest) = (String::new(), template);
    while let Some((before, after)) = rest.split_once("{{") {
        let unclosed = || format!("{{{{ has no }}}} in {template:?}");
        let (name, after) = after.split_once("}}").ok_or_else(unclosed)?;
        text += before;
        text += &match name.trim() {
            "" => "{{".to_owned(),
            name => value(name)?,
        };
        rest = after;
    }
    Ok(text + rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_stay_text() {
        let filled = fill("a { {{ x }} } {{}}", |name| Ok(format!("{{{{{name}}}}}")));
        assert_eq!(filled.unwrap(), "a { {{x}} } {{");
        assert!(fill("{{x", |_| Ok(String::new())).is_err());
    }
}
