/**
 * For the log crash tests: verifies a log that was just opened, and a log's files after a clean shutdown. Throws
 * AssertionError.
 */
import assert from 'node:assert/strict'
import { type Random, seededRandom } from '@ottla/base'
import type { Disk } from '@ottla/base/disk'
import { batchesIn, batchLastOffset, batchMaxTimestamp, batchSize, readInt64 } from '@ottla/protocol/records'
import {
  CHECKSUMS_SUFFIX,
  DAMAGED_SUFFIX,
  DELETED_SUFFIX,
  fileName,
  LOG_SUFFIX,
  OFFSET_ENTRY_BYTES,
  OFFSET_INDEX_SUFFIX,
  offsetInName,
  SNAPSHOT_SUFFIX,
  START_MARKER_PREFIX,
  TIME_ENTRY_BYTES,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
} from '@ottla/storage'
import { RECOVERY_CHECKPOINT_NAME, SEGMENT_MARKER_PREFIX } from '@ottla/storage/testing/internals.ts'
import type { Partition } from '../../partition/partition.ts'
import type { LogModel, ModelRecord } from './log-model.ts'
import type { LogProcess } from './log-process.ts'

const PLAIN_FILES = ['leader-epoch-checkpoint', 'partition.metadata', RECOVERY_CHECKPOINT_NAME]
const TIMESTAMP_LOOKUPS = 4

/** How the previous process ended. `reopened` means that the same process has reopened the log after a failure. */
export type Ending = 'nothing' | 'stopped' | 'killed' | 'crashed' | 'reopened'

/** Compares the log with its model, and then updates the model. Returns how many batches a crash has removed. */
export async function checkRecovered(
  process: LogProcess,
  model: LogModel,
  ending: Ending,
): Promise<{ lostBatches: number }> {
  const partition = process.find(model)
  const { log } = partition
  log.verify()
  const start = log.logStartOffset
  const end = log.logEndOffset
  const where = `${model.name} [${start}, ${end}) after it was ${ending}`
  assert.equal(partition.highWatermark, end, `${where}: all recovered records must be committed`)
  assert.equal(log.syncedOffset, end, `${where}: all recovered records must be durable`)
  model.startSeen(start)
  assert.ok(
    end <= Math.max(model.logEndOffset, start),
    `${where}: the log ends after offset ${model.logEndOffset}, beyond which nothing was appended`,
  )
  const certain = Math.min(certainEnd(model, ending), model.truncatingTo ?? Number.POSITIVE_INFINITY)
  assert.ok(end >= certain, `${where}: lost records below ${certain}`)
  const found = await readAll(process, partition)
  compareBatches(model, found, { start, end, where })
  const lostBatches = model.from(end).length
  model.settle(end, start)
  checkProducers(model, partition)
  checkEpochs(model, partition)
  // Startup continues if the files of deleted segments cannot be removed.
  const hasRemovalFailed = process.logger.lines.some(({ message }) =>
    message.startsWith('Cannot remove a deleted file'),
  )
  checkNames(process.machine.disk, log.directory, { mayDelete: ending === 'reopened' || hasRemovalFailed })
  return { lostBatches }
}

/** Checks both kinds of timestamp lookups, for a few timestamps near those of the records. */
export async function checkTimestamps(process: LogProcess, model: LogModel, random: Random): Promise<void> {
  const { log } = process.find(model)
  const { logStartOffset } = log
  // Retention may delete records during the lookup, and advances the log start offset only afterwards. In that case
  // both the old and the new result are correct.
  const isSame = () => log.logStartOffset === logStartOffset && log.retainedSegments[0]!.baseOffset <= logStartOffset
  const records = model.from(logStartOffset).flatMap((batch) => batch.records)
  for (let i = 0; i < TIMESTAMP_LOOKUPS && records.length > 0; i++) {
    const timestamp = records[random.below(records.length)]!.timestamp + random.below(3) - 1
    const found = await process.until(log.offsetForTimestamp(timestamp))
    const expected = model.offsetForTimestamp(timestamp, logStartOffset)
    if (isSame())
      assert.deepEqual(plain(found), expected, `${model.name}: wrong result for the lookup of timestamp ${timestamp}`)
  }
  const latest = await process.until(log.maxTimestampOffset())
  if (isSame()) {
    assert.deepEqual(
      plain(latest),
      model.maxTimestampOffset(logStartOffset),
      `${model.name}: wrong result for the lookup of the maximum timestamp`,
    )
  }
}

