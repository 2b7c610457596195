// The ends of the logs, one below the other, aligned by index.

/** Entries of different leader terms differ in colour: this many colours take turns. */
const COLOURS = 6;

/** With more nodes, the rows are lower and the cells wider. */
const MAX_HIGH_ROWS = 3;

/** Many nodes get fewer columns, because the browser needs time for each cell. */
const MAX_CELLS = 300;

/** How many entries of each log a view has. Those that it lacks among the last ones are in the snapshot. */
const TAIL = 20;

const MAX_KEY = 10;

function entryText(entry) {
  const { op, key, value } = entry;
  if (op === "put") return `${key} = ${value}`;
  if (op === "delete") return `− ${key}`;
  return op === "noop" ? "new leader" : `${value} members`;
}

/** Returns the two lines of a cell: the key, and its value without the quotes of a string. */
function cellText({ op, key = "", value = "" }) {
  // Long keys often share their beginning, and would leave no room for the value.
  const letters = [...key];
  const name = letters.length > MAX_KEY ? `…${letters.slice(-3).join("")}` : key;
  if (op === "put") return [name, value.replace(/^"(.*?)"?$/s, "$1")];
  if (op === "delete") return [name, "deleted"];
  return op === "noop" ? ["new", "leader"] : [value, "members"];
}

class Logs {
  constructor(parent) {
    this.head = html("tr", {}, html("th", { scope: "col", class: "corner" }, "index"));
    this.body = html("tbody");
    this.size = new Size(parent);
    this.table = html("table", {}, html("caption", { class: "hidden" }, "The latest log entries of each node"), html("thead", {}, this.head), this.body);
    parent.append(this.table);
    this.key = "";
  }

  /** Returns whether anything has changed. @param {State} state */
  draw(state) {
    const views = state.cluster.nodes.map((node) => state.views.get(node.id));
    const isCompact = views.length > MAX_HIGH_ROWS;
    this.table.classList.toggle("compact", isCompact);
    const fitting = Math.min((this.size.width - 96) / (isCompact ? 103 : 74), MAX_CELLS / views.length, TAIL);
    const room = Math.max(3, Math.floor(fitting));
    const last = Math.max(1, ...views.map(lastIndex));
    const first = Math.max(1, last - room + 1);
    const indexes = Array.from({ length: Math.min(room, last - first + 1) }, (_, at) => first + at);
    const reference = this.reference(state);
    const rows = state.cluster.nodes.map((node, at) => this.row(state, node.id, views[at], indexes, reference));
    const key = JSON.stringify([indexes, rows]);
    if (key === this.key) return false;
    this.key = key;
    resize(this.head, indexes.length + 1, () => html("th", { scope: "col" }, html("div")));
    for (const [at, index] of indexes.entries()) setText(this.head.children[at + 1].firstChild, String(index));
    resize(this.body, rows.length, () => html("tr", {}, html("th", { scope: "row" })));
    for (const [at, row] of rows.entries()) this.fillRow(this.body.children[at], row);
    return true;
  }

  /** Returns the log with which the others are compared: that of the leader with the highest term. @param {State} state */
  reference(state) {
    const [latest] = state.leaders();
    return state.views.get(latest);
  }

  /** @param {State} state @param {View | undefined} view @param {View | undefined} reference */
  row(state, id, view, indexes, reference) {
    const matched = id === reference?.leader ? undefined : reference?.matched[id];
    const cells = indexes.map((index) => {
      const entry = entryAt(view, index);
      if (!view || !entry) return view && index < view.log.first ? { isOld: true } : null;
      const expected = reference && entryAt(reference, index);
      const isOther = Boolean(expected ? !isSameEntry(entry, expected) : reference && index > lastIndex(reference));
      return {
        text: cellText(entry),
        term: entry.term,
        title: `entry ${index}, term ${entry.term}, written by ${entry.leader}: ${entryText(entry)}`,
        colour: entry.term % COLOURS,
        isCommitted: index <= view.commit,
        isMatched: index === matched,
        isOther,
      };
    });
    return { id, condition: state.condition(id), cells };
  }

  fillRow(element, { id, condition, cells }) {
    set(element, { class: condition });
    setText(element.firstChild, id);
    resize(element, cells.length + 1, createCell);
    for (const [at, cell] of cells.entries()) fillCell(element.children[at + 1], cell);
  }
}

/** Adds or removes the last children of an element. */
function resize(element, count, create) {
  while (element.children.length > count) element.lastChild.remove();
  while (element.children.length < count) element.append(create());
}

/** Returns an empty cell. */
function createCell() {
  return html("td", {}, html("div", {}, html("small"), html("span"), html("b")));
}

/** Shows an entry; none if `cell` is null. */
function fillCell(element, cell) {
  const box = element.firstChild;
  const fill = (className, title, ...texts) => {
    set(element, { title });
    set(box, { class: className });
    for (const [at, part] of [...box.children].entries()) setText(part, texts[at] ?? "");
  };
  if (!cell) return fill(false, false);
  if (cell.isOld) return fill("old", "in the snapshot, or before the recorded end of the log", "", "snapshot");
  const classes = ["entry", `c${cell.colour}`];
  if (!cell.isCommitted) classes.push("open");
  if (cell.isOther) classes.push("other");
  if (cell.isMatched) classes.push("matched");
  const notes = [cell.isCommitted ? "committed" : "not committed"];
  if (cell.isOther) notes.push("not in the leader's log");
  if (cell.isMatched) notes.push("the leader knows that the log matches up to here");
  fill(classes.join(" "), `${cell.title}; ${notes.join("; ")}`, `${cell.isOther ? "≠ " : ""}t${cell.term}`, ...cell.text);
}
