/**
 * The format of a partition's manifest: the object that lists the partition's uploaded segments. Pure;
 * manifest-objects.ts reads and writes it.
 *
 * A partition may have tens of thousands of segments. So the manifest lists the older ones indirectly, through
 * immutable pages, which the stored format calls chapters. The cost of a write therefore does not grow with the
 * partition.
 *
 * Each of these objects has a JSON header line, followed by one line per item:
 *
 * - manifest: `{ "version": 2, "write": "…", "leaderEpoch": 5, "startOffset": 0, "chapters": 90, "segments": 700
 *   }`, the pages as `["name",
 *   endOffset]`, and the newer segments. Without pages it has version 1 and no `chapters`; it then has `startOffset`
 *   only if it has no segments, and earlier releases omit that field.
 * - page: `{ "version": 1, "segments": 500 }`, and its segments
 *
 * `write` is unique to each write, so a leader that has lost the response to a write can determine whether it was
 * applied. A segment is an array of the fields of `RemoteSegment`, in order; epochs are pairs. Long lists are read and
 * written in slices.
 *
 * The last header field, `checksum`, is the CRC-32C of the object without that field. Earlier releases neither write
 * nor read it.
 *
 * Rules:
 * - Only the leader writes the manifest, and only conditionally on the version that it has read. A leader that finds a
 *   later leader epoch has been fenced, and stops writing.
 * - Records below `startOffset` are deleted, even if a page still lists their segments.
 */
import { assert, isObject } from '@ottla/base'
import { crc32c } from '@ottla/protocol/records'
import { type RemoteSegment, segmentsFrom } from './remote-segments.ts'

export interface ManifestPage {
  readonly name: string
  /** The segments at the time the page was written. The first ones may have been deleted since. */
  readonly segments: readonly RemoteSegment[]
}

export interface Manifest {
  readonly write: string
  readonly leaderEpoch: number
  /** The partition's start offset if there are no segments. 0 otherwise, or if it is unknown. */
  readonly startOffset: number
  /** The pages, which list the oldest segments. */
  readonly pages: readonly ManifestPage[]
  /** All live segments. */
  readonly segments: readonly RemoteSegment[]
}

/** The content of the manifest object itself, without that of its pages. */
export interface ManifestRoot extends Pick<Manifest, 'write' | 'leaderEpoch' | 'startOffset'> {
  readonly pages: readonly { readonly name: string; readonly endOffset: number }[]
  /** The segments that are newer than those listed in the pages. */
  readonly segments: readonly RemoteSegment[]
}

export const MANIFEST_NAME = 'manifest.ndjson'
const PLAIN_VERSION = 1
const VERSION = 2
const PAGE_VERSION = 1
/** The number of lines in one step of the scheduler. Processing them takes about a millisecond. */
const SLICE_LINES = 500

export class ManifestError extends Error {
  override readonly name = 'ManifestError'
}

/** The offset below which the manifest accounts for every record, as either uploaded or deleted. */
export function manifestEndOffset({ segments, startOffset }: Pick<Manifest, 'segments' | 'startOffset'>): number {
  return segments.at(-1)?.endOffset ?? startOffset
}

/** Yields to the event loop between two slices. */
export type Turn = () => Promise<void>

/** Returns the known pages that list a prefix of these segments. */
export function reusablePages(
  segments: readonly RemoteSegment[],
  known: readonly ManifestPage[],
): readonly ManifestPage[] {
  const reused: ManifestPage[] = []
  let count = 0
  for (const page of known) {
    const live = segmentsFrom(page.segments, segments[0]?.startOffset ?? Infinity)
    // Compare every entry, because a repair can replace segments in the middle of the list.
    if (!live.every((one, at) => isSameEntry(one, segments[count + at]))) break
    if (live.length > 0) reused.push(page)
    count += live.length
  }
  return reused
}

function isSameEntry(left: RemoteSegment, right: RemoteSegment | undefined): boolean {
  return left.name === right?.name && left.startOffset === right.startOffset && left.endOffset === right.endOffset
}

/** The segments that the manifest lists directly. */
export function segmentsAfterPages(
  pages: readonly ManifestPage[],
  segments: readonly RemoteSegment[],
): readonly RemoteSegment[] {
  return segmentsFrom(segments, pages.at(-1)?.segments.at(-1)?.endOffset ?? 0)
}

