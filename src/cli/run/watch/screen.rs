//! The terminal while a board fills it.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Sender};
use std::time::Duration;

use crossterm::cursor::{Hide, MoveTo, Show};
use crossterm::queue;
use crossterm::terminal::{
    self, Clear, ClearType, EnterAlternateScreen, LeaveAlternateScreen, disable_raw_mode,
    enable_raw_mode,
};
use ratatui_core::buffer::{Buffer, Cell};
use ratatui_core::layout::Rect;
use ratatui_core::style::Color;
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;

use crate::front::views::board::without_colours;

/// How long a terminal that does not read may delay the end of the program.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);

/// Fills the terminal, and restores it when it is dropped or the program panics.
pub(super) struct Screen {
    output: Output,
    /// What the terminal shows; `None` if that is unknown.
    shown: Option<Buffer>,
    has_colours: bool,
}

/// Writes to the terminal in a thread, so that a slow terminal delays nothing else.
#[derive(Clone)]
struct Output {
    texts: Sender<Text>,
    /// How many texts the terminal has not received yet.
    waiting: Arc<AtomicUsize>,
}

struct Text {
    bytes: Vec<u8>,
    /// Dropped once the bytes are written.
    _written: Option<Sender<()>>,
}

impl Output {
    fn new() -> Output {
        let (texts, received) = mpsc::channel::<Text>();
        let waiting = Arc::new(AtomicUsize::new(0));
        let count = waiting.clone();
        std::thread::spawn(move || {
            for text in received {
                let mut stdout = io::stdout().lock();
                let written = stdout.write_all(&text.bytes).and_then(|()| stdout.flush());
                count.fetch_sub(1, Ordering::Relaxed);
                if written.is_err() {
                    return;
                }
            }
        });
        Output { texts, waiting }
    }

    /// Fails if the terminal is gone.
    fn write(&self, bytes: Vec<u8>, written: Option<Sender<()>>) -> io::Result<()> {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let text = Text {
            bytes,
            _written: written,
        };
        let sent = self.texts.send(text);
        sent.map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    /// Gives the terminal back as it was.
    fn restore(&self) {
        let mut bytes = Vec::new();
        queue!(bytes, Show, LeaveAlternateScreen).expect("a vector accepts all bytes");
        let (written, is_written) = mpsc::channel();
        if self.write(bytes, Some(written)).is_ok() {
            let _ = is_written.recv_timeout(LEAVE_TIMEOUT);
        }
        // A shell that hangs up takes the terminal back first. To set its modes then would stop this process for good.
        if !is_in_background() {
            let _ = disable_raw_mode();
        }
    }
}

fn is_in_background() -> bool {
    tcgetpgrp(io::stdout()).is_ok_and(|foreground| foreground != getpgrp())
}

impl Screen {
    pub(super) fn open() -> io::Result<Screen> {
        let output = Output::new();
        restore_after_panic(output.clone());
        let choice = anstream::AutoStream::choice(&io::stdout());
        let mut screen = Screen {
            output,
            shown: None,
            has_colours: choice != anstream::ColorChoice::Never,
        };
        screen.enter()?;
        Ok(screen)
    }

    /// Takes the terminal over, also again after the process was stopped.
    pub(super) fn enter(&mut self) -> io::Result<()> {
        // A shell may have changed the modes of the terminal meanwhile.
        disable_raw_mode()?;
        enable_raw_mode()?;
        self.shown = None;
        let mut bytes = Vec::new();
        queue!(bytes, EnterAlternateScreen, Hide)?;
        self.output.write(bytes, None)
    }

    /// Gives the terminal back as it was.
    pub(super) fn leave(&mut self) {
        self.output.restore();
    }

    /// Whether the terminal has received everything.
    pub(super) fn is_ready(&self) -> bool {
        self.output.waiting.load(Ordering::Relaxed) == 0
    }

    /// Draws a frame, and writes what differs from the last one.
    pub(super) fn draw(&mut self, draw: impl FnOnce(&mut Buffer)) -> io::Result<()> {
        // Some terminals do not know their size.
        let (width, height) = match terminal::size() {
            Ok((width @ 1.., height @ 1..)) => (width, height),
            _ => (80, 24),
        };
        let area = Rect::new(0, 0, width, height);
        let mut frame = Buffer::empty(area);
        draw(&mut frame);
        if !self.has_colours {
            without_colours(&mut frame);
        }
        let mut bytes = Vec::new();
        let shown = self.shown.take().filter(|shown| shown.area == area);
        let shown = match shown {
            Some(shown) => shown,
            None => {
                queue!(bytes, Clear(ClearType::All))?;
                Buffer::empty(area)
            }
        };
        paint(&shown.diff(&frame), &mut bytes)?;
        self.shown = Some(frame);
        self.output.write(bytes, None)
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        self.leave();
    }
}

/// Ends the program if any of its threads panics, and restores the terminal first, so that the message can be read.
fn restore_after_panic(output: Output) {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if terminal::is_raw_mode_enabled().unwrap_or(false) {
            output.restore();
        }
        print(panic);
        std::process::exit(101);
    }));
}

/// Appends the bytes that change these cells.
fn paint(cells: &[(u16, u16, &Cell)], bytes: &mut Vec<u8>) -> io::Result<()> {
    let mut style = anstyle::Style::new();
    let mut next = None;
    for (x, y, cell) in cells {
        if next != Some((*x, *y)) {
            queue!(bytes, MoveTo(*x, *y))?;
        }
        next = Some((x + 1, *y));
        let new = style_of(cell);
        if new != style {
            write!(bytes, "{}{}", anstyle::Reset, new)?;
            style = new;
        }
        bytes.extend_from_slice(cell.symbol().as_bytes());
    }
    write!(bytes, "{}", anstyle::Reset)
}

fn style_of(cell: &Cell) -> anstyle::Style {
    let colour = |colour| (colour != Color::Reset).then(|| anstyle::Color::from(colour));
    anstyle::Style::new()
        .fg_color(colour(cell.fg))
        .bg_color(colour(cell.bg))
        .effects(cell.modifier.into())
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use portable_pty::{CommandBuilder, PtySize, native_pty_system};

    use super::*;

    #[test]
    #[ignore = "the test below runs it in a terminal"]
    fn panics_while_it_fills_the_terminal() {
        let mut screen = Screen::open().expect("a terminal");
        screen.draw(|_| ()).expect("a frame");
        panic!("this is a bug");
    }

    #[test]
    fn panic_restores_the_terminal_and_leaves_its_message() {
        let terminal = native_pty_system().openpty(PtySize::default());
        let terminal = terminal.expect("a terminal");
        let mut command = CommandBuilder::new(std::env::current_exe().expect("this program"));
        let test = "cli::run::watch::screen::tests::panics_while_it_fills_the_terminal";
        command.args(["--ignored", "--exact", "--nocapture", test]);
        command.cwd("/");
        let mut child = terminal.slave.spawn_command(command).expect("a child");
        drop(terminal.slave);
        let mut output = Vec::new();
        // When the child has ended, the system reports an error after the last byte.
        let mut reader = terminal.master.try_clone_reader().expect("its output");
        let _ = reader.read_to_end(&mut output);
        assert_eq!(child.wait().expect("our child").exit_code(), 101);
        let output = String::from_utf8_lossy(&output);
        let (_, after) = output.rsplit_once("\x1b[?1049l").expect(&output);
        assert!(after.contains("this is a bug"), "{output:?}");
        assert!(!after.contains("\x1b[?1049h"), "{output:?}");
    }
}
