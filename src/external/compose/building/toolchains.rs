//! Explains a failed build whose base image brings a language that this machine lacks.

use crate::external::compose::private::images::short_name;
use crate::os::process::find_program;

/// Says what to install, if the main program of `image` is missing.
pub(super) fn missing(image: &str) -> Option<String> {
    let (name, program) = match short_name(image)? {
        "amazoncorretto" | "eclipse-temurin" | "openjdk" => ("Java's JDK", "javac"),
        "elixir" => ("Elixir", "elixir"),
        "golang" => ("Go", "go"),
        "gradle" => ("Gradle", "gradle"),
        "maven" => ("Maven", "mvn"),
        "node" => ("Node.js", "node"),
        "php" => ("PHP", "php"),
        "python" => ("Python", "python3"),
        "ruby" => ("Ruby", "ruby"),
        "rust" => ("Rust", "cargo"),
        _ => return None,
    };

    let why = format!(
        "FROM asks for {image}, but {name} is not installed; install it, so that `{program}` is in your PATH"
    );
    find_program(program).is_none().then_some(why)
}
