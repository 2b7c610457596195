// @ts-check
// Turns the tables of a saved page back into records. `front/page/columns.rs` describes them.
//
// It fills one field of all rows at a time, which is faster than one record at a time.

/** @typedef {{columns: any[][], rows: number}} Table */

/** @param {any[]} column @param {number} rows */
function columnValues(column, rows) {
  const values = new Array(rows);
  let value = column[0];
  values[0] = value;

  for (let row = 1; row < rows; row++) {
    const cell = row < column.length ? column[row] : 0;

    if (cell !== 0) value = typeof cell === "string" ? cell : value + cell;
    values[row] = value;
  }
  return values;
}

/** Returns what each row has for a part of the shape. @param {any} shape @param {Table} table @returns {any[]} */
function shapeValues(shape, table) {
  const { columns, rows } = table;
  if (typeof shape === "string") return columnValues(columns[Number(shape.slice(1))], rows);

  const values = new Array(rows).fill(shape);
  if (typeof shape !== "object" || shape === null) return values;

  const isList = Array.isArray(shape);
  for (let row = 0; row < rows; row++) values[row] = isList ? shape.slice() : { ...shape };

  for (const name of isList ? shape.keys() : Object.keys(shape)) {
    const fields = shapeValues(shape[name], table);
    for (let row = 0; row < rows; row++) values[row][name] = fields[row];
  }
  return values;
}

/** @param {string} tables @returns {any[]} */
export function recordsOf(tables) {
  const [first, ...lines] = tables.trimEnd().split("\n");
  /** @type {number[]} */
  const order = JSON.parse(first);

  const counts = lines.map(() => 0);
  for (const number of order) counts[number] += 1;

  const records = lines.map((line, number) => {
    const [shape, ...columns] = JSON.parse(line);
    return shapeValues(shape, { columns, rows: counts[number] }).values();
  });
  return order.map((number) => records[number].next().value);
}
