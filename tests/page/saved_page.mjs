// Reads the compressed data of a saved page.

import assert from "node:assert/strict";
import { gunzipSync } from "node:zlib";

/** Returns the text in the element with this id. */
export function unpacked(page, id) {
  const element = page.match(new RegExp(`^<script type=application/gzip id=${id}>\n(.*)`, "m"));
  assert.ok(element, `the page has no ${id}`);

  return gunzipSync(Buffer.from(element[1], "base64")).toString();
}
