//! `watch` in a terminal: a board of the cluster, with keys that inject faults.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use crossterm::event::{Event, KeyCode, KeyEvent, KeyEventKind, KeyModifiers};
use rustix::process::{Signal, kill_current_process_group};
use signal_hook::consts::{SIGCONT, SIGHUP, SIGINT, SIGTERM, SIGTSTP};
use signal_hook::low_level::emulate_default_handler;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::{self, Sender};
use tokio::time::{Instant, timeout_at};

use crate::base::task;
use crate::base::text::join;
use crate::base::types::NodeId;
use crate::cli::run::watch::screen::Screen;
use crate::cli::run::watch::{RECONNECT_PAUSE, exercise, load};
use crate::cli::shared::command_line::CommandLine;
use crate::cli::shared::target::RunningCluster;
use crate::cli::shared::undone_actions::UndoneActions;
use crate::cli::shared::{CliError, GlobalArgs, target};
use crate::client::control::Start;
use crate::client::registry;
use crate::front::views::board::Board;
use crate::front::views::history::forward_lines;
use crate::front::views::time::pace_text;
use crate::model::faults::{Direction, DiskDamage, Fault};
use crate::model::recording::{Header, NodeEntry, Record};
use crate::model::wire::control::{NodeRow, NodeState};
use crate::model::wire::faults::{FaultRequest, HealRequest};
use crate::model::wire::log::{LogPage, LogPosition};
use crate::model::wire::replay::{BackRequest, ForwardRequest};
use crate::model::wire::subject::StoreUnderTest;
use crate::model::wire::time::{StepDetail, TimePace, TimeRequest};

/// The interval between two frames, unless a key was pressed.
const FRAME: Duration = Duration::from_millis(100);

/// The pause before the next look whether a slow terminal has received the last frame.
const RETRY: Duration = Duration::from_millis(10);

/// The shortest pause between two requests for the status.
const ROWS_INTERVAL: Duration = Duration::from_millis(200);

/// How long the result of a key stays.
const NOTE_TIME: Duration = Duration::from_secs(8);

/// How many inputs may wait.
const MAX_WAITING: usize = 1000;

/// How many past events the board reads, and how many past facts.
const PAST_ITEMS: u64 = 2000;

/// Everything that happens to the board.
enum Input {
    Connected(Arc<RunningCluster>, Box<Header>, StoreUnderTest),
    Disconnected(String),
    ExerciseEnded,
    Record(Box<Record>),
    /// The cluster has a log, which follows from its recent past on.
    LogBegins,
    Log(LogPage),
    /// Whether the load runs.
    Load(bool),
    Pace(TimePace),
    /// The rows of `status`; none if the cluster has not answered.
    Rows(Vec<NodeRow>),
    Key(KeyEvent),
    Resized,
    /// The answer to a key, in words.
    Answer(String),
    Signal(i32),
}

/// Shows the board until the user quits, or the exercise ends. Any other cluster that stops may return.
pub(super) async fn run(running: RunningCluster, global: &GlobalArgs) -> Result<(), CliError> {
    let failed = |error: io::Error| CliError::system("cannot use this terminal", &error);
    let (inputs, mut received) = mpsc::channel(MAX_WAITING);
    for kind in [SIGINT, SIGTERM, SIGHUP, SIGTSTP, SIGCONT] {
        let mut signals = signal(SignalKind::from_raw(kind)).map_err(failed)?;
        let inputs = inputs.clone();
        task::spawn(async move {
            while signals.recv().await.is_some() && inputs.send(Input::Signal(kind)).await.is_ok() {
            }
        });
    }
    let screen = Screen::open().map_err(failed)?;
    let keys = inputs.clone();
    std::thread::spawn(move || read_keys(&keys));
    let running = Arc::new(running);
    task::spawn(follow(running.clone(), inputs.clone()));
    let mut live = LiveBoard {
        board: Board::default(),
        running,
        global,
        inputs,
        screen,
        next_frame: Instant::now(),
        clock: (Instant::now(), 0),
        note_ends: None,
    };
    loop {
        // `live` holds a sender itself, so the channel never closes.
        let input = timeout_at(live.next_frame, received.recv()).await;
        if let Ok(Some(input)) = input
            && live.handle(input)?.is_break()
        {
            return Ok(());
        }
        live.draw()?;
    }
}

/// Whether the board goes on after an input.
type Next = std::ops::ControlFlow<()>;

/// The board and all that keeps it up to date.
struct LiveBoard<'a> {
    board: Board,
    running: Arc<RunningCluster>,
    global: &'a GlobalArgs,
    inputs: Sender<Input>,
    screen: Screen,
    next_frame: Instant,
    /// A moment, and the time of the recording then.
    clock: (Instant, u64),
    note_ends: Option<Instant>,
}

