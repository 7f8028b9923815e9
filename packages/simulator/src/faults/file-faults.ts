/** Faults of individual files on one broker: persistent read errors, bit flips and missing files. */
import { basename, dirname } from 'node:path'
import { batchBaseOffset, batchLeaderEpoch, nextBatchAt } from '@ottla/protocol/records'
import { JOURNAL_PREFIX } from '@ottla/storage'
import { copyOf } from '../disk-copy.ts'
import { DATA_DIRECTORY, SECOND_DIRECTORY } from '../machine.ts'
import { restartChanged } from './changed-restart.ts'
import type { Fault, FaultHost } from './fault.ts'
import type { ProcessFaults } from './process-faults.ts'

const JOURNAL = new RegExp(`/${JOURNAL_PREFIX}`)
const SEGMENT = /\.log$/
/** The files that a broker can rebuild from its segments. */
const DERIVED = /\.(index|timeindex|snapshot)$/
const LOG_FILES = [SEGMENT, DERIVED, /\.txnindex$/, /leader-epoch-checkpoint$/]
const UNREADABLE_MS_MAX = 4_000
const POLL_MS = 5
/** The size of a batch's base offset, length and leader epoch. */
const UNCHECKED_BYTES = 16

export class FileFaults {
  readonly #host: FaultHost
  readonly #processes: ProcessFaults
  readonly #losesDisks: boolean

  constructor(host: FaultHost, { processes, losesDisks }: { processes: ProcessFaults; losesDisks: boolean }) {
    this.#host = host
    this.#processes = processes
    this.#losesDisks = losesDisks
  }

  get all(): readonly Fault[] {
    const { pick } = this.#host
    const losses: readonly Fault[] = [
      ['flipped-journal-bit', (id) => this.#flipBit(id, JOURNAL)],
      ['flipped-log-bit', (id) => this.#flipBit(id, SEGMENT)],
      ['lost-journal-file', (id) => this.#lose(id, JOURNAL)],
      ['lost-log-file', (id) => this.#lose(id, SEGMENT)],
    ]
    return [
      ['unreadable-journal', (id) => this.#failReads(id, JOURNAL)],
      ['unreadable-log-file', (id) => this.#failReads(id, pick(LOG_FILES))],
      ['lost-index', (id) => this.#restart(id, { isLoss: false, change: () => this.#remove(id, DERIVED) })],
      ...(this.#losesDisks ? losses : []),
    ]
  }

  /**
   * Makes reads of the matching files fail without changing their content. In two of three cases, the broker has to
   * recover while the files are unreadable.
   */
  #failReads(id: number, paths: RegExp): void {
    const { cluster, events, random, log, later } = this.#host
    const change = (): void => {
      const endMs = later(cluster.failReads(id, paths), UNREADABLE_MS_MAX)
      events.count('failed reads')
      log(`broker ${id} cannot read files that match ${paths} until ${endMs}`)
    }
    if (random.below(3) === 0) change()
    else this.#restart(id, { isLoss: false, change })
  }

  /**
   * Flips a bit that recovery must handle. Like Kafka, the broker does not verify the files that recovery skips, so the
   * bit is restored if it is still flipped when the broker starts serving. A leader epoch that recovery has adopted is
   * not restored, because that would corrupt the running log.
   */
  #flipBit(id: number, paths: RegExp): void {
    const { cluster, events, random, log } = this.#host
    const change = (): void => {
      const file = this.#choose(id, paths)
      if (file === null) return
      // Choose among the non-zero bytes, because most of a journal file is zero padding.
      const used = [...file.content.keys()].filter((index) => file.content[index] !== 0)
      const bit = 8 * this.#host.pick(used) + random.below(8)
      const name = basename(dirname(file.path))
      const restore = cluster.flipBit(id, file.path, bit)
      if (paths === SEGMENT && uncheckedBatchAt(Buffer.from(file.content), bit >> 3) !== null)
        cluster.corruptHeaders.add(name)
      events.count('flipped bit')
      log(`bit ${bit} of ${file.path} on broker ${id} is flipped`)
      const flipped = paths === SEGMENT ? flippedEpoch(Buffer.from(file.content), bit) : null
      const poll = (): void => {
        const broker = cluster.serving(id)
        if (broker === null) return void cluster.time.after(POLL_MS, poll)
        const held = broker.partitions().find(({ topicName, index }) => `${topicName}-${index}` === name)
        if (flipped === null || held?.log.leaderEpochs.epochAt(flipped.offset) !== flipped.epoch) restore()
      }
      poll()
    }
    this.#restart(id, { isLoss: true, change })
  }

  #lose(id: number, paths: RegExp): void {
    this.#restart(id, { isLoss: true, change: () => this.#remove(id, paths) })
  }

  #remove(id: number, paths: RegExp): void {
    const { cluster, events, log } = this.#host
    const file = this.#choose(id, paths)
    if (file === null) return
    cluster.loseFiles(id, [file.path])
    events.count('lost file')
    log(`broker ${id} has lost ${file.path}`)
  }

  #restart(id: number, how: { isLoss: boolean; change: () => void }): void {
    restartChanged(this.#host, { ...how, id, processes: this.#processes })
  }

  /** Picks a matching file that is not all zeros. Returns null if there is none. */
  #choose(id: number, paths: RegExp): { readonly path: string; readonly content: Uint8Array } | null {
    const disk = this.#host.cluster.disk(id)
    const files = [DATA_DIRECTORY, SECOND_DIRECTORY]
      .filter((directory) => disk.exists(directory))
      .flatMap((directory) => [...copyOf(disk, directory)])
      .flatMap(([path, content]) =>
        paths.test(path) && content?.some((byte) => byte !== 0) ? [{ path, content }] : [],
      )
    return files.length === 0 ? null : this.#host.pick(files)
  }
}

/** Returns the position of the batch whose unchecked header fields contain this byte, or null. */
function uncheckedBatchAt(segment: Buffer, position: number): number | null {
  for (let at = 0; at >= 0 && at <= position; at = nextBatchAt(segment, at)) {
    if (position < at + UNCHECKED_BYTES) return at
  }
  return null
}

/** If the bit is in a batch's leader epoch, returns the batch's offset and its epoch after the flip. */
function flippedEpoch(segment: Buffer, bit: number): { readonly offset: number; readonly epoch: number } | null {
  const at = uncheckedBatchAt(segment, bit >> 3)
  if (at === null || at + UNCHECKED_BYTES > segment.length) return null
  const header = Buffer.from(segment.subarray(at, at + UNCHECKED_BYTES))
  header[(bit >> 3) - at]! ^= 1 << (bit & 7)
  const epoch = batchLeaderEpoch(header, 0)
  return epoch === batchLeaderEpoch(segment, at) ? null : { offset: batchBaseOffset(header, 0), epoch }
}
