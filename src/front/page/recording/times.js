// How far apart the records of one happening can be, in microseconds.

/** How long after its answer the replay still follows the copies of a write. */
export const AFTERMATH = 500_000;

/** A view usually shows an entry at most this late. */
export const VIEW_DELAY = 50_000;

/** A view and the messages of the same step of a node can be recorded this far apart, in either order. */
export const SLACK = 1000;