impl LiveBoard<'_> {
    fn draw(&mut self) -> io::Result<()> {
        let now = Instant::now();
        if now < self.next_frame {
            return Ok(());
        }
        // A slow terminal gets fewer frames, and always the latest state.
        if !self.screen.is_ready() {
            self.next_frame = now + RETRY;
            return Ok(());
        }
        self.next_frame = now + FRAME;
        if self.note_ends.is_some_and(|end| end <= now) {
            self.set_note(None);
        }
        let (since, t) = self.clock;
        self.board.advance(t + (now - since).as_micros() as u64);
        self.screen.draw(|buffer| self.board.draw(buffer))
    }

    fn set_note(&mut self, note: Option<String>) {
        self.note_ends = note.is_some().then(|| Instant::now() + NOTE_TIME);
        self.board.set_note(note);
    }

    fn handle(&mut self, input: Input) -> io::Result<Next> {
        match input {
            Input::Connected(running, header, store) => {
                self.clock = (Instant::now(), header.now);
                self.running = running;
                self.board.connect(*header);
                self.board.set_store(store);
            }
            Input::Disconnected(why) => self.board.disconnect(why),
            Input::ExerciseEnded => return Ok(Next::Break(())),
            Input::Record(record) => self.board.add(&record),
            Input::LogBegins => self.board.begin_log(),
            Input::Log(page) => self.board.add_log(&page),
            Input::Load(is_running) => self.board.set_load(is_running),
            Input::Pace(pace) => self.board.set_pace(pace, self.global.cluster_name()),
            Input::Rows(rows) => self.board.set_rows(&rows),
            Input::Answer(answer) => {
                self.set_note(Some(answer));
                self.next_frame = Instant::now();
            }
            Input::Resized => self.next_frame = Instant::now(),
            Input::Key(key) => {
                self.next_frame = Instant::now();
                return Ok(self.press(key));
            }
            Input::Signal(SIGCONT) => self.screen.enter()?,
            Input::Signal(signal) => {
                self.screen.leave();
                emulate_default_handler(signal)?;
            }
        }
        Ok(Next::Continue(()))
    }

    fn press(&mut self, key: KeyEvent) -> Next {
        let had_note = self.note_ends.is_some();
        self.set_note(None);
        if key.modifiers.contains(KeyModifiers::CONTROL) {
            // The terminal sends no signals in raw mode. They are for all processes that it runs in the foreground.
            let signal = match key.code {
                KeyCode::Char('c') => Signal::INT,
                KeyCode::Char('z') => Signal::TSTP,
                _ => return Next::Continue(()),
            };
            let _ = kill_current_process_group(signal);
            return Next::Continue(());
        }
        let had_help = self.board.show_help(false);
        match key.code {
            KeyCode::Char('q') => return Next::Break(()),
            KeyCode::Esc if had_help || had_note => {}
            KeyCode::Char('?') => drop(self.board.show_help(!had_help)),
            KeyCode::Down | KeyCode::Char('j') => self.board.select(1),
            KeyCode::Up | KeyCode::Char('k') => self.board.select(-1),
            KeyCode::PageDown => self.board.select(10),
            KeyCode::PageUp => self.board.select(-10),
            KeyCode::Home => self.board.select(isize::MIN),
            KeyCode::End => self.board.select(isize::MAX),
            KeyCode::Char('l') => self.toggle_load(),
            KeyCode::Char(letter) => {
                let action = self
                    .board
                    .selected()
                    .and_then(|node| Action::of(letter, node));
                if let Some(action) = action {
                    self.perform(action);
                }
            }
            _ => {}
        }
        Next::Continue(())
    }

    /// Starts or stops the load. The answer arrives as an input.
    fn toggle_load(&self) {
        let global = self.global.clone();
        let running = self.running.clone();
        let inputs = self.inputs.clone();
        task::spawn(async move {
            let answer = load::toggle(&running).await;
            let answer = answer.unwrap_or_else(|error| error.for_target(&global, &[]).line());
            // Sending fails only if the board has ended already.
            let _ = inputs.send(Input::Answer(answer)).await;
        });
    }

    /// Sends the request of a key. The answer arrives as an input.
    fn perform(&mut self, action: Action) {
        let command = self.global.format(action.command());
        let global = self.global.clone();
        self.set_note(Some(format!("{command} …")));
        let (running, inputs) = (self.running.clone(), self.inputs.clone());
        task::spawn(async move {
            let undone = UndoneActions::find(&running.control).await;
            let mut answer = match action.perform(&running).await {
                Ok(done) => format!("{done}   ({command})"),
                Err(error) => error.for_target(&global, &[]).line(),
            };

            // The end of a long answer may not fit, so this comes first.
            if let Some(undone) = undone
                && let Some(discarded) = undone.describe_discarded(&running.control).await
            {
                answer = format!("{discarded}; {answer}");
            }
            let _ = inputs.send(Input::Answer(answer)).await;
        });
    }
}

