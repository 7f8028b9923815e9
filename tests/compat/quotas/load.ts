/** The target rate of the greedy producers: 50 MB/s. */
export const GREEDY_RECORD_BYTES = 10_000
export const GREEDY_PER_SECOND = 5_000
