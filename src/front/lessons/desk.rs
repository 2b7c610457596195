//! Passes the cards of a lesson to the live page, and the student's clicks back.
//!
//! The page reads the [`DeskState`], and posts a [`LessonRequest`]. The state lives here and not in the page, so a lesson survives
//! a reload, and outlives the cluster of each part.

use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::base::event::event_text::Lang;
use crate::base::task::{LocalBoxFuture, boxed_local};
use crate::front::lessons::card::Card;
use crate::front::lessons::catalog::{Lesson, Part};
use crate::front::lessons::play::{Audience, Interruption, LessonError, News, Stage, Staged, play};
use crate::front::words::{say, say_with};

pub(crate) struct Desk {
    pub(crate) lang: Lang,
    state: watch::Sender<DeskState>,
}

/// `GET /api/lesson`.
#[derive(Debug, Clone, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct DeskState {
    /// The lessons that the page can begin.
    menu: Vec<MenuItem>,
    /// Whether the cluster exists only for lessons, so that the page shows the menu in place of its controls.
    is_classroom: bool,
    /// The title of the lesson that has begun; null if there is none.
    title: Option<String>,
    /// What the student sees now; null until the first cluster of the lesson is ready.
    card: Option<Card>,
    /// What the lesson waits for.
    awaits: Awaited,
    /// Why the last lesson has ended early.
    failure: Option<String>,
    #[serde(skip)]
    order: Option<Order>,
    #[serde(skip)]
    cards_shown: u64,
    /// An order waits while a cluster starts, because an interrupted start would leave its server running.
    #[serde(skip)]
    is_preparing: bool,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct MenuItem {
    /// The name for a request.
    pub(crate) name: String,
    /// The name for people.
    pub(crate) title: String,
}

/// `cluster` means that steps run, or that a cluster starts. `action` and `next` are the two buttons of a card.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
enum Awaited {
    #[default]
    Cluster,
    Action,
    Next,
}

/// `POST /api/lesson`.
// Serde would accept any field beside a variant without braces.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "do", rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) enum LessonRequest {
    /// Begins a lesson of the menu.
    Begin {
        /// Its name.
        lesson: String,
    },
    /// Carries out the experiment of a card.
    Act {
        /// The number of the card.
        card: u64,
        /// The choice of the student, counted from 0.
        prediction: Option<usize>,
    },
    /// Leaves a card for the next one.
    Next {
        /// The number of the card.
        card: u64,
    },
    /// Begins the present part again.
    Again {},
    /// Ends the lesson.
    Leave {},
}

/// A request that interrupts whatever the lesson does.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Order {
    Begin(String),
    Again,
    Leave,
}

impl MenuItem {
    pub(crate) fn list(lessons: &[(&str, &str)], lang: Lang) -> Vec<MenuItem> {
        let item = |(name, title): &(&str, &str)| MenuItem {
            name: (*name).to_owned(),
            title: say(lang, title),
        };

        lessons.iter().map(item).collect()
    }
}

impl DeskState {
    fn accept(&mut self, request: LessonRequest) -> Result<(), &'static str> {
        match request {
            LessonRequest::Begin { lesson } => {
                let item = self.menu.iter().find(|item| item.name == lesson);
                self.title = Some(item.ok_or("the menu has no such lesson")?.title.clone());
                self.failure = None;
                self.interrupt(Order::Begin(lesson));
            }
            LessonRequest::Act { card, prediction } => {
                let card = self.waiting_card(card, Awaited::Action)?;
                let choices = card
                    .question
                    .as_ref()
                    .map_or(0, |question| question.choices.len());
                if prediction.is_some_and(|choice| choice >= choices) {
                    return Err("the question has no such choice");
                }

                card.prediction = prediction;
                self.awaits = Awaited::Cluster;
            }
            LessonRequest::Next { card } => {
                self.waiting_card(card, Awaited::Next)?;
                self.awaits = Awaited::Cluster;
            }
            LessonRequest::Again {} if self.card.is_none() => return Err("no part has begun"),
            LessonRequest::Again {} => self.interrupt(Order::Again),
            LessonRequest::Leave {} => {
                self.title = None;
                self.interrupt(Order::Leave);
            }
        }
        Ok(())
    }

    fn waiting_card(&mut self, number: u64, awaited: Awaited) -> Result<&mut Card, &'static str> {
        let is_awaited = self.awaits == awaited;
        let card = self
            .card
            .as_mut()
            .filter(|card| is_awaited && card.number == number);

        card.ok_or("the lesson does not wait for this request")
    }

    fn interrupt(&mut self, order: Order) {
        self.order = Some(order);
        self.card = None;
        self.awaits = Awaited::Cluster;
    }

    /// Shows `card`, unless an order has interrupted its lesson.
    fn replace_card(&mut self, card: &Card, awaits: Awaited) {
        if self.order.is_none() {
            let number = self.cards_shown;
            self.card = Some(Card {
                number,
                ..card.clone()
            });
            self.awaits = awaits;
        }
    }
}

impl Desk {
    pub(crate) fn new(menu: Vec<MenuItem>, is_classroom: bool, lang: Lang) -> Desk {
        let state = DeskState {
            menu,
            is_classroom,
            ..DeskState::default()
        };

        Desk {
            lang,
            state: watch::Sender::new(state),
        }
    }

