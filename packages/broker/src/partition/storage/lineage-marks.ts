/**
 * Remembers the lineage (stray-rules.ts) in which the partition directories of each log directory were last replicas.
 * The record is the name of an empty file, `.ottla_lineage_N`. Without such a file, the lineage is 0.
 *
 * Crash rule: the file is written only after the directories that are no replicas in the new lineage have been renamed.
 * It needs no fsync, because an outdated record only preserves strays.
 */
import type { Disk } from '@ottla/base/disk'
import type { LogDirectory } from './log-directories.ts'
import { nullOnStorageFailure } from './storage-failures.ts'

const PREFIX = '.ottla_lineage_'

export class LineageMarks {
  readonly #disk: Disk
  readonly #marks = new Map<LogDirectory, number>()

  constructor(disk: Disk) {
    this.#disk = disk
  }

  /** Called with each file that startup finds in a log directory. */
  found(directory: LogDirectory, name: string): void {
    const lineage = name.startsWith(PREFIX) ? Number(name.slice(PREFIX.length)) : 0
    if (lineage > this.of(directory)) this.#marks.set(directory, lineage)
  }

  of(directory: LogDirectory): number {
    return this.#marks.get(directory) ?? 0
  }

  /** Does nothing if the disk fails. */
  write(directory: LogDirectory, lineage: number): void {
    const before = this.of(directory)
    if (lineage === before) return
    const pathOf = (value: number): string => `${directory.path}/${PREFIX}${value}`
    nullOnStorageFailure(() => {
      if (this.#disk.exists(pathOf(before))) this.#disk.rename(pathOf(before), pathOf(lineage))
      else this.#disk.open(pathOf(lineage), { create: true }).close()
      this.#marks.set(directory, lineage)
    })
  }
}
