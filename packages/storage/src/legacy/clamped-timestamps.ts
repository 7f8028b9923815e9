/** Reads the timestamps in the time indexes and summaries of earlier releases. */

/**
 * Earlier versions stored 2^53 − 1 in place of any larger timestamp. A segment with this value may therefore contain
 * any larger timestamp, so every lookup of such a timestamp searches the segment.
 */
export function storedTimestamp(timestamp: number): number {
  return timestamp === Number.MAX_SAFE_INTEGER ? Number.MAX_VALUE : timestamp
}
