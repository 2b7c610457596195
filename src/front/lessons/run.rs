//! Plays one part of a lesson on its cluster, card by card.
//!
//! For each card, the audience first sees the text and the question. Once it acts, the steps run, and the cluster answers
//! the question. A step that goes otherwise than written ends the lesson only if nothing explains that, and no student is
//! there to begin the part again.
//!
//! A built-in lesson stops the time during each experiment. Its steps then pass over their waits, and a busy machine ends
//! no timeout. The student sees only the stops that the file asks for.

use std::time::Duration;

use crate::base::shell::CommandLine;
use crate::front::lessons::card::{
    Answer, Card, CardSteps, ResultKind, ShownQuestion, StepResult, cut_into_cards, is_deed,
    keys_of, paragraphs,
};
use crate::front::lessons::catalog::{Origin, Part};
use crate::front::lessons::changes::StudentChanges;
use crate::front::lessons::outcome::Outcome;
use crate::front::lessons::period::{Requests, StepRequest};
use crate::front::lessons::play::{Group, Interruption, LessonError, News, Staged};
use crate::front::lessons::time::LessonTime;
use crate::front::lessons::{commands, period, rule, surprise};
use crate::front::words::{say, say_with};
use crate::hosts::cluster::boot::random_seed;
use crate::model::plan::Micros;
use crate::model::wire::time::TimePace;
use crate::trials::harness::cluster_driver::ClusterDriver;
use crate::trials::harness::cluster_observation::ClusterObservation;
use crate::trials::harness::node_log::NodeLog;
use crate::trials::scenario::failure::Mismatch;
use crate::trials::scenario::question::Question;
use crate::trials::scenario::time::TimeAction;
use crate::trials::scenario::{Action, PlayedStep, Reply, Stepper, connect};

/// Once a run has left its script, a step may wait for something that never comes. It then waits this long at most …
const SHORT_WAIT: Duration = Duration::from_secs(4);
/// … or so many election timeouts, if that is longer.
const SHORT_WAIT_ELECTIONS: u32 = 8;

/// A tour on a larger cluster runs in real time, because a step handles one message after the other.
const MAX_STEPPED_NODES: usize = 9;

/// One part on its cluster.
pub(super) struct Run<'a> {
    group: &'a Group<'a>,
    position: usize,
    part: &'a Part,
    staged: Staged,
    stepper: Stepper<'a>,
    changes: StudentChanges,
    time: LessonTime,
    outcome: Outcome,
    card: Card,
    place: Option<String>,
    progress: Option<String>,
    /// The answer to the latest operation of the card.
    last_reply: Option<Reply>,
    requests: Requests,
    /// Describes the first step of the card that went otherwise than written.
    mismatch: Option<String>,
    /// Whether any step of the part did.
    has_left_script: bool,
}

impl<'a> Run<'a> {
    pub(super) async fn begin(
        group: &'a Group<'a>,
        position: usize,
    ) -> Result<Run<'a>, Interruption> {
        let part = &group.parts[position];
        let staged = group.stage.prepare(part).await?;

        let seed = random_seed().map_err(|error| error.to_string())?;
        let mut stepper = Stepper::connect(
            &part.scenario,
            staged.control.clone(),
            staged.host.clone(),
            seed,
        )
        .await?;

        let observed = stepper.observe().await?;
        let mut outcome = Outcome::new(staged.mode.clone(), part.sites.is_some(), observed.term());
        outcome.note_leaders(&observed);

