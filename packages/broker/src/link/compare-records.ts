/** Compares the logs of both clusters: their start and end offsets, their last batches, and on request all batches. */

import type { Client } from '@ottla/client'
import { listOffsets, type MirrorDescription } from '@ottla/client/admin'
import { batchBaseOffset, batchLastOffset, batchLeaderEpoch, batchRecordCount } from '@ottla/protocol/records'
import {
  type ComparedClusters,
  compareEach,
  type Finding,
  NO_ACTION,
  REMOVE_OLD_RECORDS,
  WAIT,
} from './compared-clusters.ts'
import { batchesConflict } from './copy-rules.ts'
import { type BatchPosition, type Bounds, endOfEpoch, fetchBatches, isAbortMarker } from './stored-batches.ts'

/** A topic that exists in both clusters. */
export interface SharedTopic {
  readonly name: string
  /** The number of partitions that exist in both clusters. */
  readonly partitions: number
  /** False if the topic was promoted or created in this cluster. */
  readonly isMirror: boolean
  readonly isCompacted: boolean
  /**
   * Whether the topic's leader epochs prove that it was mirrored from another cluster. A value of false is
   * inconclusive.
   */
  readonly wasCopied: boolean
  /** The mirror state of each partition. */
  readonly mirrors: ReadonlyMap<number, MirrorDescription>
}

export interface OffsetRange {
  readonly start: number
  readonly end: number
}

export interface ComparedLog {
  readonly topic: string
  readonly partition: number
  readonly isCompacted: boolean
  readonly theirs: OffsetRange
  readonly ours: OffsetRange
}

export const COPY_AGAIN = 'Delete the topic in this cluster so that the link copies it again'

/** Size limit of each fetch in a full comparison. */
const FETCH_BYTES_MAX = 1024 * 1024
/** The time after which a full comparison stops and responds with its current progress. */
const ROUND_MS = 3000
/**
 * The number of trailing abort markers that are skipped, with one fetch each. A log with more is reported as different.
 */
const ABORTS_MAX = 1000

export async function compareLogs(clusters: ComparedClusters, topic: SharedTopic): Promise<ComparedLog[]> {
  const { source, own, bounds, differences, fingerprints } = clusters
  // Read the source first. A mirror that has reached the source's end offset then contains everything that the source
  // had at that moment.
  const theirs = await rangesOf(source, topic, bounds)
  const ours = await rangesOf(own, topic, bounds)
  const logs = theirs.map((range, partition) => {
    return { topic: topic.name, partition, isCompacted: topic.isCompacted, theirs: range, ours: ours[partition]! }
  })
  // A promotion appends a batch to each log, so a topic whose logs are all empty was never promoted.
  if (!topic.isMirror && ours.every(({ end }) => end === 0)) {
    const reason = 'A local topic with this name already exists, so the link does not mirror the source topic'
    differences.add(`topic:${topic.name}`, { status: 'different', reason, remedy: COPY_AGAIN })
    return []
  }
  for (const log of logs) {
    const copy = topic.mirrors.get(log.partition)
    const isCopying = topic.isMirror && copy?.state !== 'ending' && copy?.state !== 'ended'
    const finding = isCopying ? await ofMirror(clusters, log, copy) : await ofWritable(clusters, log, topic)
    if (finding !== null) differences.add(`records:${topic.name}`, finding)
    // A mirror that cannot catch up is an obstacle already, and its source may be unreadable.
    if (topic.isMirror && finding?.status !== 'different')
      fingerprints?.add(`records:${topic.name}`, { ...log, offset: await endBeforeAborts(clusters, log) })
  }
  if (topic.isMirror) await noteOpenTransactions(clusters, logs)
  return logs
}

async function noteOpenTransactions({ own, bounds, differences }: ComparedClusters, logs: readonly ComparedLog[]) {
  const queries = logs.map(({ topic, partition }) => ({ topic, partition, at: 'end' as const }))
  const stable = await listOffsets(own, queries, { ...bounds, isolation: 'read_committed' })
  for (const { topic, partition } of logs.filter(({ ours }, i) => stable[i]!.offset < ours.end)) {
    const reason = `${topic}-${partition} has an open transaction, which will be aborted in this cluster on promotion`
    const remedy = 'Make sure that the producer has stopped and does not commit the transaction in the source'
    differences.add(`records:${topic}`, { status: 'note', reason, remedy })
  }
}

