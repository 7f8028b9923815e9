/**
 * For tests of recovery: a partition's directory whose files are written directly. Names are abbreviated, as in
 * `40.log.swap`.
 */
import { seededRandom } from '@ottla/base'
import type { Disk } from '@ottla/base/disk'
import { fileName, fileNamesIn } from '../files/file-names.ts'
import { LogFiles } from '../segment/log-files.ts'
import { DIRECTORY, LogFixture, testBatch } from './log-fixture.ts'

/** A batch of one record for each offset. */
export function batchesAt(...offsets: number[]): Buffer {
  return Buffer.concat(offsets.map((baseOffset) => testBatch({ baseOffset })))
}

/** Expands abbreviated names that are separated by spaces. */
export function namesOf(text: string): string[] {
  return text.split(' ').map((name) => name.replace(/^\d+/, (offset) => fileName(Number(offset), '')))
}

const abbreviated = (name: string): string => name.replace(/^0+(?=\d)/, '')

export type Files = Readonly<Record<string, Buffer>>

function filesOn(disk: Disk): Files {
  const names = fileNamesIn(disk, DIRECTORY)
  return Object.fromEntries(names.map((name) => [abbreviated(name), disk.readFile(`${DIRECTORY}/${name}`)]))
}

export class SegmentFiles extends LogFixture {
  readonly logFiles = new LogFiles(this.options)
  readonly #syncedPaths: string[]

  /** The files are durable. An fsync takes a millisecond, so that a missing wait for it shows. */
  constructor(files: Files, seed = 1) {
    const syncedPaths: string[] = []
    const syncMs = (path: string): number => {
      syncedPaths.push(path)
      return 1
    }
    super({ random: seededRandom(seed), syncMs })
    this.#syncedPaths = syncedPaths
    this.disk.makeDirectory(DIRECTORY)
    for (const [name, content] of Object.entries(files))
      this.disk.replaceFile(`${DIRECTORY}/${namesOf(name)[0]}`, content)
    this.disk.syncAll()
  }

  get names(): string[] {
    return fileNamesIn(this.disk, DIRECTORY)
  }

  get files(): Files {
    return filesOn(this.disk)
  }

  /** The files after a power failure that loses everything that is not fsynced. */
  get durableFiles(): Files {
    return filesOn(this.disk.durableCopy())
  }

  /** The files that have been fsynced, in order. `.` is the directory. */
  get fsyncs(): string[] {
    return this.#syncedPaths.map((path) => abbreviated(path.slice(DIRECTORY.length + 1)) || '.')
  }

  get events(): unknown[] {
    return this.logger.lines.map(({ fields }) => fields['event'])
  }
}
