/** Checks the segment files of backups against their manifests. */
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { DiskError } from '@ottla/base/disk'
import type { BackupDirectory } from './directory.ts'
import { type Backup, partitionsOf, type Segment, segmentPath } from './manifest.ts'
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
  readonly #directory: BackupDirectory
  readonly #options: VerifierOptions
  /** The checksums of the files that were read, by `NodeDisk.fileId`. */
  readonly #checksums = new Map<string | null, number>()
  #bytes = 0

  constructor(directory: BackupDirectory, options: VerifierOptions) {
    this.#directory = directory
    this.#options = options
  }

  /** Returns a sentence for each file that is missing, unreadable or damaged. */
  async problemsOf({ id, topics }: Backup): Promise<string[]> {
    const problems: string[] = []
    for (const { name, segments } of partitionsOf(topics)) {
      for (const segment of segments) {
        const path = join(this.#directory.pathOf(id), segmentPath(name, segment.baseOffset))
        const problem = await this.problemOf(path, segment)
        if (problem !== null) problems.push(problem)
      }
    }
    return problems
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
export async function checkFiles(directory: BackupDirectory, backup: Backup, options: VerifierOptions): Promise<void> {
  const problems = await new Verifier(directory, options).problemsOf(backup)
  if (problems.length === 0) return
  const advice = 'Choose another backup with --backup, or leave out these topics with --exclude'
  const lines = problems.slice(0, PROBLEMS_LISTED_MAX)
  throw new Error([`The backup ${backup.id} is damaged:`, ...lines, advice].join('\n'))
}
