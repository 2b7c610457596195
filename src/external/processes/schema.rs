//! Generates the JSON Schema of a recipe from its types, and compares it with the stored file.

use schemars::Schema;
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use serde_json::Value as Json;

use super::recipe::Recipe;

/// Removes what is true of the Rust types, but not of the TOML file.
fn simplify(schema: &mut Schema) {
    // The descriptions name the defaults, as a user would write them.
    schema.remove("default");
    schema.remove("format");
    // TOML has no null.
    if let Some(Json::Array(types)) = schema.get("type")
        && let [only, null] = &types[..]
        && null == "null"
    {
        schema.insert("type".to_owned(), only.clone());
    }
    if let Some(Json::Array(forms)) = schema.get("anyOf")
        && let [only, null] = &forms[..]
        && null["type"] == "null"
    {
        schema.insert("$ref".to_owned(), only["$ref"].clone());
        schema.remove("anyOf");
    }
    if let Some(Json::String(text)) = schema.get_mut("description") {
        *text = Vec::from_iter(text.split_whitespace()).join(" ");
    }
}

#[test]
fn stored_schema_is_that_of_the_types() {
    let settings = SchemaSettings::draft2020_12().with_transform(RecursiveTransform(simplify));
    let schema = settings.into_generator().into_root_schema_for::<Recipe>();
    let text = serde_json::to_string_pretty(&schema).expect("JSON") + "\n";
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/src/manual/schemas/recipe.json"
    );
    if std::env::var_os("UPDATE_SCHEMAS").is_some() {
        std::fs::write(path, &text).expect("a writable file");
    }
    assert!(
        std::fs::read_to_string(path).is_ok_and(|stored| stored == text),
        "{path} is outdated: UPDATE_SCHEMAS=1 cargo test --lib schema"
    );
}
