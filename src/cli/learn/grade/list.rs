//! `grade --list`: prints the checks, and starts no program.

use serde_json::json;

use crate::base::event::event_text::say;
use crate::base::text::{clean, join};
use crate::cli::learn::grade::{Grade, folder};
use crate::cli::shared::command_line::name_of;
use crate::cli::shared::{CliError, GlobalArgs, out};
use crate::external::grade::Check;
use crate::external::processes::EngineSpec;

pub(super) fn print(args: &Grade, global: &GlobalArgs) -> Result<(), CliError> {
    let program = EngineSpec::exec("true");
    let mut checks = folder::load(args.checks.as_deref(), &program, args.level, args.seed)?;
    let has_more = args.check.is_empty() && checks.iter().any(|it| it.table.level > args.level);
    if args.check.is_empty() && checks.iter().any(|it| it.table.level <= args.level) {
        // `select` would leave out the checks that only routes need.
        checks.retain(|it| it.table.level <= args.level);
    } else {
        checks = args.select(checks)?;
    }
    if global.json {
        let entry = |check: &Check| {
            let table = &check.table;
            json!({"id": table.id, "level": table.level, "title": check.title(args.lang), "file": check.file, "needs": table.needs, "insteadOf": table.instead_of})
        };
        return out::print_json(&json!({ "checks": Vec::from_iter(checks.iter().map(entry)) }));
    }
    let width = checks.iter().map(|it| it.table.id.chars().count()).max();
    let (width, lang) = (width.unwrap_or(0), args.lang);
    let line = |check: &Check| {
        let (id, level, title) = (
            &check.table.id,
            name_of(check.table.level),
            check.title(lang),
        );
        let note = check.table.instead_of.as_ref().map(|other| {
            say!(
                lang,
                " (with --routes, instead of {other})",
                " (avec --routes, à la place de {other})"
            )
        });
        clean(&format!(
            "{id:width$}  {level:7}  {title}{}",
            note.unwrap_or_default()
        ))
    };
    out::print(&join(checks.iter().map(line), "\n"))?;
    if has_more {
        out::note(
            global,
            &say!(
                lang,
                "for all checks, add --level raft",
                "pour toutes les vérifications, ajoutez --level raft"
            ),
        );
    }
    Ok(())
}
