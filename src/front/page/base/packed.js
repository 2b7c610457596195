// @ts-check
// Reads the data of a saved page, which is compressed with gzip and written in base64.

/** Returns the text in an element. @param {Element} element @returns {Promise<string>} */
export function unpack(element) {
  // Safari 17 has no `Uint8Array.fromBase64`.
  const characters = atob(element.textContent ?? "");
  const gzip = new Uint8Array(characters.length);
  for (let index = 0; index < gzip.length; index++) gzip[index] = characters.charCodeAt(index);

  const bytes = new Blob([gzip]).stream().pipeThrough(new DecompressionStream("gzip"));

  return new Response(bytes).text();
}
