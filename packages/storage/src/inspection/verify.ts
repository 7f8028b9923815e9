/**
 * Implements `ottla log verify`, which checks a log directory, a partition directory, or one segment. It is read-only,
 * and takes no lock. So the files of a running broker may be incomplete: a problem at the end of an active segment may
 * be transient.
 */
import { type Disk, DiskError } from '@ottla/base/disk'
import {
  CheckpointError,
  CLEANER_OFFSET_NAME,
  HIGH_WATERMARK_NAME,
  LOG_START_NAME,
  parseOffsets,
  RECOVERY_POINT_NAME,
} from '../files/checkpoint-file.ts'
import {
  CLEANED_SUFFIX,
  DAMAGED_SUFFIX,
  DELETED_SUFFIX,
  FAILED_SYNC_SUFFIX,
  LOG_SUFFIX,
  META_PROPERTIES_NAME,
  offsetInName,
  RECORDS_LOST_NAME,
  SNAPSHOT_SUFFIX,
  SWAP_SUFFIX,
} from '../files/file-names.ts'
import { LEADER_EPOCHS_NAME, parseLeaderEpochs } from '../files/leader-epochs.ts'
import { PartitionMetadataError, readPartitionMetadata } from '../files/partition-metadata.ts'
import { isSnapshot } from '../producers/producer-state.ts'
import { type JournaledExtent, journalFileAt, verifyJournal } from './inspect-journal.ts'
import { type Finding, type VerifyOptions, verifySegment } from './verify-segment.ts'

export interface Verified {
  partitions: number
  segments: number
  batches: number
  bytes: number
}

const LOST_END = 'the log was truncated, or replaced by a different log'
const IN_JOURNAL = 'these bytes are in the journal and will be restored at the next startup'
const JOURNAL_GAP = 'the records between the segment end and the journal entries are lost on this broker'
const LAGGING = 'recovery after an unclean shutdown scans all of these segments, which delays startup'
/** A lagging recovery point is reported if at least this many segments lie entirely after the recovery point. */
const LAGGING_SEGMENTS_MIN = 2

const PARTITION_DIRECTORY = /^(.+)-(\d+)$/
/** The log directory of a further broker of `brokers.per.host`. */
const BROKER_OF_HOST = /^broker\.\d+$/
const LEFTOVERS = new Map([
  [DELETED_SUFFIX, 'is being deleted; the next startup completes the deletion'],
  [CLEANED_SUFFIX, 'from an interrupted compaction; the next startup removes it'],
  [SWAP_SUFFIX, 'from a compaction that was swapping in its result; the next startup completes the swap'],
  [FAILED_SYNC_SUFFIX, 'a write or fsync failed from this offset on; the next startup rewrites those bytes'],
  ['.tmp', 'from an interrupted file replacement; the next startup removes it'],
  [DAMAGED_SUFFIX, 'data that an earlier recovery truncated from a corrupt log and preserved; the broker ignores it'],
])

/**
 * Rejects with DiskError if the path cannot be read, or is not a log directory, partition directory or segment file.
 */
export async function verifyPath(path: string, options: VerifyOptions): Promise<Verified> {
  const verified: Verified = { partitions: 0, segments: 0, batches: 0, bytes: 0 }
  const { disk } = options
  if (path.endsWith(LOG_SUFFIX)) {
    await addSegment(path, path.slice(path.lastIndexOf('/') + 1), { verified, options })
    return verified
  }
  const entries = disk.list(path)
  const isPartition = entries.some(({ name, isDirectory }) => !isDirectory && offsetInName(name, LOG_SUFFIX) !== null)
  const isLogDirectory = entries.some(({ name, isDirectory }) =>
    isDirectory ? PARTITION_DIRECTORY.test(name) : name === META_PROPERTIES_NAME,
  )
  if (!isPartition && !isLogDirectory) {
    const wanted = 'specify a data directory, a partition directory, or a .log file'
    throw new DiskError(`Cannot check "${path}": it contains no logs: ${wanted}`, 'ENOENT')
  }
  if (isPartition) await verifyPartition(path, { verified, options })
  else await verifyLogDirectory(path, verified, options)
  return verified
}

interface Counting {
  readonly verified: Verified
  readonly options: VerifyOptions
  /** The byte ranges of the log that a journal replay would write. Defaults to none. */
  readonly journaled?: readonly JournaledExtent[] | undefined
}

/** Returns the end offset that the segment has after a replay of the journal. */
async function addSegment(
  path: string,
  name: string,
  { verified, options, journaled = [] }: Counting,
): Promise<number> {
  const baseOffset = offsetInName(name, LOG_SUFFIX) ?? 0
  const extents = journaled.filter(({ segment }) => segment === baseOffset)
  const report = (finding: Finding): void => {
    const { file, position } = finding
    const isRestored = file === path && extents.some(({ from, to }) => from <= position! && position! < to)
    options.report(isRestored ? { ...finding, meaning: IN_JOURNAL, severity: 'rebuilt' } : finding)
  }
  let { endOffset, batches, bytes } = await verifySegment(path, baseOffset, { ...options, report })
  verified.segments++
  verified.batches += batches
  verified.bytes += bytes
  for (const extent of extents) {
    if (extent.from > bytes) {
      const problem = `the segment ends here, but its journal entries begin at position ${extent.from}`
      options.report({ file: path, position: bytes, problem, meaning: JOURNAL_GAP, severity: 'damage' })
      break
    }
    bytes = Math.max(bytes, extent.to)
    endOffset = Math.max(endOffset, extent.endOffset)
  }
  return endOffset
}