    pub(crate) fn state(&self) -> DeskState {
        self.state.borrow().clone()
    }

    /// Returns why the last lesson has ended early.
    pub(crate) fn failure(&self) -> Option<String> {
        self.state.borrow().failure.clone()
    }

    /// Returns why the request does not fit the state of the lesson.
    pub(crate) fn request(&self, request: LessonRequest) -> Result<(), &'static str> {
        let mut accepted = Ok(());
        self.state
            .send_modify(|state| accepted = state.accept(request));
        accepted
    }

    /// Returns whether the student is in the middle of a lesson.
    pub(crate) fn is_in_use(&self) -> bool {
        let state = self.state.borrow();
        state.title.is_some()
            && state
                .card
                .as_ref()
                .is_none_or(|card| card.next.is_some() || card.table.is_none())
    }

    /// Returns once the page has begun a lesson.
    pub(in crate::front) async fn await_first_lesson(&self) {
        self.wait_until(|state| state.title.is_some()).await;
    }

    /// Plays each lesson that the page begins, for ever. `find` returns a lesson of the menu.
    pub(crate) async fn serve(&self, stage: &dyn Stage, find: &dyn Fn(&str) -> Option<Lesson>) {
        let is_change = |order: &Order| *order != Order::Again;
        let mut order = self.take_order(is_change).await;

        loop {
            let lesson = match &order {
                Order::Begin(name) => find(name),
                Order::Again | Order::Leave => None,
            };
            let playing = async {
                if let Some(lesson) = &lesson {
                    self.play_to_end(lesson, stage).await;
                }
                std::future::pending().await
            };

            order = tokio::select! {
                order = self.take_order(is_change) => order,
                never = playing => never,
            };
        }
    }

    async fn play_to_end(&self, lesson: &Lesson, stage: &dyn Stage) {
        let stage = UninterruptedStage { stage, desk: self };
        let played = play(lesson, self.lang, &stage, self).await;
        let failure = played
            .err()
            .map(|error| say_with(self.lang, "The lesson has stopped: {why}", error));

        self.state.send_modify(|state| {
            if state.order.is_none() {
                state.title = None;
                state.card = None;
                state.failure = failure;
            }
        });
    }

    async fn wait_until(&self, holds: impl FnMut(&DeskState) -> bool) {
        // This fails only if the sender is gone, and `self` holds it.
        let _ = self.state.subscribe().wait_for(holds).await;
    }

    async fn take_order(&self, is_wanted: impl Fn(&Order) -> bool) -> Order {
        loop {
            self.wait_until(|state| {
                !state.is_preparing && state.order.as_ref().is_some_and(&is_wanted)
            })
            .await;

            let mut taken = None;
            self.state
                .send_modify(|state| taken = state.order.take_if(|order| is_wanted(order)));
            if let Some(order) = taken {
                return order;
            }
        }
    }

    /// Shows `card` with one of its buttons, and returns the card as it is once the student has pressed that.
    async fn await_button(&self, card: &Card, button: Awaited) -> Card {
        self.state
            .send_modify(|state| state.replace_card(card, button));

        loop {
            self.wait_until(|state| state.awaits != button && state.card.is_some())
                .await;
            if let Some(card) = self.state.borrow().card.clone() {
                return card;
            }
        }
    }
}

struct UninterruptedStage<'a> {
    stage: &'a dyn Stage,
    desk: &'a Desk,
}

impl Stage for UninterruptedStage<'_> {
    fn prepare<'a>(&'a self, part: &'a Part) -> LocalBoxFuture<'a, Result<Staged, LessonError>> {
        boxed_local(async move {
            self.desk
                .state
                .send_modify(|state| state.is_preparing = true);
            let staged = self.stage.prepare(part).await;
            self.desk
                .state
                .send_modify(|state| state.is_preparing = false);

            staged
        })
    }
}

impl Audience for Desk {
    fn show<'a>(
        &'a self,
        card: &'a Card,
        news: News<'a>,
    ) -> LocalBoxFuture<'a, Result<(), Interruption>> {
        boxed_local(async move {
            self.state.send_modify(|state| {
                if matches!(news, News::Text | News::Compared(_)) {
                    state.cards_shown += 1;
                }
                state.replace_card(card, Awaited::Cluster);
            });
            Ok(())
        })
    }

    fn await_action<'a>(
        &'a self,
        card: &'a Card,
    ) -> LocalBoxFuture<'a, Result<Option<usize>, Interruption>> {
        boxed_local(async move { Ok(self.await_button(card, Awaited::Action).await.prediction) })
    }

    fn await_next<'a>(&'a self, card: &'a Card) -> LocalBoxFuture<'a, Result<(), Interruption>> {
        boxed_local(async move {
            self.await_button(card, Awaited::Next).await;
            Ok(())
        })
    }

    fn wants_again(&self) -> LocalBoxFuture<'_, ()> {
        boxed_local(async move {
            self.take_order(|order| *order == Order::Again).await;
        })
    }

    fn is_forgiving(&self) -> bool {
        true
    }
}
