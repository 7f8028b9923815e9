/**
 * Implements `ottla log dump`, which prints a file of a log directory entry by entry, with the field names of Kafka's
 * DumpLogSegments. It is read-only, takes no lock, and reports unreadable bytes as problems with their position. In the
 * active segment of a running broker, the last batch may be incomplete.
 *
 * Memory: one page of a segment (dump-segment.ts) or of an index. Snapshots and checkpoints are read completely.
 */
import type { Disk, DiskFile } from '@ottla/base/disk'
import { readTimestamp } from '@ottla/protocol/records'
import { CheckpointError, parseCheckpoint } from '../files/checkpoint-file.ts'
import {
  CLEANED_SUFFIX,
  DAMAGED_SUFFIX,
  DELETED_SUFFIX,
  LOG_SUFFIX,
  OFFSET_INDEX_SUFFIX,
  SNAPSHOT_SUFFIX,
  SWAP_SUFFIX,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
} from '../files/file-names.ts'
import { LEADER_EPOCHS_NAME } from '../files/leader-epochs.ts'
import { CorruptLogError } from '../log-errors.ts'
import { isSnapshot, storedProducers } from '../producers/producer-state.ts'
import { OFFSET_ENTRY_BYTES } from '../segment/offset-index.ts'
import { TIME_ENTRY_BYTES } from '../segment/time-index.ts'
import { parseAbortedTransactions, TRANSACTION_ENTRY_BYTES } from '../segment/transaction-index.ts'
import { dumpSegment } from './dump-segment.ts'
import type { DumpedLine, DumpOptions } from './dumped-line.ts'
import { dumpJournal, journalFileAt } from './inspect-journal.ts'

const PAGE_ENTRIES = 8192

const INDEX_FORMS: Readonly<Record<IndexKind, IndexForm>> = {
  index: {
    entryBytes: OFFSET_ENTRY_BYTES,
    read: (entry, { baseOffset }) => ({ offset: baseOffset + entry.readInt32BE(0), position: entry.readInt32BE(4) }),
    chosenBy: 'offset',
    rising: ['offset', 'position'],
  },
  timeindex: {
    entryBytes: TIME_ENTRY_BYTES,
    read: (entry, { baseOffset }) => ({
      timestamp: readTimestamp(entry, 0),
      offset: baseOffset + entry.readInt32BE(8),
    }),
    chosenBy: 'offset',
    rising: ['timestamp'],
  },
  txnindex: {
    entryBytes: TRANSACTION_ENTRY_BYTES,
    read: (entry, { path }) => ({ version: entry.readInt16BE(0), ...parseAbortedTransactions(entry, path)[0] }),
    chosenBy: 'lastOffset',
    rising: ['lastOffset'],
  },
}

type FileKind = 'log' | 'index' | 'timeindex' | 'txnindex' | 'snapshot' | 'checkpoint' | 'journal'

const KINDS: ReadonlyMap<string, FileKind> = new Map([
  [LOG_SUFFIX, 'log'],
  [DAMAGED_SUFFIX, 'log'],
  [OFFSET_INDEX_SUFFIX, 'index'],
  [TIME_INDEX_SUFFIX, 'timeindex'],
  [TRANSACTION_INDEX_SUFFIX, 'txnindex'],
  [SNAPSHOT_SUFFIX, 'snapshot'],
])
/** Added to the names of files that are being created or removed. */
const TEMPORARY_SUFFIXES = [DELETED_SUFFIX, CLEANED_SUFFIX, SWAP_SUFFIX]
const CHECKPOINT_NAME = /-checkpoint$/
const LEADING_OFFSET = /^\d{20}(?=[.-])/
const WHOLE_NUMBER = /^-?\d+$/

/**
 * Returns the path itself if it is a file that can be dumped, or the dumpable files if it is a directory. Throws
 * DiskError, with ENOTDIR for any other file.
 */
export function dumpedFiles(disk: Disk, path: string): string[] {
  if (kindOf(path) !== null) return [path]
  return disk
    .list(path)
    .filter(({ name, isDirectory }) => !isDirectory && kindOf(name) !== null)
    .map(({ name }) => `${path}/${name}`)
}

/** Yields the lines of a file that `dumpedFiles` has returned. Throws DiskError if the file cannot be read. */
export async function* dumpFile(path: string, options: DumpOptions): AsyncGenerator<DumpedLine> {
  const kind = kindOf(path)
  const counted = kind !== 'log' && kind !== 'journal' ? 'entry' : options.records ? 'record' : 'batch'
  let left = options.limit
  for await (const line of linesOf(path, kind, options)) {
    yield line
    if (line.kind === counted && --left === 0) return
  }
}

function kindOf(path: string): FileKind | null {
  if (journalFileAt(path) !== null) return 'journal'
  const passing = TEMPORARY_SUFFIXES.find((suffix) => path.endsWith(suffix))
  const name = nameIn(passing === undefined ? path : path.slice(0, -passing.length))
  if (CHECKPOINT_NAME.test(name)) return 'checkpoint'
  return KINDS.get(name.slice(name.lastIndexOf('.'))) ?? null
}