        Ok(Run {
            group,
            position,
            part,
            stepper,
            changes: StudentChanges::watch(staged.host.clone(), &part.scenario),
            time: LessonTime::of(staged.host.clone()),
            outcome,
            staged,
            card: Card::default(),
            place: None,
            progress: None,
            last_reply: None,
            requests: Requests::default(),
            mismatch: None,
            has_left_script: false,
        })
    }

    pub(super) async fn play(&mut self) -> Result<Outcome, Interruption> {
        let cards = cut_into_cards(&self.part.scenario);

        for (number, steps) in (1..).zip(&cards) {
            self.place = Some(format!("{number}/{}", cards.len()));
            self.progress = Some(self.group.progress(self.position, number));
            self.play_card(steps, number == cards.len()).await?;
        }
        self.finish().await
    }

    pub(super) fn new_card(&self) -> Card {
        Card {
            part: self.group.first_part + self.position,
            mode: self.staged.mode.clone(),
            title: self.card.title.clone(),
            place: self.place.clone(),
            progress: self.progress.clone(),
            began: self.now(),
            keys: self.card.keys.clone(),
            ..Card::default()
        }
    }

    /// Returns the time of the recording.
    fn now(&self) -> u64 {
        period::now(&*self.staged.host)
    }

    async fn show(&self, news: News<'_>) -> Result<(), Interruption> {
        self.group.audience.show(&self.card, news).await
    }

    async fn play_card(&mut self, steps: &CardSteps, is_last: bool) -> Result<(), Interruption> {
        let question = self.question_of(steps);
        self.present(steps, question).await?;

        if self.card.has_action {
            self.card.prediction = self.group.audience.await_action(&self.card).await?;
        }

        // The picture before the experiment must not show the lesson's own stop.
        self.card.began = self.now();
        self.take_time(self.pace_of_experiment()).await?;

        self.last_reply = None;
        self.requests = Requests::default();

        for position in steps.experiment.clone() {
            if position > steps.experiment.start {
                self.add_remark(position).await?;
            }
            self.play_step(position, ResultKind::Deed).await?;
        }

        self.conclude(steps, question, is_last).await?;
        self.group.audience.await_next(&self.card).await?;

        match steps.conclusion {
            Some(position) => self.play_conclusion(position).await,
            None => Ok(()),
        }
    }

    fn pace_of_experiment(&self) -> TimePace {
        let is_small = self.staged.host.desired_states().len() <= MAX_STEPPED_NODES;

        if self.part.origin == Origin::Exercise && is_small {
            TimePace::Stopped
        } else {
            self.stepper.written_pace()
        }
    }

    /// Sets the pace for the next steps, whatever the student has done with the time.
    async fn take_time(&mut self, pace: TimePace) -> Result<(), String> {
        if self.time.has_changed().await {
            self.changes.add_change_of_time();
        }
        self.stepper.set_pace(pace).await
    }

    async fn leave_time(&mut self) -> Result<(), String> {
        self.stepper.set_pace(self.stepper.written_pace()).await?;
        self.time.leave_to_student().await;
        Ok(())
    }

    /// A step that only speaks may also wait, or remember the leader.
    async fn play_conclusion(&mut self, position: usize) -> Result<(), Interruption> {
        self.take_time(self.stepper.written_pace()).await?;
        self.play_step(position, ResultKind::Deed).await?;
        if self.part.scenario.steps[position].waits_first() {
            self.outcome.note_leaders(&self.stepper.observe().await?);
        }
        self.leave_time().await?;

        if self.mismatch.is_none() {
            return Ok(());
        }

        self.card = Card {
            next: self.card.next.take(),
            ..self.new_card()
        };
        self.explain_surprise();

        self.show(News::Text).await?;
        self.show(News::Ending).await?;
        self.group.audience.await_next(&self.card).await
    }

    fn question_of(&self, steps: &CardSteps) -> Option<&'a Question> {
        let first = steps.experiment.clone().next()?;
        self.part.scenario.steps[first].question.as_ref()
    }

    fn paragraphs_of(&self, position: usize) -> Vec<String> {
        let narration = self.part.scenario.steps[position].narration();
        narration
            .map(|text| paragraphs(text.text(self.group.lang)))
            .unwrap_or_default()
    }

    /// Shows the text of a card, plays its set-up, and prepares its button.
    async fn present(
        &mut self,
        steps: &CardSteps,
        question: Option<&Question>,
    ) -> Result<(), Interruption> {
        let is_first = self.card.mode.is_empty();
        let text = self.paragraphs_of(steps.experiment.start);

        self.card = self.new_card();
        if let Some(title) = text
            .iter()
            .find_map(|paragraph| paragraph.strip_prefix("# "))
        {
            title.clone_into(&mut self.card.title);
        }

        let keys = keys_of(&self.part.scenario, steps);
        if !keys.is_empty() {
            self.card.keys = keys;
        }

        self.card.rule = is_first.then(|| self.rule());
        self.card.text = text;
        self.card.question = question.map(|question| self.shown(question));
        self.show(News::Text).await?;

        if let Some(up) = self.staged.up.clone().filter(|_| is_first) {
            let up = match self.cluster_name() {
                Some(_) => self.typed(up.option("port", 0).option("control-port", 0)),
                None => self.typed(up),
            };
            self.add_result(ResultKind::SetUp, Some(up), String::new(), 0)
                .await?;
        }

        self.take_time(self.stepper.written_pace()).await?;
        for position in steps.set_up.clone() {
            self.play_step(position, ResultKind::SetUp).await?;
        }
        self.leave_time().await?;

        // The picture shows the state at `began`, so the recording must have caught up with the steps before.
        period::catch_up(&*self.staged.host).await;
        self.card.began = self.now();

        self.prepare_button(steps).await
    }

    fn rule(&self) -> String {
        // A user's own cluster does not tell which safeguards it has.
        let has_started_cluster = self.staged.up.is_some();
        let safeguards = has_started_cluster.then_some(self.part.scenario.setup.safeguards);

        rule::of_part(self.part, safeguards, self.group.lang)
    }

    async fn prepare_button(&mut self, steps: &CardSteps) -> Result<(), Interruption> {
        let observed = self.stepper.observe().await?;
        let mut is_stopped = self.shows_stopped_time();

        for position in steps.experiment.clone() {
            if !is_deed(&self.part.scenario, position) {
                continue;
            }

            let action = self.stepper.named_action(position, &observed);
            if let Action::Time(TimeAction::Pace(pace)) = &action {
                is_stopped = *pace == TimePace::Stopped;
            }

            // How far the time must move is known only afterwards.
            let command = commands::action(&action).map(|command| {
                if is_stopped && self.needs_messages(&action) {
                    self.typed_with_step(command, commands::next_step())
                } else {
                    self.typed(command)
                }
            });
            self.card.commands.extend(command);
            self.card.has_action = true;
        }

        self.card.has_action |= self.card.question.is_some();
        Ok(())
    }

    fn command_of(&self, position: usize, observed: &ClusterObservation) -> Option<String> {
        let action = self.stepper.named_action(position, observed);
        let command = commands::action(&action)?;

        Some(self.typed(command))
    }

    fn shown(&self, question: &Question) -> ShownQuestion {
        let lang = self.group.lang;
        let choices = question.choices.iter();

        ShownQuestion {
            ask: question.text().text(lang).to_owned(),
            choices: choices
                .map(|choice| choice.text().text(lang).to_owned())
                .collect(),
        }
    }

    /// Returns a command that reaches this cluster, even if others run.
    fn typed(&self, command: CommandLine) -> String {
        let name = self.cluster_name();

        command.in_cluster(name.as_deref()).to_string()
    }

    /// Returns a request that would wait for a time that does not move, and the `step` that moves it.
    fn typed_with_step(&self, request: CommandLine, step: CommandLine) -> String {
        let request = self.typed(request.flag("no-wait", true));

        format!("{request} && {}", self.typed(step))
    }

    fn cluster_name(&self) -> Option<String> {
        let is_here = self.group.audience.is_here();

        commands::name_among_others(&*self.staged.host).filter(|_| is_here)
    }

    /// Returns whether the student has seen a command stop the time. The lesson's own stops do not count.
    fn shows_stopped_time(&self) -> bool {
        self.stepper.written_pace() == TimePace::Stopped
    }

    /// Returns whether `action` is a request that a node answers only after messages of other nodes.
    fn needs_messages(&self, action: &Action) -> bool {
        matches!(action, Action::Operation(operation) if self.stepper.needs_messages(&operation.call))
    }

    /// Shows that the lesson has moved the stopped time by `span`.
    async fn add_time_step(&mut self, span: Micros, kind: ResultKind) -> Result<(), Interruption> {
        if span == 0 {
            return Ok(());
        }

        let command = self.typed(commands::time_step(span));
        let output = format!("+{} ms", span.div_ceil(1000));
        self.add_result(kind, Some(command), output, span).await
    }

    async fn add_result(
        &mut self,
        kind: ResultKind,
        command: Option<String>,
        output: String,
        took: Micros,
    ) -> Result<(), Interruption> {
        let result = StepResult {
            kind,
            command,
            output,
            took_ms: took / 1000,
        };

        self.card.results.push(result.clone());
        self.show(News::Result(&result)).await
    }

    async fn add_remark(&mut self, position: usize) -> Result<(), Interruption> {
        for remark in self.paragraphs_of(position) {
            self.add_result(ResultKind::Remark, None, remark, 0).await?;
        }
        Ok(())
    }

    async fn play_step(&mut self, position: usize, kind: ResultKind) -> Result<(), Interruption> {
        let step = &self.part.scenario.steps[position];
        self.changes.look(&Action::Wait);

        let observed = self.stepper.observe().await?;
        let is_first_memory = !self.part.scenario.steps[..position]
            .iter()
            .any(|step| step.remember);
        if step.remember && is_first_memory {
            self.outcome.first_term = observed.term();
        }
        let action = self.stepper.named_action(position, &observed);
        let command = self.command_of(position, &observed);

        let was_stopped = self.shows_stopped_time();

        let began = self.now();
        let mut played = self.perform(position).await;
        self.card.step_times.extend([began, self.now()]);

        if let (Action::Operation(operation), Some(reply)) = (&action, &played.reply) {
            let request = StepRequest::new(operation, &reply.node, began..self.now());
            self.requests.requests.push(request);
        }
        self.changes.look(&step.action);

        let is_deed = is_deed(&self.part.scenario, position);
        if was_stopped && is_deed {
            self.add_time_step(played.waited, kind).await?;
        } else if was_stopped {
            let span = played.waited + std::mem::take(&mut played.took);
            self.add_time_step(span, kind).await?;
        }

        self.report_step(position, &action, command, &played, kind)
            .await?;
        match played.mismatch {
            Some(mismatch) => self.note_mismatch(mismatch, &step.action, played.reply.as_ref()),
            None => Ok(()),
        }
    }

    async fn perform(&mut self, position: usize) -> PlayedStep {
        let limit = self.longest_wait(position);
        let needs_running_time = self.stepper.needs_running_time(position);

        tokio::select! {
            played = self.stepper.play(position, limit) => played,
            never = self.time.keep_running(), if needs_running_time => match never {},
        }
    }

    /// Returns whether something explains that `action` goes otherwise than written.
    fn is_excused(&self, action: &Action) -> bool {
        self.has_left_script
            || self.changes.can_affect(action)
            || self.part.origin == Origin::ForeignRepeat
    }

    fn longest_wait(&self, position: usize) -> Micros {
        let may_await_student = self.part.origin == Origin::OwnFile
            && self.stepper.has_own_limit(position)
            && !self.has_left_script;
        if may_await_student || !self.is_excused(&self.part.scenario.steps[position].action) {
            return Micros::MAX;
        }

        let elections = SHORT_WAIT_ELECTIONS * self.part.scenario.setup.election_timeout;
        SHORT_WAIT.max(elections).as_micros() as Micros
    }

    async fn report_step(
        &mut self,
        position: usize,
        action: &Action,
        command: Option<String>,
        played: &PlayedStep,
        kind: ResultKind,
    ) -> Result<(), Interruption> {
        if matches!(action, Action::Operation(_)) {
            self.last_reply.clone_from(&played.reply);
        }

        if let (Action::Operation(operation), Some(reply)) = (action, &played.reply) {
            self.outcome.add_operation(operation, &reply.result);

            let command = commands::operation(operation, &reply.node).map(|command| {
                if self.shows_stopped_time() && self.needs_messages(action) && played.took > 0 {
                    self.typed_with_step(command, commands::time_step(played.took))
                } else {
                    self.typed(command)
                }
            });
            let output = commands::output(operation, reply, played.took);
            return self.add_result(kind, command, output, played.took).await;
        }

        let Some(mut description) = played.description.clone() else {
            return Ok(());
        };
        if let Action::Heal(Some(name)) = action {
            // The step has the file's name of the fault, which the student never sees.
            description = format!("{name} is healed");
        }

        match (is_deed(&self.part.scenario, position), kind) {
            (true, _) => {
                self.add_result(kind, command, description, played.took)
                    .await
            }
            // The status names the promise of the mode, which would give the first answer away.
            (false, ResultKind::SetUp) => Ok(()),
            (false, _) => {
                self.add_result(ResultKind::Check, command, description, played.took)
                    .await
            }
        }
    }

    fn note_mismatch(
        &mut self,
        mismatch: Mismatch,
        action: &Action,
        reply: Option<&Reply>,
    ) -> Result<(), Interruption> {
        if !self.is_excused(action) && !self.group.audience.is_forgiving() {
            return Err(LessonError::Unexpected(mismatch.what).into());
        }

        let description = surprise::of_step(&mismatch, action, reply, self.group.lang);
        self.mismatch.get_or_insert(description);
        self.has_left_script = true;
        Ok(())
    }

    /// Lets the cluster answer the question, and shows the end of the card.
    async fn conclude(
        &mut self,
        steps: &CardSteps,
        question: Option<&Question>,
        is_last: bool,
    ) -> Result<(), Interruption> {
        let lang = self.group.lang;

        if is_last && let Some(mismatch) = self.stepper.finish().await {
            self.note_mismatch(mismatch, &Action::Wait, None)?;
        }
        if let Some(question) = question {
            self.answer(question).await?;
        }

        let requests = std::mem::take(&mut self.requests);
        self.card.recorded = period::end(&*self.staged.host, self.card.began, requests).await;
        if !steps.experiment.is_empty() {
            self.outcome.note_leaders(&self.stepper.observe().await?);
        }
        self.leave_time().await?;

        // The conclusion explains the written result, and would be false after another one.
        let is_explained = self.mismatch.is_none() && !steps.experiment.is_empty();
        if let Some(position) = steps.conclusion.filter(|_| is_explained) {
            self.card.conclusion = self.paragraphs_of(position);
        }
        self.explain_surprise();

        self.card.has_pause = steps.conclusion.is_some() || question.is_some();
        self.card.next = Some(if is_last {
            self.group.label_after(self.position)
        } else {
            say(lang, "Next")
        });
        self.show(News::Ending).await
    }

    async fn answer(&mut self, question: &Question) -> Result<(), Interruption> {
        let reply = self.last_reply.as_ref();
        let right = self.stepper.right_choice(question, reply).await?;
        self.requests.decides = question.decides;

        match right {
            Some(right) => {
                self.requests.reply_decides = !question.choices[right].depends_on_state();
            }
            None => self.note_missing_choice(question).await?,
        }

        let choices = question.choices.iter();
        let reasons = choices.map(|choice| choice.reason().text(self.group.lang).to_owned());
        self.card.answer = Some(Answer {
            right,
            reasons: reasons.collect(),
        });
        Ok(())
    }

    async fn note_missing_choice(&mut self, question: &Question) -> Result<(), Interruption> {
        let lang = self.group.lang;
        let observed = self.stepper.observe().await?;
        let what = surprise::of_question(question, self.last_reply.as_ref(), &observed, lang);

        if !self.is_excused(&Action::Wait) && !self.group.audience.is_forgiving() {
            return Err(LessonError::Unexpected(what).into());
        }

        if self.part.origin == Origin::ForeignRepeat {
            self.card.warning = Some(say_with(
                lang,
                "warning: in the repeat under Raft, {what}",
                what,
            ));
        }
        Ok(())
    }

    fn explain_surprise(&mut self) {
        let lang = self.group.lang;
        let mismatch = self.mismatch.take();

        // A change can also decide the question without breaking an expectation.
        let may_have_decided = self.card.question.is_some() && self.changes.take_news();
        let changes = self.changes.commands().join("; ");
        if !changes.is_empty() && (mismatch.is_some() || may_have_decided) {
            let text =
                "You have changed the cluster yourself, which can change the result: {commands}";
            self.card.surprise.push(say_with(lang, text, changes));
            self.card.offers_again = true;
        }

        let Some(mismatch) = mismatch else { return };
        if self.part.origin == Origin::ForeignRepeat {
            let text = "This lesson was written for another mode, and Raft behaves differently here. {how}";
            self.card.surprise.push(say_with(lang, text, mismatch));
        } else {
            self.card.surprise.push(mismatch);
            self.card.offers_again = true;
        }
    }

    async fn finish(&mut self) -> Result<Outcome, Interruption> {
        let observed = self.stepper.observe().await?;
        let common_log = self.common_log(&observed).await;
        let host = &*self.staged.host;
        self.outcome
            .finish(&observed, host, common_log.as_ref())
            .await;

        self.show(News::PartEnded(&*self.staged.host)).await?;
        Ok(self.outcome.clone())
    }

    /// Returns the log of the nodes, if they all run and have the same one. Sites have no log.
    async fn common_log(&self, observed: &ClusterObservation) -> Option<NodeLog> {
        let has_converged = self.part.sites.is_none() && observed.why_not_converged().is_none();
        let leader = observed.leader().filter(|_| has_converged)?;

        let driver = connect(self.staged.control.clone(), &self.part.scenario.setup).await;
        driver.ok()?.read_log(&leader.id).await
    }
}