export function formatManifest(manifest: Manifest, turn: Turn): Promise<Buffer> {
  const { write, leaderEpoch, pages, segments } = manifest
  const own = segmentsAfterPages(pages, segments)
  if (pages.length === 0) {
    const start = own.length === 0 && { startOffset: manifest.startOffset }
    return formatLines([{ version: PLAIN_VERSION, write, leaderEpoch, ...start, segments: own.length }], own, turn)
  }
  const { startOffset } = segments[0]!
  const counts = { chapters: pages.length, segments: own.length }
  const named = pages.map(({ name, segments: its }) => [name, its.at(-1)!.endOffset])
  return formatLines([{ version: VERSION, write, leaderEpoch, startOffset, ...counts }, ...named], own, turn)
}

export function formatPage(segments: readonly RemoteSegment[], turn: Turn): Promise<Buffer> {
  return formatLines([{ version: PAGE_VERSION, segments: segments.length }], segments, turn)
}

async function formatLines(
  [head, ...pages]: readonly [object, ...unknown[]],
  segments: readonly RemoteSegment[],
  turn: Turn,
): Promise<Buffer> {
  const slices = [Buffer.from(pages.map(lineOf).join(''))]
  for (let from = 0; from < segments.length; from += SLICE_LINES) {
    if (from > 0) await turn()
    const slice = segments.slice(from, from + SLICE_LINES).map((segment, index) => {
      const { baseOffset, startOffset, endOffset } = segment
      const isAfterPrevious = (segments[from + index - 1]?.endOffset ?? 0) <= startOffset
      const isValid = isAfterPrevious && baseOffset <= startOffset && startOffset < endOffset
      assert(isValid, 'A manifest must list its segments in offset order')
      return lineOf(fieldsOf(segment))
    })
    slices.push(Buffer.from(slice.join('')))
  }
  return withHeader({ ...head, checksum: crc32c(withHeader(head, slices)) }, slices)
}

function withHeader(head: object, body: readonly Buffer[]): Buffer {
  return Buffer.concat([Buffer.from(lineOf(head)), ...body])
}

function lineOf(value: unknown): string {
  return `${JSON.stringify(value)}\n`
}

function fieldsOf(segment: RemoteSegment): readonly unknown[] {
  const { log, offsetIndex, timeIndex, aborted, producers } = segment.sizes
  return [
    segment.name,
    segment.baseOffset,
    segment.startOffset,
    segment.endOffset,
    segment.epochs.map(({ epoch, startOffset }) => [epoch, startOffset]),
    segment.maxTimestamp,
    segment.retentionTimeMs,
    [log, offsetIndex, timeIndex, aborted, producers],
  ]
}

/** `key` is used in the message of a ManifestError. */
export async function parseManifest(bytes: Buffer, key: string, turn: Turn): Promise<ManifestRoot> {
  const lines = new Lines(bytes, key)
  const head = lines.next()
  const isKnown = isObject(head) && [PLAIN_VERSION, VERSION].includes(head['version'] as number)
  if (!isKnown) throw new ManifestError(`Cannot read "${key}": it is not a manifest that this version supports`)
  lines.verifyChecksum(head)
  const { write, leaderEpoch, startOffset = 0, chapters: pageCount = 0, segments: count } = head
  const areWhole = isWhole(leaderEpoch) && isWhole(startOffset) && isWhole(pageCount) && isWhole(count)
  if (typeof write !== 'string' || !areWhole)
    throw new ManifestError(`Cannot read "${key}": a required field is missing`)
  const pages = Array.from({ length: Math.min(pageCount, bytes.length) }, () => {
    const line = lines.next()
    const [name, endOffset] = Array.isArray(line) ? (line as unknown[]) : []
    if (typeof name === 'string' && isWhole(endOffset)) return { name, endOffset }
    throw new ManifestError(`Cannot read "${key}": a manifest page entry is not valid`)
  })
  const afterOffset = pages.at(-1)?.endOffset ?? 0
  return {
    write,
    leaderEpoch,
    startOffset,
    pages,
    segments: await parseSegments(lines, { count, afterOffset }, turn),
  }
}

/** Parses a manifest page. The parameters are the same as for `parseManifest`. */
export async function parsePage(bytes: Buffer, key: string, turn: Turn): Promise<readonly RemoteSegment[]> {
  const lines = new Lines(bytes, key)
  const head = lines.next()
  if (!isObject(head) || head['version'] !== PAGE_VERSION || !isWhole(head['segments'])) {
    throw new ManifestError(`Cannot read "${key}": it is not a manifest page that this version supports`)
  }
  lines.verifyChecksum(head)
  return parseSegments(lines, { count: head['segments'], afterOffset: 0 }, turn)
}

