// @ts-check
// Reads the data of a saved page, which is compressed with gzip and written in base64.

/** Returns the text in an element. @param {Element} element @returns {Promise<string>} */
export function unpack(element) {
  const gzip = Uint8Array.fromBase64(element.textContent ?? "");
  const bytes = new Blob([gzip]).stream().pipeThrough(new DecompressionStream("gzip"));

  return new Response(bytes).text();
}
