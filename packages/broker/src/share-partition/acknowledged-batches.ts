/** Pure functions for consumer acknowledgements, in their wire format and as offset ranges. */

/** Acknowledgement types. `unprocessed` is an Ottla extension: a release that does not increase the delivery count. */
export const ACK_TYPES = { gap: 0, accept: 1, release: 2, reject: 3, renew: 4, unprocessed: 100 } as const

export interface AcknowledgedBatch {
  readonly firstOffset: number
  /** The last offset of the range, inclusive. */
  readonly lastOffset: number
  /** The acknowledgement types: either a single type for all records, or one type per record. */
  readonly acknowledgeTypes: readonly number[]
}

/** Yields ranges of consecutive offsets with the same type, omitting offsets below `startOffset`. */
export function* typedRanges(
  { firstOffset, lastOffset, acknowledgeTypes: types }: AcknowledgedBatch,
  startOffset: number,
): Generator<{ first: number; last: number; type: number }> {
  const typeAt = (offset: number): number => (types.length === 1 ? types[0]! : types[offset - firstOffset]!)
  for (let first = Math.max(firstOffset, startOffset); first <= lastOffset;) {
    const type = typeAt(first)
    let last = types.length === 1 ? lastOffset : first
    while (last < lastOffset && typeAt(last + 1) === type) last++
    yield { first, last, type }
    first = last + 1
  }
}