async function verifyLogDirectory(path: string, verified: Verified, options: VerifyOptions): Promise<void> {
  const logs = new Map<string, Extent>()
  const entries = options.disk.list(path)
  const journal = await verifyJournal(path, options)
  for (const { name } of entries.filter((entry) => entry.name.endsWith(DAMAGED_SUFFIX) && journalFileAt(entry.name))) {
    const meaning = 'a journal file that was corrupt or stale; the broker ignores it, but `ottla log dump` can read it'
    options.report({ file: `${path}/${name}`, position: null, problem: 'leftover file', meaning, severity: 'note' })
  }
  for (const { name, isDirectory } of entries) {
    if (!isDirectory || !(PARTITION_DIRECTORY.test(name) || BROKER_OF_HOST.test(name))) continue
    const directory = `${path}/${name}`
    // With several brokers, a subdirectory can be a broker's log directory, whose name may resemble that of a partition
    // directory.
    if (options.disk.exists(`${directory}/${META_PROPERTIES_NAME}`)) {
      await verifyLogDirectory(directory, verified, options)
    } else logs.set(name, await verifyPartition(directory, { verified, options, journaled: journal.get(name) }))
  }
  for (const name of [RECOVERY_POINT_NAME, LOG_START_NAME, HIGH_WATERMARK_NAME, CLEANER_OFFSET_NAME]) {
    const file = `${path}/${name}`
    if (options.disk.exists(file)) verifyCheckpoint(file, logs, options)
  }
}

/** The end offset of a log, and the base offsets of its segments. */
interface Extent {
  readonly endOffset: number
  readonly baseOffsets: readonly number[]
}

function verifyCheckpoint(file: string, logs: ReadonlyMap<string, Extent>, { disk, report }: VerifyOptions): void {
  try {
    for (const { topic, partition, offset } of parseOffsets(disk.readFile(file), file)) {
      const log = logs.get(`${topic}-${partition}`)
      const prefix = `the checkpoint has offset ${offset} for ${topic}-${partition}, `
      const add = (rest: string, meaning: string, severity: Finding['severity']) =>
        report({ file, position: null, problem: prefix + rest, meaning, severity })
      if (log === undefined) continue
      if (offset > log.endOffset) add(`whose log ends at ${log.endOffset}`, LOST_END, 'damage')
      const laterSegments = log.baseOffsets.filter((base) => base >= offset).length
      if (file.endsWith(RECOVERY_POINT_NAME) && laterSegments >= LAGGING_SEGMENTS_MIN)
        add(`and ${laterSegments} segments begin at or after that offset`, LAGGING, 'note')
    }
  } catch (error) {
    if (!(error instanceof CheckpointError)) throw error
    const meaning = 'the next startup treats it as empty, recovers every log from its beginning, and rewrites the file'
    report({ file, position: null, problem: error.message, meaning, severity: 'rebuilt' })
  }
}

async function verifyPartition(path: string, counting: Counting): Promise<Extent> {
  const { verified, options } = counting
  const { disk, report } = options
  const names = disk.list(path).flatMap(({ name, isDirectory }) => (isDirectory ? [] : [name]))
  verified.partitions++
  const baseOffsets: number[] = []
  let endOffset: number | null = null
  for (const name of names.filter((one) => offsetInName(one, LOG_SUFFIX) !== null)) {
    const file = `${path}/${name}`
    const baseOffset = offsetInName(name, LOG_SUFFIX)!
    if (endOffset !== null && baseOffset !== endOffset) {
      const problem = `the segment begins at offset ${baseOffset}, but the previous segment ends at ${endOffset}`
      const meaning = 'normal in a compacted log; in any other log a segment is missing'
      report({ file, position: null, problem, meaning, severity: baseOffset < endOffset ? 'damage' : 'note' })
    }
    baseOffsets.push(baseOffset)
    endOffset = await addSegment(file, name, counting)
  }
  for (const name of names) verifySmallFile(path, name, options)
  return { endOffset: endOffset ?? 0, baseOffsets }
}

function verifySmallFile(path: string, name: string, { disk, report }: VerifyOptions): void {
  const file = `${path}/${name}`
  const add = (problem: string, meaning: string, severity: Finding['severity'] = 'rebuilt') =>
    report({ file, position: null, problem, meaning, severity })
  for (const [suffix, meaning] of LEFTOVERS) if (name.endsWith(suffix)) add('leftover file', meaning, 'note')
  if (name === RECORDS_LOST_NAME)
    add('a journal replay found a gap', 'fsynced records are missing from the log', 'damage')
  if (name === LEADER_EPOCHS_NAME && parseLeaderEpochs(disk.readFile(file), file) === null) {
    add('it is not a valid leader epoch checkpoint', 'the next startup rebuilds it from the batches')
  }
  if (name.endsWith(SNAPSHOT_SUFFIX) && !isSnapshot(disk.readFile(file))) {
    add(
      'its version, size or checksum is wrong',
      'the next startup loads an older snapshot, and replays the batches after it',
    )
  }
  if (name === 'partition.metadata' && !isMetadata(disk, path)) {
    add('it contains no topic id', 'the next startup identifies the topic by the directory name, and rewrites the file')
  }
}

function isMetadata(disk: Disk, path: string): boolean {
  try {
    readPartitionMetadata(disk, path)
    return true
  } catch (error) {
    if (error instanceof PartitionMetadataError) return false
    throw error
  }
}
