/** Writes one segment file of a backup, and computes its entry for the manifest. */
import { dirname } from 'node:path'
import { crc32 } from 'node:zlib'
import type { Disk, DiskFile } from '@ottla/base/disk'
import type { SchemaId, Segment } from './manifest.ts'
import { chunksOf } from './segment-reader.ts'

/** Binary keys and values can look like any number of ids, which would fill the manifest. */
const SCHEMA_IDS_MAX = 100

export class SegmentWriter implements Disposable {
  readonly baseOffset: number
  readonly #disk: Disk
  readonly #file: DiskFile
  bytes = 0
  #checksum = 0
  #endOffset = 0
  #oldestMs: number | null = null
  #schemaIds: Set<SchemaId> | undefined = new Set()

  constructor(disk: Disk, path: string, baseOffset: number) {
    // An existing file may be a hard link into an earlier backup.
    if (disk.exists(path))
      throw new Error(
        `${path} already exists. Topics whose names differ only in case need a case-sensitive file system`,
      )
    disk.makeDirectory(dirname(path))
    this.#disk = disk
    this.#file = disk.open(path, { create: true })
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
  async appendFile(path: string, segment: Segment): Promise<void> {
    let checksum = 0
    for await (const chunk of chunksOf(this.#disk, path)) {
      checksum = crc32(chunk, checksum)
      this.append(chunk, segment)
    }
    if (checksum !== segment.crc32)
      throw new Error(`${path} is damaged: its checksum is wrong. Run the command again with --full`)
  }

  /** Fsyncs and closes the file. */
  async finish(): Promise<Segment> {
    await this.#file.sync()
    this.#file.close()
    return {
      baseOffset: this.baseOffset,
      endOffset: this.#endOffset,
      bytes: this.bytes,
      crc32: this.#checksum,
      modifiedMs: this.#disk.stat(this.#file.path)!.modifiedMs,
      oldestMs: this.#oldestMs,
      ...(this.#schemaIds && { schemaIds: [...this.#schemaIds] }),
    }
  }

  [Symbol.dispose](): void {
    this.#file.close()
  }
}