/// What a key does to the cluster.
enum Action {
    Kill(NodeId),
    Revive(NodeId),
    Pause(NodeId),
    Resume(NodeId),
    Isolate(NodeId),
    Heal,
    /// With its word after `cluster time`.
    Time(&'static str, TimeRequest),
    Back,
    Forward,
}

impl Action {
    fn of(key: char, node: &NodeEntry) -> Option<Action> {
        let id = node.id.clone();
        Some(match key {
            'x' => Action::Kill(id),
            'r' => Action::Revive(id),
            'p' if node.state == NodeState::Paused => Action::Resume(id),
            'p' => Action::Pause(id),
            'i' => Action::Isolate(id),
            'h' => Action::Heal,
            't' => Action::Time("stop", TimeRequest::Stop),
            's' => Action::Time(
                "step",
                TimeRequest::Step {
                    for_us: None,
                    until: Vec::new(),
                    stops_at_entries: false,
                    detail: StepDetail::Usual,
                },
            ),
            'b' => Action::Back,
            'f' => Action::Forward,
            'c' => Action::Time("run", TimeRequest::Run),
            _ => return None,
        })
    }

    /// Returns the command that does the same.
    fn command(&self) -> CommandLine {
        match self {
            Action::Kill(node) => CommandLine::new("kill").operand(node),
            Action::Revive(node) => CommandLine::new("revive").operand(node),
            Action::Pause(node) => CommandLine::new("pause").operand(node),
            Action::Resume(node) => CommandLine::new("resume").operand(node),
            Action::Isolate(node) => CommandLine::new("isolate").operand(node),
            Action::Heal => CommandLine::new("heal"),
            Action::Time(word, _) => CommandLine::new("time").arg(*word),
            Action::Back => CommandLine::new("time").arg("back"),
            Action::Forward => CommandLine::new("time").arg("forward"),
        }
    }