function plain(found: ModelRecord | null): ModelRecord | null {
  return found && { offset: found.offset, timestamp: Number(found.timestamp) }
}

function certainEnd({ durableEnd, writtenEnd, logEndOffset }: LogModel, ending: Ending): number {
  if (ending === 'stopped') return logEndOffset
  return ending === 'killed' || ending === 'reopened' ? Math.max(durableEnd, writtenEnd) : durableEnd
}

/** Reads all batches, in chunks of random size. */
async function readAll(process: LogProcess, partition: Partition): Promise<Buffer[]> {
  const random = seededRandom(`reads ${process.time.wallMs()}`)
  const found: Buffer[] = []
  let offset = partition.logStartOffset
  while (offset < partition.highWatermark) {
    const request = { offset, maxBytes: 1 + random.below(3000), minOneBatch: true }
    const lease = await process.until(Promise.resolve(partition.reads.read(request)))
    if (lease.bytes === 0) break
    for (const part of lease.parts) for (const batch of batchesIn(part)) found.push(Buffer.from(batch))
    lease.release()
    offset = batchLastOffset(found.at(-1)!, 0) + 1
  }
  return found
}

function compareBatches(
  model: LogModel,
  found: readonly Buffer[],
  { start, end, where }: { start: number; end: number; where: string },
): void {
  const expected = model.from(start)
  for (const [index, bytes] of found.entries()) {
    assert.ok(expected[index]?.bytes.equals(bytes), `${where}: batch ${index} differs from the batch that was appended`)
  }
  const foundEnd = found.length > 0 ? batchLastOffset(found.at(-1)!, 0) + 1 : start
  assert.equal(foundEnd, end, `${where}: the log is readable up to its end offset`)
}

/**
 * Checks the producer state. The log must detect a duplicate of each batch that a producer may retry, and must accept
 * the producer's next batch.
 */
function checkProducers(model: LogModel, partition: Partition): void {
  const { log } = partition
  for (const [id, { recent }] of model.producers) {
    for (const batch of recent) {
      if (batch.lastOffset < log.logStartOffset) continue
      const result = log.producers.check(batch.bytes, 0)
      assert.equal(
        result.kind,
        'duplicate',
        `${model.name}: a retry of producer ${id}'s batch at offset ${batch.baseOffset} must be detected as a duplicate`,
      )
      assert.equal(result.kind === 'duplicate' && result.baseOffset, batch.baseOffset)
    }
  }
}

function checkEpochs(model: LogModel, { log }: Partition): void {
  for (const { baseOffset, leaderEpoch } of model.from(log.logStartOffset)) {
    const offset = Math.max(baseOffset, log.logStartOffset)
    assert.equal(log.leaderEpochs.epochAt(offset), leaderEpoch, `${model.name}: wrong leader epoch at offset ${offset}`)
  }
}

/**
 * Checks that no leftover files from interrupted operations remain. Retention may have deleted further segments since
 * the log was opened.
 */
