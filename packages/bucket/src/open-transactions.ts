/**
 * Finds the transactions whose marker follows the last of the given segments. A segment is uploaded only after all its
 * transactions have completed, and it lists the aborted transactions, so all others were committed.
 */

import { isControl, isTransactional, readBatchHeader } from '@ottla/protocol/records'
import { isSnapshot, parseAbortedTransactions, scanBatches, storedProducers } from '@ottla/storage'
import { objectBytes, type RemoteSegment } from '@ottla/storage/remote'
import { type BucketAccess, objectFile, objectPart } from './access.ts'
import type { RecoveredPartition } from './segment-chain.ts'

export interface OpenTransaction {
  readonly producerEpoch: number
  readonly coordinatorEpoch: number
  /** The offset of the abort marker. Null if the transaction was committed. */
  abortOffset: number | null
}

/** By producer id. */
type Open = Map<number, OpenTransaction>

/**
 * Starts at the latest valid producer snapshot, and replays the batches after it. A truncated segment has no snapshot,
 * nor does a partial diskless segment that an earlier release merged.
 */
export async function openTransactions(
  access: BucketAccess,
  { folder, segments }: Pick<RecoveredPartition, 'folder' | 'segments'>,
): Promise<Open> {
  const open: Open = new Map()
  for (const segment of segments.slice(await lastWithSnapshot(access, { folder, segments }))) {
    const { sizes, endOffset } = segment
    const key = folder.prefix + segment.name
    const position = sizes.log + sizes.offsetIndex + sizes.timeIndex
    const tail = await objectPart(access, { key, position, bytes: sizes.aborted + sizes.producers })
    const snapshot = tail.subarray(sizes.aborted)
    if (isSnapshot(snapshot)) load(snapshot, open)
    else await replay(access, { key, segment, open })
    for (const { producerId, firstOffset, lastOffset } of parseAbortedTransactions(
      tail.subarray(0, sizes.aborted),
      key,
    )) {
      const transaction = open.get(producerId)
      if (transaction !== undefined && firstOffset < endOffset && lastOffset >= endOffset)
        transaction.abortOffset = lastOffset
    }
  }
  return open
}

/** Returns the index of the last segment that has a valid producer snapshot, or 0 if there is none. */
async function lastWithSnapshot(
  access: BucketAccess,
  { folder, segments }: Pick<RecoveredPartition, 'folder' | 'segments'>,
): Promise<number> {
  for (let at = segments.length - 1; at > 0; at--) {
    const { name, sizes } = segments[at]!
    const part = { key: folder.prefix + name, position: objectBytes(sizes) - sizes.producers, bytes: sizes.producers }
    if (sizes.producers > 0 && isSnapshot(await objectPart(access, part))) return at
  }
  return 0
}

function load(snapshot: Buffer, open: Open): void {
  for (const { producerId, producerEpoch, coordinatorEpoch, currentTxnFirstOffset } of storedProducers(snapshot)) {
    if (currentTxnFirstOffset < 0) continue
    open.set(producerId, { producerEpoch, coordinatorEpoch: Math.max(0, coordinatorEpoch), abortOffset: null })
  }
}

async function replay(
  access: BucketAccess,
  { key, segment, open }: { readonly key: string; readonly segment: RemoteSegment; readonly open: Open },
): Promise<void> {
  await scanBatches(objectFile(access, key), { from: 0, to: segment.sizes.log, depth: 'whole' }, (buffer, at) => {
    const { baseOffset, lastOffset, attributes, producerId, producerEpoch } = readBatchHeader(buffer, at)
    if (baseOffset >= segment.endOffset) return false
    if (lastOffset < segment.startOffset || !isTransactional(attributes)) return true
    if (isControl(attributes)) open.delete(producerId)
    else open.set(producerId, { producerEpoch, coordinatorEpoch: 0, abortOffset: null })
    return true
  })
}
