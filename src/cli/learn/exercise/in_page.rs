//! `exercise --open`: serves lessons to the live page until Ctrl-C.

use std::convert::Infallible;
use std::time::Duration;

use crate::base::error_code::ErrorCode;
use crate::cli::learn::exercise::cluster::ExerciseCluster;
use crate::cli::learn::exercise::lesson_error;
use crate::cli::run::open::open_in_browser;
use crate::cli::shared::{CliError, out};
use crate::front::lessons::catalog::Lesson;
use crate::front::lessons::desk::{Desk, LessonRequest};
use crate::front::words::{say, say_with};

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Begins with the lesson `first`, or else with the menu. `find` returns a lesson of the menu.
pub(super) async fn serve(
    desk: &Desk,
    cluster: &ExerciseCluster,
    first: Option<&str>,
    find: &dyn Fn(&str) -> Option<Lesson>,
) -> Result<(), CliError> {
    // The student works in the browser, so the terminal decides nothing.
    out::defer_errors();

    match first {
        Some(name) => {
            let lesson = name.to_owned();
            desk.request(LessonRequest::Begin { lesson })
                .map_err(CliError::usage)?;
        }
        None => cluster
            .boot_default()
            .await
            .map_err(|error| lesson_error(error, desk.lang))?,
    }

    tokio::select! {
        () = desk.serve(cluster, find) => Ok(()),
        Err(error) = open_page(desk, cluster) => Err(error),
    }
}

/// Opens the page once the first cluster runs, and then waits for ever.
async fn open_page(desk: &Desk, cluster: &ExerciseCluster) -> Result<Infallible, CliError> {
    let (control, url) = loop {
        if let Some(control) = cluster.control() {
            break control;
        }
        if let Some(failure) = desk.failure() {
            return Err(CliError::new(ErrorCode::BootFailed, failure));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };

    let ticket = control.ticket().await;
    let ticket = ticket.map_err(|error| {
        CliError::new(
            ErrorCode::Silent,
            format!("the cluster does not answer: {error:?}"),
        )
    })?;
    let address = format!("{url}/#ticket={ticket}");

    let lang = desk.lang;
    out::print(&say_with(
        lang,
        "The lesson opens in your browser: {address}",
        &address,
    ))?;
    out::print(&say(
        lang,
        "This address works once. For a new one: cluster open --cluster exercise",
    ))?;
    out::print(&say(lang, "To end the lesson, press Ctrl-C here."))?;

    // A browser may keep its command running until its window closes.
    std::thread::spawn(move || {
        if open_in_browser(&address).is_err() {
            out::warn(&say(
                lang,
                "Could not open a browser. Copy the address above into yours.",
            ));
        }
    });
    std::future::pending().await
}
