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
 * Returns the first item of each group.
 * @template Item
 * @param {Item[]} items
 * @param {(item: Item) => unknown} keyOf
 */
export function firstOfEach(items, keyOf) {
  return [...Map.groupBy(items, keyOf).values()].map(([first]) => first);
}
