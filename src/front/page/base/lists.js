// Searches in lists.

/** Returns the index of the first item that `isAfter` accepts. It must accept all items after that one, too. */
export function firstWhere(items, isAfter) {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isAfter(items[middle])) high = middle;
    else low = middle + 1;
  }
  return low;
}
