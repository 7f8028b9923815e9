/**
 * Owns the empty files `.ottla_rescan_<from>_<to>`. Only the snapshot after a gap knows the transactions that began in
 * it. Without that snapshot, the later snapshots and transaction indexes may lack them, so recovery must derive those
 * again when a segment of the gap returns.
 *
 * Crash rule: a marker is durable before anything is derived without its gap, and is removed after the new scan.
 */
import { createMarker, type OffsetRange, removeMarker } from '../files/segment-markers.ts'
import type { ProducerSnapshots } from '../producers/producer-snapshots.ts'
import { isSnapshot } from '../producers/producer-state.ts'
import type { LogFiles } from '../segment/log-files.ts'

const NAME = /^\.ottla_rescan_(\d+)_(\d+)$/

export class RescanMarkers {
  readonly #logFiles: LogFiles
  readonly #found: OffsetRange[]
  #needed: string[] = []

  constructor(logFiles: LogFiles, names: readonly string[]) {
    this.#logFiles = logFiles
    const matches = names.map((name) => NAME.exec(name)).filter((match) => match !== null)
    this.#found = matches.map(([, from, to]) => ({ from: Number(from), to: Number(to) }))
  }

  /** Whether the segment that begins at this offset has returned into a marked gap. */
  hasReturned(baseOffset: number): boolean {
    return this.#found.some(({ from, to }) => from <= baseOffset && baseOffset < to)
  }

  /** Marks all gaps if any lacks its snapshot, now or in an earlier recovery. Rejects with DiskError. */
  async mark(missing: readonly OffsetRange[], snapshots: ProducerSnapshots): Promise<void> {
    if (this.#found.length === 0 && missing.every(({ to }) => isSnapshot(snapshots.read(to)))) return
    this.#needed = missing.map(nameOf)
    for (const name of this.#needed) createMarker(this.#logFiles, name)
    await this.#logFiles.syncNames()
  }

  /** Called when the recovered log is durable. Throws DiskError. */
  removeObsolete(): void {
    for (const name of this.#found.map(nameOf)) if (!this.#needed.includes(name)) removeMarker(this.#logFiles, name)
  }
}

function nameOf({ from, to }: OffsetRange): string {
  return `.ottla_rescan_${from}_${to}`
}
