/**
 * The stored delivery states of a share-partition's records, as offset ranges (`StateBatch`), and pure functions that
 * merge a later write into the stored state.
 *
 * Where ranges overlap, the higher delivery count wins, and then the higher state, so a stale or duplicate write cannot
 * make a finished record available again. Kafka's PersisterStateBatchCombiner yields the same state for every offset,
 * but sometimes does not coalesce adjacent ranges that are coalesced here.
 */

export interface StateBatch {
  readonly firstOffset: number
  /** The last offset of the range, inclusive. */
  readonly lastOffset: number
  /** 0: available, 2: acknowledged, 3: archiving, 4: archived. The acquired state is never stored. */
  readonly deliveryState: number
  readonly deliveryCount: number
}

/**
 * Merges the batches of both lists from `startOffset` on into a sorted list without overlaps. `startOffset` is -1 if
 * there is no start offset yet. The input lists need not be sorted.
 */
export function mergedBatches(
  known: readonly StateBatch[],
  later: readonly StateBatch[],
  startOffset: number,
): readonly StateBatch[] {
  const isLeft = ({ firstOffset, lastOffset }: StateBatch): boolean => lastOffset >= Math.max(firstOffset, startOffset)
  const trim = (batches: readonly StateBatch[]): StateBatch[] =>
    batches.filter(isLeft).map((batch) => from(batch, Math.max(batch.firstOffset, startOffset)))
  return overlaid(inOrder(trim(known)), inOrder(trim(later)))
}

/** Returns the batches sorted by offset, without overlaps. */
function inOrder(batches: readonly StateBatch[]): readonly StateBatch[] {
  const isInOrder = batches.every((batch, i) => i === 0 || batches[i - 1]!.lastOffset < batch.firstOffset)
  if (isInOrder) return batches
  const middle = batches.length >> 1
  return overlaid(inOrder(batches.slice(0, middle)), inOrder(batches.slice(middle)))
}

/** Merges two sorted lists of state batches. */
function overlaid(lefts: readonly StateBatch[], rights: readonly StateBatch[]): StateBatch[] {
  const merged: StateBatch[] = []
  let [l, r] = [0, 0]
  let [left, right] = [lefts[0], rights[0]]
  while (left !== undefined || right !== undefined) {
    if (right === undefined || (left !== undefined && left.lastOffset < right.firstOffset)) {
      append(merged, left!)
      left = lefts[++l]
    } else if (left === undefined || right.lastOffset < left.firstOffset) {
      append(merged, right)
      right = rights[++r]
    } else {
      // The batches overlap. First handle the offsets before the overlap, which only one batch covers.
      const firstOffset = Math.max(left.firstOffset, right.firstOffset)
      const lastOffset = Math.min(left.lastOffset, right.lastOffset)
      const earlier = left.firstOffset < right.firstOffset ? left : right
      if (earlier.firstOffset < firstOffset) append(merged, { ...earlier, lastOffset: firstOffset - 1 })
      append(merged, { ...(outranks(right, left) ? right : left), firstOffset, lastOffset })
      left = left.lastOffset > lastOffset ? from(left, lastOffset + 1) : lefts[++l]
      right = right.lastOffset > lastOffset ? from(right, lastOffset + 1) : rights[++r]
    }
  }
  return merged
}

/** Coalesces the batch with the last one if they are adjacent and have the same state and delivery count. */
function append(merged: StateBatch[], batch: StateBatch): void {
  const last = merged.at(-1)
  const isSame =
    last !== undefined &&
    last.lastOffset + 1 === batch.firstOffset &&
    last.deliveryState === batch.deliveryState &&
    last.deliveryCount === batch.deliveryCount
  if (isSame) merged[merged.length - 1] = { ...last, lastOffset: batch.lastOffset }
  else merged.push(batch)
}

function outranks(one: StateBatch, other: StateBatch): boolean {
  if (one.deliveryCount !== other.deliveryCount) return one.deliveryCount > other.deliveryCount
  return one.deliveryState > other.deliveryState
}

function from(batch: StateBatch, firstOffset: number): StateBatch {
  return batch.firstOffset === firstOffset ? batch : { ...batch, firstOffset }
}