export async function rangesOf(
  client: Client,
  { name: topic, partitions }: Pick<SharedTopic, 'name' | 'partitions'>,
  bounds: Bounds,
) {
  const offsetsAt = async (at: 'beginning' | 'end') => {
    const queries = Array.from({ length: partitions }, (_, partition) => ({ topic, partition, at }))
    return await listOffsets(client, queries, bounds)
  }
  const [starts, ends] = [await offsetsAt('beginning'), await offsetsAt('end')]
  return ends.map(({ offset: end }, partition): OffsetRange => ({ start: starts[partition]!.offset, end }))
}

async function ofMirror(
  clusters: ComparedClusters,
  log: ComparedLog,
  copy?: MirrorDescription,
): Promise<Finding | null> {
  const { theirs, ours } = log
  const partitionName = `${log.topic}-${log.partition}`
  const lag = Math.max(0, theirs.end - Math.max(ours.end, theirs.start))
  if (copy?.state === 'failed') {
    const reason = `Cannot copy ${partitionName}, which is ${lag} records behind the source: ${copy.error}`
    const remedy = /has message format [01]\b/.test(copy.error ?? '')
      ? REMOVE_OLD_RECORDS
      : 'Fix the cause. The link retries automatically if the error is retriable'
    return { status: 'different', reason, remedy, lag }
  }
  if (await haveDiverged(clusters, log)) {
    const reason = `${partitionName} has diverged from the source, where it was recreated or truncated`
    return { status: 'different', reason, remedy: COPY_AGAIN }
  }
  if (ours.end < theirs.end) {
    const reason = `${partitionName} ends at offset ${ours.end} in this cluster and at ${theirs.end} in the source`
    return { status: 'pending', reason, remedy: "Stop the topic's producers, and wait for the link to catch up", lag }
  }
  if (ours.end > theirs.end) {
    const reason = `${partitionName} ends at offset ${ours.end} in this cluster, but the source end offset, read just before, was ${theirs.end}`
    return { status: 'pending', reason, remedy: "Stop the topic's producers" }
  }
  if (ours.start === theirs.start) return null
  const reason = `${partitionName} starts at offset ${ours.start} in this cluster and at ${theirs.start} in the source`
  // Check the start offset last, so that a start offset mismatch cannot mask a mirror that still lacks the source's
  // last records.
  if (ours.start > theirs.start && ours.start > (await sourceStart(clusters, log))) {
    return { status: 'different', reason: `${reason}: records were deleted in this cluster`, remedy: COPY_AGAIN }
  }
  return { status: 'pending', reason, remedy: WAIT }
}

/**
 * Reads the source's log start offset again, because the mirror may have applied a record deletion since the source was
 * last read.
 */
async function sourceStart({ source, bounds }: ComparedClusters, { topic, partition }: ComparedLog) {
  const [found] = await listOffsets(source, [{ topic, partition, at: 'beginning' }], bounds)
  return found!.offset
}

/**
 * Compares a writable topic's log, in which locally produced records follow the mirrored records, and retention runs
 * independently.
 */
async function ofWritable(clusters: ComparedClusters, log: ComparedLog, topic: SharedTopic): Promise<Finding | null> {
  const { theirs, ours } = log
  if (theirs.start === theirs.end) return null
  if (ours.start >= theirs.end && ours.end > theirs.end) {
    const reason = `Cannot compare ${log.topic}-${log.partition}: this cluster has deleted all offsets that the source still has`
    if (topic.wasCopied) return { status: 'note', reason, remedy: NO_ACTION }
    return { status: 'unknown', reason, remedy: `If the topic was not promoted: ${COPY_AGAIN.toLowerCase()}` }
  }
  // A promoted log is longer than the source's, because the control record that ends mirroring takes one offset.
  const isCopiedUpTo = async (end: number) =>
    ours.end > end && !(await haveDiverged(clusters, { ...log, theirs: { ...theirs, end } }))
  if ((await isCopiedUpTo(theirs.end)) || (await isCopiedUpTo(await endBeforeAborts(clusters, log)))) return null
  const reason = `The source has records of ${log.topic}-${log.partition} that are missing in this cluster, and the local topic is not a mirror`
  const remedy = `If it was promoted, stop its source producers and resend their last records. Otherwise, ${COPY_AGAIN.toLowerCase()}`
  return { status: 'different', reason, remedy }
}

/**
 * The source's end offset without the abort markers at the end of its log. The source aborts the transactions of
 * stopped producers when they time out, which may be after the promotion has aborted them in this cluster.
 */
async function endBeforeAborts({ source, bounds }: ComparedClusters, { topic, partition, theirs }: ComparedLog) {
  let { end } = theirs
  while (end > Math.max(theirs.start, theirs.end - ABORTS_MAX)) {
    const batch = (await fetchBatches(source, { topic, partition, offset: end - 1 }, bounds))?.[0]
    if (batch === undefined || batchBaseOffset(batch, 0) !== end - 1 || !isAbortMarker(batch)) break
    end--
  }
  return end
}