/** Combines the root with its pages. Throws ManifestError if the pages are not consecutive. */
export function joinManifest(root: ManifestRoot, pages: readonly ManifestPage[], key: string): Manifest {
  const { write, leaderEpoch, startOffset } = root
  const lists = [...pages.map(({ segments }) => segments), root.segments].filter(({ length }) => length > 0)
  const areJoined = lists.every((list, at) => at === 0 || list[0]!.startOffset >= lists[at - 1]!.at(-1)!.endOffset)
  const areWhole = root.pages.every(({ endOffset }, at) => pages[at]!.segments.at(-1)?.endOffset === endOffset)
  if (!areJoined || !areWhole) throw new ManifestError(`Cannot read "${key}": its manifest pages are inconsistent`)
  const segments = segmentsFrom(lists.flat(), startOffset)
  return { write, leaderEpoch, startOffset: segments.length === 0 ? startOffset : 0, pages, segments }
}

async function parseSegments(
  lines: Lines,
  { count, afterOffset }: { readonly count: number; readonly afterOffset: number },
  turn: Turn,
): Promise<readonly RemoteSegment[]> {
  const segments: RemoteSegment[] = []
  while (!lines.isOver) {
    const segment = segmentOf(lines.next())
    const isNext = segment !== null && segment.startOffset >= (segments.at(-1)?.endOffset ?? afterOffset)
    if (!isNext) throw new ManifestError(`Cannot read "${lines.key}": segment ${segments.length} is not valid`)
    segments.push(segment)
    if (segments.length % SLICE_LINES === 0) await turn()
  }
  if (segments.length === count) return segments
  throw new ManifestError(`Cannot read "${lines.key}": it has ${segments.length} of ${count} segments`)
}

/** Iterates over the lines of an object. Decoding all of them at once would block the event loop. */
class Lines {
  readonly key: string
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Buffer, key: string) {
    this.#bytes = bytes
    this.key = key
  }

  get isOver(): boolean {
    return this.#at >= this.#bytes.length
  }

  /** Must be called directly after the header has been read. */
  verifyChecksum({ checksum, ...head }: { readonly [name: string]: unknown }): void {
    if (checksum === undefined || checksum === crc32c(withHeader(head, [this.#bytes.subarray(this.#at)]))) return
    throw new ManifestError(`Cannot read "${this.key}": its checksum does not match`)
  }

  /** Returns null if no complete line is left. */
  next(): unknown {
    const end = this.#bytes.indexOf('\n', this.#at)
    const text = end < 0 ? 'null' : this.#bytes.toString('utf8', this.#at, end)
    this.#at = end < 0 ? this.#bytes.length : end + 1
    try {
      return JSON.parse(text)
    } catch (error) {
      throw new ManifestError(`Cannot read "${this.key}": it is not valid JSON`, { cause: error })
    }
  }
}

function segmentOf(fields: unknown): RemoteSegment | null {
  if (!Array.isArray(fields) || fields.length !== 8) return null
  const [name, baseOffset, startOffset, endOffset, epochs, maxTimestamp, retentionTimeMs, sizes] = fields as unknown[]
  if (typeof name !== 'string' || !isWhole(baseOffset) || !isWhole(startOffset) || !isWhole(endOffset)) return null
  if (startOffset < baseOffset || endOffset <= startOffset) return null
  if (typeof maxTimestamp !== 'number' || typeof retentionTimeMs !== 'number') return null
  if (!areNumbers(sizes, 5) || !Array.isArray(epochs) || !epochs.every((pair) => areNumbers(pair, 2))) return null
  const [log, offsetIndex, timeIndex, aborted, producers] = sizes as [number, number, number, number, number]
  return {
    name,
    baseOffset,
    startOffset,
    endOffset,
    epochs: (epochs as [number, number][]).map(([epoch, start]) => ({ epoch, startOffset: start })),
    maxTimestamp,
    retentionTimeMs,
    sizes: { log, offsetIndex, timeIndex, aborted, producers },
  }
}

function areNumbers(value: unknown, length: number): value is readonly number[] {
  return Array.isArray(value) && value.length === length && value.every(isWhole)
}

function isWhole(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}
