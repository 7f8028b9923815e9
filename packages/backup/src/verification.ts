/** Checks the segment files of backups against their manifests. */
import { crc32 } from 'node:zlib'
import { mapUntilFailure } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import type { Destination } from './destination.ts'
import { type Backup, partitionsOf, type Segment } from './manifest.ts'
import { chunksOf } from './segment-reader.ts'

const PROBLEMS_LISTED_MAX = 20

export interface VerifierOptions {
  readonly signal: AbortSignal
  /** Checks only that the files exist, and have their sizes. */
  readonly isQuick?: boolean
  /** Receives the number of bytes that have been read so far. */
  readonly onProgress?: (bytes: number) => void
}

/** Reads a file that several backups share only once. */
export class Verifier {
  readonly #directory: Destination
  readonly #options: VerifierOptions
  /** The checksums of the files that were read, by `NodeDisk.fileId`. */
  readonly #checksums = new Map<string | null, number>()
  #bytes = 0

  constructor(directory: Destination, options: VerifierOptions) {
    this.#directory = directory
    this.#options = options
  }

  /** Returns a sentence for each file that is missing, unreadable or damaged. */
  async problemsOf({ id, topics }: Backup): Promise<string[]> {
    const files = partitionsOf(topics).flatMap(({ name, segments }) => segments.map((segment) => ({ name, segment })))
    const problems = await mapUntilFailure(
      files,
      ({ name, segment }) => this.problemOf(this.#directory.fileOf(id, name, segment), segment),
      { signal: this.#options.signal, atOnceMax: this.#directory.readsAtOnceMax },
    )
    return problems.filter((problem) => problem !== null)
  }

  async problemOf(path: string, segment: Segment): Promise<string | null> {
    try {
      const size = this.#directory.disk.stat(path)?.size
      if (size === undefined) return `${path} is missing`
      if (size !== segment.bytes) return `${path} is damaged: it has ${size} bytes instead of ${segment.bytes}`
      if (this.#options.isQuick === true) return null
      return (await this.#checksumOf(path)) === segment.crc32 ? null : `${path} is damaged: its checksum is wrong`
    } catch (error) {
      if (error instanceof DiskError) return error.message
      throw error
    }
  }

  async #checksumOf(path: string): Promise<number> {
    const { disk } = this.#directory
    const fileId = disk.fileId(path)
    const known = this.#checksums.get(fileId)
    if (known !== undefined) return known
    let checksum = 0
    for await (const chunk of chunksOf(disk, path)) {
      this.#options.signal.throwIfAborted()
      checksum = crc32(chunk, checksum)
      this.#bytes += chunk.length
      this.#options.onProgress?.(this.#bytes)
    }
    if (fileId !== null) this.#checksums.set(fileId, checksum)
    return checksum
  }
}

/** Rejects with an error that names the missing and damaged files of the backup's topics, if there are any. */
export async function checkFiles(directory: Destination, backup: Backup, options: VerifierOptions): Promise<void> {
  const problems = await new Verifier(directory, options).problemsOf(backup)
  if (problems.length === 0) return
  const advice = 'Choose another backup with --backup, or leave out these topics with --exclude'
  const lines = problems.slice(0, PROBLEMS_LISTED_MAX)
  throw new Error([`The backup ${backup.id} is damaged:`, ...lines, advice].join('\n'))
}
