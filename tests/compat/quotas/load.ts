/** What the greedy producers want: 50 MB a second. */
export const GREEDY_RECORD_BYTES = 10_000
export const GREEDY_PER_SECOND = 5_000
