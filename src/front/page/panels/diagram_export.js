// @ts-check
// Makes an SVG file of the diagram that looks the same outside the page.
//
// The file cannot rely on the page's style, so each shape gets its computed style as attributes. The names of the lanes and
// the sentences are HTML in the page. They become SVG text, line by line, at the places where the browser has put them.

import { svg } from "../base/dom.js";

/** @import { Diagram } from "./diagram.js" */
/** @import { Outline } from "./diagram_outline.js" */

const SHAPE_STYLES = ["fill", "stroke", "stroke-width", "stroke-dasharray", "stroke-linejoin", "opacity"];
const FONT_STYLES = ["font-family", "font-size", "font-weight"];
const TEXT_STYLES = [...SHAPE_STYLES, ...FONT_STYLES, "text-anchor", "paint-order"];

const EXPORT_MARGIN = 12;
const OUTLINE_WIDTH = 1200;

/** @param {Element} element @param {string[]} names */
function stylesOf(element, names) {
  const style = getComputedStyle(element);
  return Object.fromEntries(names.map((name) => [name, style.getPropertyValue(name)]));
}

/** @param {Element} shape @returns {Element} */
function styledCopy(shape) {
  const kept = [...shape.attributes].filter(({ name }) => name !== "class" && name !== "data-says");
  const attributes = Object.fromEntries(kept.map(({ name, value }) => [name, value]));
  if (shape.localName === "text") {
    return svg("text", { ...attributes, ...stylesOf(shape, TEXT_STYLES) }, shape.textContent ?? "");
  }

  // A wide invisible line only catches the pointer.
  const children = [...shape.children].filter((child) => !child.matches(".hit"));
  return svg(shape.localName, { ...attributes, ...stylesOf(shape, SHAPE_STYLES) }, ...children.map(styledCopy));
}

/** Returns the lines into which the browser has broken a text. @param {Text} node */
function brokenLines(node) {
  /** @type {{box: DOMRect, text: string}[]} */
  const lines = [];
  const range = document.createRange();

  let offset = 0;
  for (const character of node.data) {
    range.setStart(node, offset);
    offset += character.length;
    range.setEnd(node, offset);

    const box = range.getBoundingClientRect();
    const last = lines.at(-1);
    if (last && (character === " " || box.top < last.box.bottom - box.height / 2)) last.text += character;
    else if (character !== " ") lines.push({ box, text: character });
  }
  return lines;
}

/** @param {HTMLElement} parent @param {DOMRect} origin */
function textsOf(parent, origin) {
  const texts = [];

  for (const element of parent.querySelectorAll(":not(.hidden)")) {
    const style = { ...stylesOf(element, FONT_STYLES), fill: getComputedStyle(element).color };
    const lines = [...element.childNodes].flatMap((child) => (child instanceof Text ? brokenLines(child) : []));

    for (const { box, text } of lines) {
      const place = { x: box.left - origin.left, y: box.top + box.height / 2 - origin.top };
      texts.push(svg("text", { ...place, ...style, "dominant-baseline": "central" }, text));
    }
  }
  return texts;
}

/** @param {HTMLElement} sentence @param {DOMRect} origin */
function borderOf(sentence, origin) {
  const { left, top, height } = sentence.getBoundingClientRect();
  const { borderLeftColor: fill, borderLeftWidth: width } = getComputedStyle(sentence);

  return svg("rect", { x: left - origin.left, y: top - origin.top, width, height, fill });
}

/** @param {Diagram} diagram @returns {string} */
function svgOfShown(diagram) {
  const { area, heads, back, story, drawing, parent } = diagram;

  // The page draws only the visible part, and the names of the lanes stay at its top.
  area.scrollTop = 0;
  diagram.fill(true, true);

  const origin = heads.getBoundingClientRect();
  const boxes = [drawing, ...story.children].map((part) => part.getBoundingClientRect());
  const width = Math.ceil(Math.max(...boxes.map(({ right }) => right)) - origin.left) + EXPORT_MARGIN;
  const height = Math.ceil(Math.max(...boxes.map(({ bottom }) => bottom)) - origin.top) + EXPORT_MARGIN;

  const file = svg(
    "svg",
    { width, height, viewBox: `0 0 ${width} ${height}` },
    svg("rect", { width, height, fill: getComputedStyle(parent).backgroundColor }),
    svg("g", { transform: `translate(0 ${origin.height})` }, styledCopy(back)),
    ...textsOf(heads, origin),
    ...[...story.children].map((sentence) => borderOf(sentence, origin)),
    ...textsOf(story, origin),
  );

  // XML allows no control character, and a key may have one.
  return new XMLSerializer().serializeToString(file).replace(/[\p{Cc}\ufffe\uffff]/gu, "\ufffd");
}

/** The file ignores what the page highlights. @param {Diagram} diagram @param {Outline | null} outline @returns {string} */
export function svgFile(diagram, outline) {
  const { area, source, selected } = diagram;
  const { scrollTop } = area;

  try {
    diagram.selected = [];
    diagram.build(outline ?? source, outline ? OUTLINE_WIDTH : undefined);
    return svgOfShown(diagram);
  } finally {
    diagram.selected = selected;

    // The first outline for the screen may not have arrived yet.
    if (source) diagram.build(source);
    area.scrollTop = scrollTop;
    diagram.fill();
  }
}
