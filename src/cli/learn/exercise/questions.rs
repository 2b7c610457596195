//! The chapter's five questions, with our answers. In their files, an empty line comes before each question, and the
//! other lines of that paragraph are its answer.

use crate::base::event::event_text::Lang;
use crate::cli::learn::exercise::prompt::Prompt;
use crate::cli::shared::{CliError, out};
use crate::front::words::say;

/// With a prompt, waits before each answer.
pub(super) async fn show(lang: Lang, mut prompt: Option<Prompt>) -> Result<(), CliError> {
    let text = match lang {
        Lang::En => include_str!("questions.en.txt"),
        Lang::Fr => include_str!("questions.fr.txt"),
    };
    let mut paragraphs = text.trim_end().split("\n\n");
    out::print(paragraphs.next().expect("a title"))?;

    for paragraph in paragraphs {
        let (question, answer) = paragraph.split_once('\n').expect("an answer");
        out::print(&format!("\n{question}"))?;

        if let Some(prompt) = &mut prompt {
            out::print(&say(lang, "[press Enter for the answer]"))?;
            prompt.line().await;
        }
        out::print(answer)?;
    }
    Ok(())
}
