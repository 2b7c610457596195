// The address holds the view, so that a link shows it again.

import { frameLoop } from "../base/frame_loop.js";

/** Browsers refuse more than about ten changes a second. */
const ADDRESS_PAUSE = 400;

let addressDue = 0;

/** Returns the moment, the width of the visible time, the selected nodes and the card of a saved lesson; null and none if the address lacks them. */
export function readAddress(hash) {
  const given = new URLSearchParams(hash.slice(1));
  const number = (name) => (/^\d+$/.test(given.get(name) ?? "") ? Number(given.get(name)) : null);
  return { at: number("at"), span: number("span"), nodes: given.getAll("node"), card: (number("card") ?? 1) - 1 };
}

export function writeAddress({ at, span, nodes, card = 0 }) {
  const parts = new URLSearchParams();
  if (card > 0) parts.set("card", String(card + 1));
  if (at !== null) parts.set("at", String(Math.round(at)));
  if (span !== null) parts.set("span", String(Math.round(span)));
  for (const node of nodes) parts.append("node", node);
  const hash = parts.size > 0 ? `#${parts}` : "";
  if (hash === location.hash) return;

  // A later frame writes it. But a reload right after a click must find the new card.
  if (performance.now() < addressDue && card === readAddress(location.hash).card) return frameLoop.request();

  addressDue = performance.now() + ADDRESS_PAUSE;
  history.replaceState(history.state, "", hash || location.pathname + location.search);
}
