// Elements and text.

import { frameLoop } from "./frame_loop.js";
import { say } from "./words.js";

const SVG = "http://www.w3.org/2000/svg";

/**
 * Creates an HTML element. Children that are strings become text, so recorded keys and values are never markup.
 * @param {string} name
 * @param {Record<string, string | number | boolean | undefined | ((event: any) => void)>} [attributes]
 * @param {...(Node | string)} children
 * @returns {any}
 */
export function html(name, attributes = {}, ...children) {
  const made = document.createElement(name);
  set(made, attributes);
  made.append(...children);
  return made;
}

/**
 * Creates an SVG element.
 * @param {string} name
 * @param {Record<string, string | number | boolean | undefined | ((event: any) => void)>} [attributes]
 * @param {...(Node | string)} children
 * @returns {any}
 */
export function svg(name, attributes = {}, ...children) {
  const made = document.createElementNS(SVG, name);
  set(made, attributes);
  made.append(...children);
  return made;
}

/** Sets attributes and listeners. `false` removes an attribute. Leaves equal values alone, which saves the browser work. */
export function set(element, attributes) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name, value);
    else if (value === false || value === null || value === undefined) element.removeAttribute(name);
    else if (element.getAttribute(name) !== String(value)) element.setAttribute(name, String(value));
  }
}

export function setText(element, text) {
  const { firstChild } = element;
  if (element.textContent === text) return;
  // To change a text costs the browser less than to replace it.
  if (firstChild?.nodeType === Node.TEXT_NODE && firstChild === element.lastChild) firstChild.data = text;
  else element.textContent = text;
}

/** Returns a text in which no line breaks inside `node-1`, `--raft` or `200 ms`. @param {string} text @returns {HTMLElement} */
export function withWholeNames(text) {
  const parts = text.split(/(\bnode-\d+|\b\d+ ms\b|\B--[a-z][a-z-]{0,24})/);
  const marked = parts.map((part, at) => (at % 2 === 1 ? html("span", { class: "whole" }, part) : part));

  return html("span", {}, ...marked);
}

/** A line must not break at the hyphen of a flag or a name. @param {string} command @param {Record<string, string>} [attributes] */
export function commandText(command, attributes = {}) {
  // A list of nodes may break after each comma.
  const partsOf = (word) => word.split(/(?<=node-\d+,)/).map((part) => html("span", {}, part));
  const words = command.split(" ").flatMap((word) => [" ", ...partsOf(word)]);

  return html("code", attributes, ...words.slice(1));
}

/** @returns {any} */
export function byId(id) {
  return document.getElementById(id);
}

/** @param {string} id @param {() => unknown} action */
export function onClick(id, action) {
  byId(id).addEventListener("click", action);
}

/** @param {string} name @param {string} type @param {string} content */
export function download(name, type, content) {
  const href = URL.createObjectURL(new Blob([content], { type }));

  html("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** Knows the inner size of an element. To read it in each frame would make the browser lay out the page each time. */
export class Size {
  width = 0;
  height = 0;

  constructor(element) {
    const measure = () => {
      [this.width, this.height] = [element.clientWidth, element.clientHeight];
      frameLoop.invalidate();
    };

    measure();
    new ResizeObserver(measure).observe(element);
  }
}

/** Translates the texts and labels of `body.html`. It runs before the page holds any key or value of a user. */
function translateBody() {
  for (const element of document.querySelectorAll("#stage *")) {
    for (const name of ["aria-label", "title"]) {
      const label = element.getAttribute(name);
      if (label) element.setAttribute(name, say(label));
    }

    for (const child of element.childNodes) {
      if (child instanceof Text) child.data = child.data.replace(/\S(.*\S)?/, (english) => say(english));
    }
  }
}

translateBody();