async function* linesOf(path: string, kind: FileKind | null, options: DumpOptions): AsyncGenerator<DumpedLine> {
  if (kind === 'journal') return yield* dumpJournal(journalFileAt(path)!, options)
  if (kind === 'snapshot') return yield* dumpSnapshot(options.disk.readFile(path))
  if (kind === 'checkpoint' || kind === null) return yield* dumpCheckpoint(options.disk.readFile(path), path)
  const file = options.disk.open(path, { readOnly: true })
  const baseOffset = Number(LEADING_OFFSET.exec(nameIn(path))?.[0] ?? 0)
  try {
    if (kind === 'log') yield* dumpSegment(file, baseOffset, options)
    else yield* dumpIndex(file, { kind, baseOffset, from: options.offset })
  } finally {
    file.close()
  }
}

function* dumpSnapshot(bytes: Buffer): Generator<DumpedLine> {
  if (!isSnapshot(bytes)) yield problem('the version, size or checksum of the snapshot is wrong')
  for (const { timestampMs: timestamp, ...fields } of storedProducers(bytes)) {
    yield { kind: 'entry', fields: { ...fields, timestamp } }
  }
}

function* dumpCheckpoint(bytes: Buffer, path: string): Generator<DumpedLine> {
  const names = nameIn(path).startsWith(LEADER_EPOCHS_NAME)
    ? ['epoch', 'startOffset']
    : ['topic', 'partition', 'offset']
  try {
    for (const columns of parseCheckpoint(bytes.toString(), path)) {
      const fields = columns.map((column, at) => [names[at] ?? `field${at + 1}`, numberIfNumeric(column)] as const)
      if (columns.length === names.length) yield { kind: 'entry', fields: Object.fromEntries(fields) }
      else yield problem(`"${columns.join(' ')}" is not ${names.join(', ')}`)
    }
  } catch (error) {
    if (!(error instanceof CheckpointError)) throw error
    yield problem(error.message)
  }
}

function numberIfNumeric(column: string): string | number {
  return WHOLE_NUMBER.test(column) && Number.isSafeInteger(Number(column)) ? Number(column) : column
}

function problem(text: string, position: number | null = null): DumpedLine {
  return { kind: 'problem', position, problem: text }
}

function nameIn(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1)
}

type IndexKind = 'index' | 'timeindex' | 'txnindex'
type Entry = Readonly<Record<string, number>>

interface IndexForm {
  readonly entryBytes: number
  /** Throws CorruptLogError for an unknown version. */
  read(entry: Buffer, index: { readonly baseOffset: number; readonly path: string }): Entry
  /** The field that is compared with the requested offset. */
  readonly chosenBy: string
  /** The fields whose values must increase from one entry to the next. */
  readonly rising: readonly string[]
}

interface DumpedIndex {
  readonly kind: IndexKind
  readonly baseOffset: number
  /** Entries below this offset are omitted. */
  readonly from: number
}

/** Reads the entries of an index for `ottla log dump`, a page at a time, and reports invalid entries. */
async function* dumpIndex(file: DiskFile, { kind, baseOffset, from }: DumpedIndex): AsyncGenerator<DumpedLine> {
  const form = INDEX_FORMS[kind]
  let before: Entry | null = null
  for await (const { bytes, position } of entriesOf(file, form.entryBytes)) {
    if (bytes.length < form.entryBytes) return yield problem('the last entry is truncated', position)
    // Zeros are preallocated, unused space, except in a transaction index, where an entry for producer id 0 may be all
    // zeros.
    if (kind !== 'txnindex' && bytes.every((byte) => byte === 0)) return
    const entry = entryOrProblem(form, bytes, { baseOffset, path: file.path })
    if (typeof entry === 'string') return yield problem(entry, position)
    if (entry[form.chosenBy]! >= from) yield { kind: 'entry', fields: entry }
    const fallen = form.rising.find((name) => before !== null && entry[name]! <= before[name]!)
    if (fallen !== undefined)
      yield problem(`the ${fallen} of an entry is not greater than that of the previous entry`, position)
    before = entry
  }
}

/** Reads the entries page by page. The last page may be shorter than the others. */
async function* entriesOf(file: DiskFile, entryBytes: number): AsyncGenerator<{ bytes: Buffer; position: number }> {
  const page = Buffer.allocUnsafe(PAGE_ENTRIES * entryBytes)
  for (let position = 0; ; position += page.length) {
    const read = await file.read(page, position)
    for (let at = 0; at < read; at += entryBytes) {
      yield { bytes: page.subarray(at, Math.min(at + entryBytes, read)), position: position + at }
    }
    if (read < page.length) return
  }
}

function entryOrProblem(form: IndexForm, bytes: Buffer, index: { baseOffset: number; path: string }): Entry | string {
  try {
    return form.read(bytes, index)
  } catch (error) {
    if (error instanceof CorruptLogError) return error.message
    throw error
  }
}
