//! Writes text into the cells of a terminal. Nothing is drawn outside its area, however small that is.

use ratatui_core::buffer::Buffer;
use ratatui_core::layout::Rect;
use ratatui_core::style::{Color, Modifier, Style};
use ratatui_core::text::{Line, Span};

/// An area of the terminal.
pub(super) struct Canvas<'a> {
    pub(super) buffer: &'a mut Buffer,
    pub(super) area: Rect,
}

impl Canvas<'_> {
    pub(super) fn width(&self) -> usize {
        self.area.width.into()
    }

    pub(super) fn height(&self) -> usize {
        self.area.height.into()
    }

    /// Takes rows from the top; fewer if there are not so many.
    pub(super) fn take_top(&mut self, rows: usize) -> Canvas<'_> {
        let height = rows.min(self.height()) as u16;
        let top = Rect {
            height,
            ..self.area
        };
        self.area.y += height;
        self.area.height -= height;
        Canvas {
            buffer: self.buffer,
            area: top,
        }
    }

    pub(super) fn take_bottom(&mut self, rows: usize) -> Canvas<'_> {
        let height = rows.min(self.height()) as u16;
        self.area.height -= height;
        let y = self.area.bottom();
        let area = Rect {
            y,
            height,
            ..self.area
        };
        Canvas {
            buffer: self.buffer,
            area,
        }
    }

    /// Takes columns from the left.
    pub(super) fn take_left(&mut self, columns: usize) -> Canvas<'_> {
        let width = columns.min(self.width()) as u16;
        let left = Rect { width, ..self.area };
        self.area.x += width;
        self.area.width -= width;
        Canvas {
            buffer: self.buffer,
            area: left,
        }
    }

    pub(super) fn fill(&mut self, style: Style) {
        self.buffer.set_style(self.area, style);
    }

    /// Writes a line in a row, counted from 0. A line that does not fit ends with an ellipsis.
    pub(super) fn write(&mut self, row: usize, spans: Vec<Span>) {
        if row >= self.height() || self.width() == 0 {
            return;
        }
        let line = Line::from(spans);
        let (x, y) = (self.area.x, self.area.y + row as u16);
        self.buffer.set_line(x, y, &line, self.area.width);
        if line.width() > self.width() {
            let last = self.area.right() - 1;
            self.buffer[(last, y)].set_symbol("…");
        }
    }

    /// Writes a text at the right end of a row, if it fits beside `left` columns.
    pub(super) fn write_right(&mut self, row: usize, left: usize, span: Span) {
        let width = span.width();
        if row < self.height() && left + width < self.width() {
            let x = self.area.right() - width as u16;
            let y = self.area.y + row as u16;
            self.buffer.set_span(x, y, &span, width as u16);
        }
    }
}

/// Replaces colours by reverse video. Symbols and words say the same as the colours.
pub(crate) fn without_colours(buffer: &mut Buffer) {
    for cell in &mut buffer.content {
        if cell.bg != Color::Reset {
            cell.modifier |= Modifier::REVERSED;
        }
        if cell.bg == Color::Red {
            cell.modifier |= Modifier::DIM;
        }
        (cell.fg, cell.bg) = (Color::Reset, Color::Reset);
    }
}
