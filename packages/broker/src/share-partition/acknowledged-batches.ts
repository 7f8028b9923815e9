/** What a consumer says of records: as the protocol has it, and as ranges. Pure. */

/** A type in an acknowledgement of a consumer. `unprocessed` is Ottla's own: a release that does not count as a delivery. */
export const ACK_TYPES = { gap: 0, accept: 1, release: 2, reject: 3, renew: 4, unprocessed: 100 } as const

export interface AcknowledgedBatch {
  readonly firstOffset: number
  /** Inclusive. */
  readonly lastOffset: number
  /** A single one for all records, or one for each. */
  readonly acknowledgeTypes: readonly number[]
}

/** Neighbours with the same type as one range, without what lies below `startOffset`. */
export function* typedRanges(
  { firstOffset, lastOffset, acknowledgeTypes: types }: AcknowledgedBatch,
  startOffset: number,
): Generator<{ first: number; last: number; type: number }> {
  const typeAt = (offset: number): number => (types.length === 1 ? types[0]! : types[offset - firstOffset]!)
  for (let first = Math.max(firstOffset, startOffset); first <= lastOffset; ) {
    const type = typeAt(first)
    let last = types.length === 1 ? lastOffset : first
    while (last < lastOffset && typeAt(last + 1) === type) last++
    yield { first, last, type }
    first = last + 1
  }
}
