/** Reads journal files (../journal/journal-format.ts) for `ottla log verify` and `dump`. Read-only. */
import { basename } from 'node:path'
import { type Disk, DiskError } from '@ottla/base/disk'
import { batchesIn, batchLastOffset } from '@ottla/protocol/records'
import { DAMAGED_SUFFIX } from '../files/file-names.ts'
import { directoriesOfLog, journalFilesIn } from '../journal/journal-files.ts'
import {
  BLOCK_BYTES,
  type Entry,
  endMarkOf,
  isReusedFileName,
  keyIn,
  parseJournalFileName,
  parseLogKey,
} from '../journal/journal-format.ts'
import { type ReadableFile, readGroups } from '../journal/journal-reading.ts'
import { batchLines } from './dump-segment.ts'
import type { DumpedLine, DumpOptions } from './dumped-line.ts'
import type { Finding, VerifyOptions } from './verify-segment.ts'

const LOST_GROUPS = 'fsynced journal groups are missing before this group'
const INVALID_END = 'the journal has invalid bytes after its last valid group'
const PIECE_BYTES = 1024 * 1024

/** A contiguous byte range that a journal replay writes to a segment. */
export interface JournaledExtent {
  readonly segment: number
  readonly from: number
  to: number
  endOffset: number
}

type Part =
  | { readonly kind: 'entry'; readonly group: number; readonly entry: Entry }
  | { readonly kind: 'problem'; readonly file: string; readonly position: number; readonly problem: string }

/** Returns null unless the path is a journal file, including a `.damaged` one. */
export function journalFileAt(path: string): ReadableFile | null {
  const name = parseJournalFileName(basename(path, DAMAGED_SUFFIX))
  return name && { ...name, path }
}

/**
 * Reports corruption in a log directory's journal. Returns what a replay would write, keyed by partition directory
 * name.
 */
export async function verifyJournal(
  directory: string,
  { disk, report }: VerifyOptions,
): Promise<Map<string, JournaledExtent[]>> {
  const files = journalFilesIn(disk, directory).filter(({ path }) => (disk.stat(path)?.size ?? 0) > 0)
  for (const { path: file } of files) {
    const meaning = 'the next startup replays it into the segments, and a clean shutdown removes it'
    report({ file, position: null, problem: 'journal file', meaning, severity: 'note' })
  }
  const byKey = new Map<string, JournaledExtent[]>()
  const stamps = new Map(files.map(({ path }) => [path, disk.stat(path)?.modifiedNs]))
  const problems: Finding[] = []
  try {
    for await (const part of partsOf(disk, files)) {
      if (part.kind === 'entry') addEntry(byKey, part.entry)
      else problems.push(findingOf(part))
    }
  } catch (error) {
    if (!(error instanceof DiskError) || error.code !== 'ENOENT') throw error
  }
  // A running broker writes and removes journal files during the read, and its segments already contain all journaled
  // records. So corruption is reported only if no journal file has changed.
  if (files.every(({ path }) => disk.stat(path)?.modifiedNs === stamps.get(path)))
    for (const problem of problems) report(problem)
  const byName = new Map<string, JournaledExtent[]>()
  for (const [logKey, extents] of byKey) {
    const { name } = parseLogKey(logKey)
    if (directoriesOfLog(logKey, { disk, directory }).length > 0)
      byName.set(name, [...(byName.get(name) ?? []), ...extents])
  }
  return byName
}

function findingOf({ file, position, problem }: Extract<Part, { kind: 'problem' }>): Finding {
  const meaning =
    problem === LOST_GROUPS
      ? 'their records are lost on this broker, unless the segments contain them'
      : 'a torn write, or a corrupt group whose records are lost on this broker unless the segments contain them'
  return { file, position, problem, meaning, severity: 'damage' }
}

function addEntry(byKey: Map<string, JournaledExtent[]>, { logKey, segment, position, batches }: Entry): void {
  const extents = byKey.get(logKey) ?? []
  const lastBatch = [...batchesIn(batches)].at(-1)
  // An entry without batches cancels the earlier entries of its log.
  byKey.set(logKey, lastBatch === undefined ? extents.filter((extent) => extent.segment >= segment) : extents)
  if (lastBatch === undefined) return
  const end = { to: position + batches.length, endOffset: batchLastOffset(lastBatch, 0) + 1 }
  const last = extents.at(-1)
  if (last?.segment === segment && last.to === position) Object.assign(last, end)
  else extents.push({ segment, from: position, ...end })
}

/** Dumps the batches in a journal file, each with its partition, segment and position in the segment. */
export async function* dumpJournal(file: ReadableFile, options: DumpOptions): AsyncGenerator<DumpedLine> {
  for await (const part of partsOf(options.disk, [file])) {
    if (part.kind === 'problem') {
      yield { kind: 'problem', position: part.position, problem: part.problem }
      continue
    }
    const { logKey, segment, batches } = part.entry
    const { name: partition, incarnation } = parseLogKey(logKey)
    const ofEntry = { partition, incarnation, group: part.group, segment }
    if (batches.length === 0) yield { kind: 'entry', fields: { ...ofEntry, cancelsEarlierSegments: true } }
    let { position } = part.entry
    for (const bytes of batchesIn(batches)) {
      const lines = batchLastOffset(bytes, 0) < options.offset ? [] : batchLines({ bytes, position }, options)
      for (const line of lines) yield line.kind === 'batch' ? { ...line, fields: { ...ofEntry, ...line.fields } } : line
      position += bytes.length
    }
  }
}

async function* partsOf(disk: Disk, files: readonly ReadableFile[]): AsyncGenerator<Part> {
  const ends = new Map(files.map((file) => [file, 0]))
  for await (const { file, position, bytes, number, entries, followsDamage } of readGroups(disk, files)) {
    if (followsDamage) yield { kind: 'problem', file: file.path, position, problem: LOST_GROUPS }
    for (const entry of entries) yield { kind: 'entry', group: number, entry }
    ends.set(file, position + bytes)
  }
  for (const [file, position] of ends) {
    const isValid = isReusedFileName(basename(file.path))
      ? await endsReusedFile(disk, file, position)
      : await areZerosFrom(disk, file.path, position)
    if (!isValid) yield { kind: 'problem', file: file.path, position, problem: INVALID_END }
  }
}

/**
 * The groups of a reused file are followed by its end mark. Until it has a group, it begins with an intact one of its
 * earlier use.
 */
async function endsReusedFile(disk: Disk, file: ReadableFile, position: number): Promise<boolean> {
  const block = Buffer.alloc(BLOCK_BYTES)
  const opened = disk.open(file.path, { readOnly: true })
  await opened.read(block, position).finally(() => opened.close())
  if (position > 0) return block.equals(endMarkOf(file.key))
  for await (const earlier of readGroups(disk, [{ ...file, key: keyIn(block) }])) return earlier.position === 0
  return false
}

async function areZerosFrom(disk: Disk, path: string, from: number): Promise<boolean> {
  const file = disk.open(path, { readOnly: true })
  try {
    const piece = Buffer.alloc(PIECE_BYTES)
    for (let position = from; position < file.size(); position += PIECE_BYTES) {
      const bytes = await file.read(piece, position)
      if (piece.subarray(0, bytes).some((byte) => byte !== 0)) return false
    }
    return true
  } finally {
    file.close()
  }
}