/** Whether the logs have diverged, based on the last batch that both logs contain. */
async function haveDiverged({ source, own, bounds }: ComparedClusters, log: ComparedLog): Promise<boolean> {
  const { topic, partition, theirs, ours, isCompacted } = log
  const offset = Math.min(theirs.end, ours.end) - 1
  if (offset < Math.max(theirs.start, ours.start)) return false
  const read = async (client: Client) => (await fetchBatches(client, { topic, partition, offset }, bounds))?.[0]
  const [there, here] = await Promise.all([read(source), read(own)])
  if (there === undefined || here === undefined) return false
  // A fetch skips the control record that ends mirroring. A source record at that offset was written after the
  // promotion.
  const isSkipped = batchBaseOffset(here, 0) > offset && batchBaseOffset(there, 0) <= offset
  if (!isSkipped || batchRecordCount(there, 0) === 0) return batchesConflict(there, here)
  const leaderEpoch = batchLeaderEpoch(there, 0)
  // Compaction may have removed the batch in this cluster. If the batch was copied, its offsets lie within the range of
  // its leader epoch in this log.
  return (
    !isCompacted || (leaderEpoch >= 0 && offset >= (await endOfEpoch(own, { topic, partition, leaderEpoch }, bounds)))
  )
}

/**
 * Compares all batches, starting at the given positions, for a few seconds, and returns the positions at which to
 * resume. `isCompacted` identifies the topics in which a batch may be missing in one of the clusters.
 */
export async function compareBatches(
  clusters: ComparedClusters,
  positions: readonly BatchPosition[],
  isCompacted: (topic: string) => boolean,
): Promise<BatchPosition[]> {
  const { clock } = clusters.own.ports
  const deadlineMs = clock.monotonicMs() + ROUND_MS
  const left: BatchPosition[] = []
  const compare = async (position: BatchPosition): Promise<void> => {
    let offset: number | null = position.offset
    while (offset !== null && clock.monotonicMs() < deadlineMs) {
      offset = await compareFetch(clusters, { ...position, offset }, isCompacted(position.topic))
    }
    if (offset !== null) left.push({ ...position, offset })
  }
  await compareEach(clusters, positions, { nameOf: ({ topic }) => `records:${topic}`, compare })
  return left
}

/** Returns the next offset to compare. Null at the end of either log, and at the first difference. */
async function compareFetch(clusters: ComparedClusters, position: BatchPosition, isCompacted: boolean) {
  const { source, own, bounds, differences } = clusters
  const read = async (client: Client) => await fetchBatches(client, { ...position, bytesMax: FETCH_BYTES_MAX }, bounds)
  const [theirs, ours] = await Promise.all([read(source), read(own)])
  if (theirs === null || ours === null) return await laterStart(clusters, position)
  if (theirs.length === 0 || ours.length === 0) return null
  const end = Math.min(...[theirs, ours].map((batches) => batchLastOffset(batches.at(-1)!, 0))) + 1
  const [there, here] = [theirs, ours].map((batches) => {
    const comparable = batches.filter((batch) => batchBaseOffset(batch, 0) < end && batchRecordCount(batch, 0) > 0)
    return new Map(comparable.map((batch) => [batchBaseOffset(batch, 0), batch]))
  })
  const wrong = [...there!.keys(), ...here!.keys()].find((offset) => {
    const [one, other] = [there!.get(offset), here!.get(offset)]
    return one === undefined || other === undefined ? !isCompacted : batchesConflict(one, other)
  })
  if (wrong === undefined) return end > position.offset ? end : null
  const reason = `The batch at offset ${wrong} of ${position.topic}-${position.partition} differs from the source batch`
  differences.add(`records:${position.topic}`, { status: 'different', reason, remedy: COPY_AGAIN })
  return null
}

/**
 * If retention has deleted the offset being compared, returns the higher log start offset to resume at. Returns null if
 * the offset is beyond the end of a log.
 */
async function laterStart({ source, own, bounds }: ComparedClusters, { topic, partition, offset }: BatchPosition) {
  const startOffsetOf = async (client: Client) =>
    await listOffsets(client, [{ topic, partition, at: 'beginning' }], bounds)
  const start = Math.max(
    ...(await Promise.all([startOffsetOf(source), startOffsetOf(own)])).map(([found]) => found!.offset),
  )
  return start > offset ? start : null
}
