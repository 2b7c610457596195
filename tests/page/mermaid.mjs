// Reads the text of a sequence diagram.

const ROW = /^ +(?:Note over (\S+)|(\w+)(-+>>|-x)(\w+)): (.*)$/;

function participant(id) {
  return id === "C" ? "client" : `node-${id.slice(1)}`;
}

function plainText(label) {
  return label.replaceAll("<br/>", " ").replace(/#(\d+);/g, (_, code) => String.fromCodePoint(code));
}

/** Returns the arrows and the notes. A note over all participants has no `node`. Only a row in a loop has `loop`. */
export function mermaidRows(mermaid) {
  const rows = [];
  let loop;

  for (const [position, line] of mermaid.split("\n").entries()) {
    if (/^ +loop /.test(line)) loop = position;
    if (/^ +end$/.test(line)) loop = undefined;

    const [, over, from, arrow, to, text] = line.match(ROW) ?? [];
    if (text === undefined) continue;

    const label = plainText(text);
    if (arrow) rows.push({ from: participant(from), arrow, to: participant(to), label, loop });
    else rows.push({ node: over.includes(",") ? undefined : participant(over), label, loop });
  }
  return rows;
}
