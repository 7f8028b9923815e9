/** Owns reading the records that a ShareFetch response has acquired out of its batches, which may have other records too. */

import type { ResponseOf } from '@ottla/protocol'
import type { ShareFetch } from '@ottla/protocol/apis/78-share-fetch.ts'
import {
  BATCH_MALFORMED,
  batchAttributes,
  batchLastOffset,
  checkCrc,
  isControl,
  nextBatchAt,
} from '@ottla/protocol/records'
import type { ConsumerRecord } from '../fetched-batch.ts'
import { SingleRecords } from '../fetched-batch.ts'
import type { SharedPartition } from './share-membership.ts'

type FetchedPartition = ResponseOf<typeof ShareFetch>['responses'][number]['partitions'][number]

export interface AcquiredOffset {
  readonly offset: number
  readonly deliveryCount: number
  /** Without a record, how the offset is acknowledged: compaction and transactions leave gaps, and a damaged record is released. */
  readonly record: ConsumerRecord | 'gap' | 'release'
}

/** Throws DecompressionError. */
export function* acquiredOffsets(
  place: SharedPartition,
  { records, acquiredRecords }: FetchedPartition,
): Generator<AcquiredOffset> {
  if (acquiredRecords.length === 0) return
  const { batches, endOffset } = dataBatches(records ?? Buffer.alloc(0))
  const fromOffset = acquiredRecords[0]!.firstOffset
  const found = new SingleRecords({ ...place, fromOffset, untilOffset: Number.POSITIVE_INFINITY }, batches)
  let record = found.next()
  for (const { firstOffset, lastOffset, deliveryCount } of acquiredRecords) {
    for (let offset = firstOffset; offset <= lastOffset; offset++) {
      while (record !== null && record.offset < offset) record = found.next()
      yield {
        offset,
        deliveryCount,
        record: record?.offset === offset ? record : offset < endOffset ? 'gap' : 'release',
      }
    }
  }
}

/** The batches with records of producers, up to the first damaged one. `endOffset`: Infinity if none is damaged. */
function dataBatches(bytes: Buffer): { readonly batches: Buffer[]; readonly endOffset: number } {
  const batches: Buffer[] = []
  let endOffset = 0
  let [at, next] = [0, nextBatchAt(bytes, 0)]
  while (next > 0) {
    const batch = bytes.subarray(at, next)
    if (!checkCrc(batch, 0)) return { batches, endOffset }
    if (!isControl(batchAttributes(batch, 0))) batches.push(batch)
    endOffset = batchLastOffset(batch, 0) + 1
    ;[at, next] = [next, nextBatchAt(bytes, next)]
  }
  return { batches, endOffset: next === BATCH_MALFORMED ? endOffset : Infinity }
}