function checkNames(disk: Disk, directory: string, { mayDelete }: { mayDelete: boolean }): void {
  const names = disk.list(directory).map(({ name }) => name)
  const segments = new Set(names.map((name) => offsetInName(name, LOG_SUFFIX)))
  for (const name of names) {
    const index =
      offsetInName(name, OFFSET_INDEX_SUFFIX) ??
      offsetInName(name, TIME_INDEX_SUFFIX) ??
      offsetInName(name, CHECKSUMS_SUFFIX) ??
      // The model has no transactions, but recovery writes an empty index for a segment that has lost its checksums.
      (disk.stat(`${directory}/${name}`)?.size === 0 ? offsetInName(name, TRANSACTION_INDEX_SUFFIX) : null)
    const isKnown =
      PLAIN_FILES.includes(name) ||
      // This file identifies the newer directory if the partition has two (partition-directories.ts).
      name.startsWith('.ottla_created_after_') ||
      name.startsWith(SEGMENT_MARKER_PREFIX) ||
      name.startsWith(START_MARKER_PREFIX) ||
      name.endsWith(DAMAGED_SUFFIX) ||
      name.endsWith('.incarnation') ||
      (mayDelete && name.endsWith(DELETED_SUFFIX)) ||
      offsetInName(name, LOG_SUFFIX) !== null ||
      offsetInName(name, SNAPSHOT_SUFFIX) !== null ||
      (index !== null && segments.has(index))
    assert.ok(isKnown, `${directory}/${name} is a leftover`)
  }
}

/**
 * Checks that, after a clean shutdown, every non-empty segment has its index files and that their entries are correct.
 */
export function checkIndexFiles(disk: Disk, directory: string): void {
  for (const { name } of disk.list(directory)) {
    const base = offsetInName(name, LOG_SUFFIX)
    if (base === null) continue
    const batches = placesOf(disk.readFile(`${directory}/${name}`))
    if (batches.length === 0) continue
    const read = (suffix: string): Buffer => disk.readFile(`${directory}/${fileName(base, suffix)}`)
    checkOffsetIndex(read(OFFSET_INDEX_SUFFIX), batches, { base, name })
    checkTimeIndex(read(TIME_INDEX_SUFFIX), batches, { base, name })
  }
}

interface IndexedBatch {
  readonly position: number
  readonly lastOffset: number
  readonly maxTimestamp: number
}

function placesOf(bytes: Buffer): IndexedBatch[] {
  const batches: IndexedBatch[] = []
  for (let position = 0; position < bytes.length; position += batchSize(bytes, position)) {
    const lastOffset = batchLastOffset(bytes, position)
    batches.push({ position, lastOffset, maxTimestamp: batchMaxTimestamp(bytes, position) })
  }
  return batches
}

function checkOffsetIndex(
  bytes: Buffer,
  batches: readonly IndexedBatch[],
  { base, name }: { base: number; name: string },
): void {
  for (let at = 0; at < bytes.length; at += OFFSET_ENTRY_BYTES) {
    const lastOffset = base + bytes.readInt32BE(at)
    const position = bytes.readInt32BE(at + 4)
    const isRight = batches.some((batch) => batch.position === position && batch.lastOffset === lastOffset)
    assert.ok(
      isRight,
      `The offset index of ${name} maps offset ${lastOffset} to position ${position}, where no batch with that last offset starts`,
    )
  }
}

function checkTimeIndex(
  bytes: Buffer,
  batches: readonly IndexedBatch[],
  { base, name }: { base: number; name: string },
): void {
  let last = -1
  for (let at = 0; at < bytes.length; at += TIME_ENTRY_BYTES) {
    last = readInt64(bytes, at)
    const offset = base + bytes.readInt32BE(at + 8)
    const until = batches.filter(({ lastOffset }) => lastOffset <= offset)
    assert.equal(
      Math.max(...until.map((batch) => batch.maxTimestamp)),
      last,
      `The time index of ${name} has a wrong timestamp at offset ${offset}`,
    )
  }
  const largest = Math.max(-1, ...batches.map(({ maxTimestamp }) => maxTimestamp))
  assert.equal(last, largest, `The time index of ${name} ends with the segment's largest timestamp`)
}
