// @ts-check
// Asks the browser for animation frames only while there is something to draw.
//
// Whatever changes the state behind the picture calls `invalidate`. That raises `version`, and `main.js` then draws each
// part that shows an older one. Input from the user and changes of the window are handled here, so their listeners need
// no such call. Code that changes state after an `await` or in a timer does need it.

/** These events may change what the page shows. A listener for another kind must call `invalidate` itself. */
const INPUT_EVENTS = [
  "click",
  "keydown",
  "input",
  "change",
  "submit",
  "wheel",
  "pointerdown",
  "pointerup",
  "pointerover",
  "pointerout",
  "focusin",
  "focusout",
  "hashchange",
  "resize",
  "afterprint",
];

class FrameLoop {
  /** Grows with each change. */
  version = 0;
  isRequested = false;
  /** Null until the page has what it draws. @type {((time: number) => void) | null} */
  draw = null;

  /** @param {(time: number) => void} draw */
  start(draw) {
    this.draw = draw;

    // Some listeners stop the propagation of their event, so this one comes first.
    const options = { capture: true, passive: true };
    for (const name of INPUT_EVENTS) addEventListener(name, () => this.invalidate(), options);

    this.watchPixelRatio();
    this.invalidate();
  }

  /** Marks all parts of the page as out of date. They are drawn later, so the change itself may follow this call. */
  invalidate() {
    this.version += 1;
    this.request();
  }

  /** Asks for one more frame, in which only the parts that are out of date are drawn. */
  request() {
    const { draw } = this;
    if (this.isRequested || !draw) return;

    this.isRequested = true;
    requestAnimationFrame((time) => {
      this.isRequested = false;
      draw(time);
    });
  }

  /** A window that moves to another screen keeps its size, but a canvas needs other pixels there. */
  watchPixelRatio() {
    const changed = () => {
      this.invalidate();
      this.watchPixelRatio();
    };

    matchMedia(`(resolution: ${devicePixelRatio}dppx)`).addEventListener("change", changed, { once: true });
  }
}

export const frameLoop = new FrameLoop();
