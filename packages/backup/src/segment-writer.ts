/** Writes one segment file of a backup, and computes its entry for the manifest. */
import { crc32 } from 'node:zlib'
import type { Disk } from '@ottla/base/disk'
import type { SchemaId, Segment } from './manifest.ts'
import { chunksOf } from './segment-reader.ts'
import type { NewSegment, SegmentSink } from './segment-sink.ts'

/** Binary keys and values can look like any number of ids, which would fill the manifest. */
const SCHEMA_IDS_MAX = 100

export class SegmentWriter implements Disposable {
  readonly baseOffset: number
  readonly #file: NewSegment
  bytes = 0
  #checksum = 0
  #endOffset = 0
  #oldestMs: number | null = null
  #schemaIds: Set<SchemaId> | undefined = new Set()

  constructor(sink: SegmentSink, partitionName: string, baseOffset: number) {
    this.#file = sink.create(partitionName, baseOffset)
    this.baseOffset = baseOffset
  }

  append(
    bytes: Buffer,
    { endOffset, oldestMs, schemaIds }: Pick<Segment, 'endOffset' | 'oldestMs' | 'schemaIds'>,
  ): void {
    this.#file.write(bytes, this.bytes)
    this.bytes += bytes.length
    this.#checksum = crc32(bytes, this.#checksum)
    this.#endOffset = endOffset
    if (oldestMs !== null) this.#oldestMs = Math.min(oldestMs, this.#oldestMs ?? oldestMs)
    for (const id of schemaIds ?? []) this.#schemaIds?.add(id)
    if (schemaIds === undefined || Number(this.#schemaIds?.size) > SCHEMA_IDS_MAX) this.#schemaIds = undefined
  }

  /** Appends another segment. Rejects if that one is damaged, which the new checksum would otherwise conceal. */
  async appendFile(disk: Disk, path: string, segment: Segment): Promise<void> {
    let checksum = 0
    for await (const chunk of chunksOf(disk, path)) {
      checksum = crc32(chunk, checksum)
      this.append(chunk, segment)
    }
    if (checksum !== segment.crc32)
      throw new Error(`${path} is damaged: its checksum is wrong. Run the command again with --full`)
  }

  async finish(): Promise<Segment> {
    return {
      baseOffset: this.baseOffset,
      endOffset: this.#endOffset,
      bytes: this.bytes,
      crc32: this.#checksum,
      ...(await this.#file.finish()),
      oldestMs: this.#oldestMs,
      ...(this.#schemaIds && { schemaIds: [...this.#schemaIds] }),
    }
  }

  [Symbol.dispose](): void {
    this.#file[Symbol.dispose]()
  }
}
