/**
 * Owns writing journal entries into one segment file. The file may have been replaced by a copy with another history, so an entry is
 * written only after the batch that it followed, and never over a valid batch that differs.
 */
import type { DiskFile } from '@ottla/base/disk/disk.ts'
import { BATCH_OVERHEAD, batchCrc, batchLeaderEpoch, batchSize, checkCrc } from '@ottla/protocol/records/batch.ts'
import type { Entry } from './journal-format.ts'

/** Why entries were not written. `gap`: batches before them are missing. `diverged`: the file has other batches in their place. */
export type Misfit = 'gap' | 'diverged'

/** Compared and written in one turn of the event loop. */
const RUN_BYTES_MAX = 1024 * 1024

/** The entries are in journal order. Stops at the first one that does not fit. Does not fsync. Rejects with DiskError. */
export async function restoreSegment(file: DiskFile, entries: readonly Entry[]): Promise<Misfit | null> {
  for (const run of runsOf(entries)) {
    const { position, previousBytes, previousCrc } = run[0]!
    const previous = await read(file, position - previousBytes, BATCH_OVERHEAD)
    if (previous.length < BATCH_OVERHEAD || position > file.size()) return 'gap'
    if (batchSize(previous, 0) !== previousBytes || batchCrc(previous, 0) !== previousCrc) return 'gap'
    const wanted = Buffer.concat(run.map(({ batches }) => batches))
    const fits = await fittingBytes(file, position, wanted)
    // Also where the file has them: after a failed fsync they may be in the page cache alone, marked as clean.
    if (fits > 0) file.write(wanted.subarray(0, fits), position)
    if (fits < wanted.length) return 'diverged'
  }
  return null
}

/** Joins adjacent entries: a busy log has one in each group, and a file is read and written faster at once. */
function* runsOf(entries: readonly Entry[]): Generator<readonly Entry[]> {
  let run: Entry[] = []
  for (const entry of entries) {
    const continues = run.length > 0 && isNextOf(run.at(-1)!, entry)
    if (run.length > 0 && (!continues || entry.position + entry.bytes - run[0]!.position > RUN_BYTES_MAX)) {
      yield run
      run = []
    }
    run.push(entry)
  }
  if (run.length > 0) yield run
}

function isNextOf(last: Entry, { position, previousBytes, previousCrc }: Entry): boolean {
  const at = last.bytes - previousBytes
  if (position !== last.position + last.bytes || at < 0) return false
  return batchSize(last.batches, at) === previousBytes && batchCrc(last.batches, at) === previousCrc
}

/**
 * How many of the bytes can be written: all, unless the file has a valid batch of other records where the first batch that differs would
 * be written. A torn write leaves none, but it may leave a batch without the start of its header, which the checksum does not cover.
 */
async function fittingBytes(file: DiskFile, position: number, wanted: Buffer): Promise<number> {
  const found = await read(file, position, wanted.length + BATCH_OVERHEAD)
  let at = 0
  let end = batchSize(wanted, 0)
  while (end <= found.length && found.compare(wanted, at, end, at, end) === 0) {
    at = end
    if (at === wanted.length) return at
    end += batchSize(wanted, at)
  }
  if (found.length < at + BATCH_OVERHEAD) return wanted.length
  const bytes = batchSize(found, at)
  if (bytes < BATCH_OVERHEAD || position + at + bytes > file.size()) return wanted.length
  const isSame = bytes === end - at && batchCrc(found, at) === batchCrc(wanted, at)
  // The checksum does not cover the leader epoch either. A batch that a producer has retried has a later one.
  if (isSame && batchLeaderEpoch(found, at) === batchLeaderEpoch(wanted, at)) return wanted.length
  return checkCrc(await read(file, position + at, bytes), 0) ? at : wanted.length
}

/** Shorter where the file ends. */
async function read(file: DiskFile, position: number, bytes: number): Promise<Buffer> {
  const buffer = Buffer.allocUnsafe(bytes)
  return buffer.subarray(0, await file.read(buffer, position))
}