    /// Carries the action out, and says what was done.
    async fn perform(self, running: &RunningCluster) -> Result<String, CliError> {
        let control = &running.control;
        let done = async {
            let (changed, verb) = match &self {
                Action::Kill(node) => (control.kill(node, DiskDamage::None).await?, "killed"),
                Action::Revive(node) => (control.revive(node, false).await?, "revived"),
                Action::Pause(node) => (control.pause(node).await?, "paused"),
                Action::Resume(node) => (control.resume(node).await?, "resumed"),
                Action::Isolate(node) => {
                    let fault = Fault::Isolate {
                        nodes: vec![node.clone().into()],
                        direction: Direction::Both,
                    };
                    control.inject(&FaultRequest::new(fault, "watch")).await?;
                    return Ok(format!("{node} isolated"));
                }
                Action::Time(_, request) => {
                    let report = control.change_time(request).await?;
                    if report.lines.is_empty() {
                        return Ok(pace_text(report.time.pace).to_owned());
                    }
                    return Ok(join(report.lines.iter().map(|line| line.trim()), "; "));
                }
                Action::Back => {
                    let went_back = control.go_back(&BackRequest::default()).await?;
                    let undone = format!("undone: {}", went_back.undone.join("; "));
                    return Ok(went_back.divergence.unwrap_or(undone));
                }
                Action::Forward => {
                    let went_forward = control.go_forward(&ForwardRequest::default()).await?;
                    let lines = forward_lines(&went_forward);
                    let redone = join(lines.iter().map(|line| line.trim()), "; ");
                    return Ok(went_forward.divergence.unwrap_or(redone));
                }
                Action::Heal => {
                    let request = HealRequest {
                        by: "watch".to_owned(),
                        ..HealRequest::default()
                    };
                    let healed = control.heal(&request).await?.healed;
                    return Ok(match healed.len() {
                        0 => "there is no fault to heal; r revives a killed node".to_owned(),
                        1 => "1 fault healed".to_owned(),
                        several => format!("{several} faults healed"),
                    });
                }
            };
            Ok(match (changed.changed, changed.note) {
                (_, Some(note)) => format!("{} {verb}: {note}", changed.node),
                (true, None) => format!("{} {verb}", changed.node),
                (false, None) => format!("{} needed no change", changed.node),
            })
        };
        running.ask(done).await
    }
}

/// Passes on what the user types, until the terminal is gone.
fn read_keys(inputs: &Sender<Input>) {
    while let Ok(event) = crossterm::event::read() {
        let input = match event {
            Event::Key(key) if key.kind != KeyEventKind::Release => Input::Key(key),
            Event::Resize(..) => Input::Resized,
            _ => continue,
        };
        if inputs.blocking_send(input).is_err() {
            return;
        }
    }
}

/// Passes on whether the load and the time run, until the board ends.
async fn follow_switches(running: &RunningCluster, inputs: &Sender<Input>) {
    loop {
        let pace = running.control.time_or_running().await.pace;
        if inputs.send(Input::Pace(pace)).await.is_err() {
            return;
        }

        let is_running = load::is_running(running).await;
        if inputs.send(Input::Load(is_running)).await.is_err() {
            return;
        }
        tokio::time::sleep(load::POLL_INTERVAL).await;
    }
}

/// Passes on the rows of `status`, until the board ends. The recording has too little of each log to tell its lag.
async fn follow_rows(running: &RunningCluster, inputs: &Sender<Input>) {
    loop {
        let asked = Instant::now();
        let status = running.control.status().await;
        let took = asked.elapsed();

        let rows = status.map(|status| status.nodes).unwrap_or_default();
        if inputs.send(Input::Rows(rows)).await.is_err() {
            return;
        }

        // The status of many nodes is expensive.
        tokio::time::sleep(ROWS_INTERVAL.max(4 * took)).await;
    }
}

/// Passes on the log. It returns if that fails.
async fn follow_log(running: &RunningCluster, inputs: &Sender<Input>) -> Option<()> {
    let end = running.control.log_end().await.ok()?;
    let start = LogPosition {
        events: end.events.saturating_sub(PAST_ITEMS),
        facts: end.facts.saturating_sub(PAST_ITEMS),
    };
    let mut pages = running.control.log(start, true).await.ok()?;
    inputs.send(Input::LogBegins).await.ok()?;

    loop {
        let page = pages.next().await?;
        inputs.send(Input::Log(page)).await.ok()?;
    }
}

/// Passes on the recording of a cluster. After the cluster has stopped, waits for its next run.
async fn follow(mut running: Arc<RunningCluster>, inputs: Sender<Input>) {
    let mut last = None;
    // The start of the recording to which `last` belongs. A replay and the clusters of an exercise share their address.
    let mut started_at = 0;
    loop {
        // Many nodes record more.
        let past = 300 / running.state.nodes.len().max(1) as u64;
        let past = Start::Ago(Duration::from_secs(past.clamp(5, 60)));
        let connecting = async {
            let recording = running.control.recording(last.map_or(past, Start::After));
            let recording = running.ask(recording).await?;
            let store = running.ask(running.control.store()).await?;
            Ok::<_, CliError>((store, recording))
        };
        let error = match connecting.await {
            Ok((_, (header, _))) if header.started_at != started_at && last.is_some() => {
                last = None;
                continue;
            }
            Ok((store, (header, mut records))) => {
                started_at = header.started_at;
                let shows_logs = store.subject().shows_logs();
                let connected = Input::Connected(running.clone(), Box::new(header), store);
                if inputs.send(connected).await.is_err() {
                    return;
                }

                let recorded = async {
                    while let Some(record) = records.next().await {
                        last = Some(record.t);
                        if inputs.send(Input::Record(Box::new(record))).await.is_err() {
                            return;
                        }
                    }
                };
                tokio::select! {
                    () = recorded => {}
                    _ = follow_log(&running, &inputs) => {}
                    () = follow_switches(&running, &inputs) => {}
                    () = follow_rows(&running, &inputs), if shows_logs => {}
                }
                if inputs.is_closed() {
                    return;
                }
                None
            }
            Err(error) => Some(error.line()),
        };
        if exercise::is_exercise(&running) {
            tokio::time::sleep(RECONNECT_PAUSE).await;
            let Some(present) = exercise::present_cluster(&running) else {
                // Sending fails only if the board has ended already.
                let _ = inputs.send(Input::ExerciseEnded).await;
                return;
            };
            running = Arc::new(present);
            continue;
        }

        let name = &running.state.name;
        let why = match registry::is_running(&running.state) {
            true => error,
            false => Some(format!(
                "cluster {name} has stopped; waiting for it to start again"
            )),
        };
        if let Some(why) = why
            && inputs.send(Input::Disconnected(why)).await.is_err()
        {
            return;
        }
        tokio::time::sleep(RECONNECT_PAUSE).await;
        // Another run has another address and another token.
        if !registry::is_running(&running.state)
            && let Ok(next) = target::find_again(&running.state.name)
        {
            running = Arc::new(next);
        }
    }
}
