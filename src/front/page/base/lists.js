// @ts-check
// Searches and groups in lists.

/**
 * Returns the index of the first item that `isAfter` accepts. It must accept all items after that one, too.
 * @template Item
 * @param {Item[]} items
 * @param {(item: Item) => boolean} isAfter
 */
export function firstWhere(items, isAfter) {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isAfter(items[middle])) high = middle;
    else low = middle + 1;
  }
  return low;
}

/**
 * Does the work of `Map.groupBy`, which Node 20 lacks.
 * @template Item, Key
 * @param {Item[]} items
 * @param {(item: Item) => Key} keyOf
 * @returns {Map<Key, Item[]>}
 */
export function groupBy(items, keyOf) {
  const groups = new Map();

  for (const item of items) {
    const key = keyOf(item);
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key).push(item);
  }
  return groups;
}

/**
 * Returns the first item of each group.
 * @template Item
 * @param {Item[]} items
 * @param {(item: Item) => unknown} keyOf
 */
export function firstOfEach(items, keyOf) {
  return [...groupBy(items, keyOf).values()].map(([first]) => first);
}
