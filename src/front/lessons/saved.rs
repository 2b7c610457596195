//! Plays a lesson without a student, and collects its cards and its recordings for one file.

use std::cell::RefCell;

use serde::Serialize;

use crate::base::event::event_text::Lang;
use crate::base::task::{LocalBoxFuture, boxed_local};
use crate::front::lessons::card::Card;
use crate::front::lessons::catalog::Lesson;
use crate::front::lessons::excerpt::{self, Excerpt};
use crate::front::lessons::play::{Audience, Interruption, LessonError, News, Stage, play};
use crate::front::page::{self, columns};
use crate::hosts::cluster::host::NodeHost;

#[derive(Serialize)]
struct SavedLesson {
    title: String,
    cards: Vec<Card>,
    /// The tables of each part.
    recordings: Vec<String>,
}

#[derive(Default)]
struct Collector {
    cards: RefCell<Vec<Card>>,
    excerpts: RefCell<Vec<Excerpt>>,
}

/// Returns the page with the questions and the recorded runs of `lesson`.
pub(crate) async fn record(
    lesson: &Lesson,
    lang: Lang,
    stage: &dyn Stage,
) -> Result<String, LessonError> {
    let collector = Collector::default();
    play(lesson, lang, stage, &collector).await?;

    let cards = collector.cards.into_inner();
    for warning in cards.iter().filter_map(|card| card.warning.as_ref()) {
        stage.warn(warning);
    }

    let recordings = excerpt::texts(&collector.excerpts.into_inner());
    let saved = SavedLesson {
        title: lesson.title.clone(),
        cards,
        recordings: Vec::from_iter(recordings.iter().map(|text| columns::of_records(text))),
    };
    let json = serde_json::to_string(&saved).expect("cards and texts are JSON");
    Ok(page::saved_lesson(&json, lang))
}

impl Collector {
    fn excerpt_of(&self, part: usize, host: &dyn NodeHost) -> Excerpt {
        let Some(recorder) = &host.core().recorder else {
            return Excerpt::new(String::new(), "", Vec::new());
        };

        recorder.collect();
        let header = recorder.header(&host.info(), &host.store());
        let records = recorder.read(|recording| recording.from(0)).into_lines();

        Excerpt::new(
            String::from_utf8_lossy(&header).into_owned(),
            &String::from_utf8_lossy(&records),
            self.step_times(part),
        )
    }

    /// Returns when the steps of a part began and ended.
    fn step_times(&self, part: usize) -> Vec<u64> {
        let mut times = Vec::new();

        for card in self.cards.borrow().iter().filter(|card| card.part == part) {
            times.push(card.began);
            times.extend(&card.step_times);
        }
        times
    }
}

impl Audience for Collector {
    fn show<'a>(
        &'a self,
        card: &'a Card,
        news: News<'a>,
    ) -> LocalBoxFuture<'a, Result<(), Interruption>> {
        boxed_local(async move {
            if let News::PartEnded(host) = news {
                let excerpt = self.excerpt_of(card.part, host);
                self.excerpts.borrow_mut().push(excerpt);
            }
            Ok(())
        })
    }

    fn await_action<'a>(
        &'a self,
        _: &'a Card,
    ) -> LocalBoxFuture<'a, Result<Option<usize>, Interruption>> {
        boxed_local(async move { Ok(None) })
    }

    fn await_next<'a>(&'a self, card: &'a Card) -> LocalBoxFuture<'a, Result<(), Interruption>> {
        boxed_local(async move {
            self.cards.borrow_mut().push(card.clone());
            Ok(())
        })
    }

    fn is_here(&self) -> bool {
        false
    }
}
