//! Maps JSON values to the bytes that other stores hold, so that `put name Alice` and their own tools agree.

use crate::base::value::Value;

/// Returns a string without its quotes, unless it would then read as JSON. Other values keep their JSON text.
pub(crate) fn to_stored(value: &Value) -> Vec<u8> {
    match serde_json::from_str::<String>(value.as_str()) {
        Ok(text) if exact_json(&text).is_none() => text.into_bytes(),
        _ => value.as_str().into(),
    }
}

/// Returns JSON as it is, and other text as a string; `None` if the bytes are not UTF-8.
pub(crate) fn from_stored(bytes: &[u8]) -> Option<Value> {
    let text = std::str::from_utf8(bytes).ok()?;
    Some(exact_json(text).unwrap_or_else(|| Value::string(text)))
}

/// Returns `value` without white space and needless escapes. Numbers and the order of fields stay as they are.
pub(crate) fn compact(value: &Value) -> Value {
    let (mut json, mut rest) = (String::new(), value.as_str());
    while let Some(quote) = rest.find('"') {
        json.extend(rest[..quote].split_whitespace());
        let mut strings = serde_json::Deserializer::from_str(&rest[quote..]).into_iter::<String>();
        let Some(Ok(text)) = strings.next() else {
            return value.clone();
        };
        json += Value::string(&text).as_str();
        rest = &rest[quote + strings.byte_offset()..];
    }
    json.extend(rest.split_whitespace());
    Value::stored(&json).expect("only the spelling has changed")
}

/// A value drops the white space around it, so such text counts as a string.
fn exact_json(text: &str) -> Option<Value> {
    Value::parse(text.as_bytes())
        .ok()
        .filter(|value| value.as_str() == text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_return_as_they_were_put() {
        for (json, stored) in [
            ("\"Alice\"", "Alice"),
            ("30", "30"),
            ("\"30\"", "\"30\""),
            ("\"\"", ""),
            ("\" 1\"", " 1"),
        ] {
            let value = Value::parse(json.as_bytes()).unwrap();
            assert_eq!(to_stored(&value), stored.as_bytes());
            assert_eq!(from_stored(stored.as_bytes()), Some(value));
        }
        assert_eq!(from_stored(b"\xff"), None);
    }
}
