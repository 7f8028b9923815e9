/**
 * The stored states of the records of a share partition, as ranges of offsets: `StateBatch`. Owns how a later write is merged with
 * what is stored. Pure.
 *
 * Where ranges overlap, the higher delivery count wins, and then the higher state: so a late or repeated write cannot make a record
 * available again that is finished. Kafka's PersisterStateBatchCombiner gives every offset the same state, and sometimes leaves
 * neighbours apart that are joined here.
 */

export interface StateBatch {
  readonly firstOffset: number
  /** Inclusive. */
  readonly lastOffset: number
  /** 0: available, 2: acknowledged, 3: archiving, 4: archived. An acquired record is not stored as such. */
  readonly deliveryState: number
  readonly deliveryCount: number
}

/**
 * The batches of both lists from `startOffset` on, in the order of their offsets, without overlaps. -1: there is no start yet.
 * Each list may have any order.
 */
export function mergedBatches(
  known: readonly StateBatch[],
  later: readonly StateBatch[],
  startOffset: number,
): readonly StateBatch[] {
  const isLeft = ({ firstOffset, lastOffset }: StateBatch): boolean => lastOffset >= Math.max(firstOffset, startOffset)
  const cut = (batches: readonly StateBatch[]): StateBatch[] =>
    batches.filter(isLeft).map((batch) => from(batch, Math.max(batch.firstOffset, startOffset)))
  return overlaid(inOrder(cut(known)), inOrder(cut(later)))
}

/** Without overlaps, in the order of the offsets. */
function inOrder(batches: readonly StateBatch[]): readonly StateBatch[] {
  const isInOrder = batches.every((batch, i) => i === 0 || batches[i - 1]!.lastOffset < batch.firstOffset)
  if (isInOrder) return batches
  const middle = batches.length >> 1
  return overlaid(inOrder(batches.slice(0, middle)), inOrder(batches.slice(middle)))
}

/** Merges two lists that are in order. */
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
      // They overlap. The part in front of the overlap belongs to one of them.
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

/** Joins the batch with the last one if both say the same of neighbouring records. */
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
