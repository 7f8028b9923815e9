/**
 * The log directories that the broker had and was started without: not mounted yet, taken out, or replaced. A partition without
 * files may have its only records there. It waits for them offline, because records that it took meanwhile would be hidden when the
 * directory is back. It begins empty once its topic has `unclean.leader.election.enable`: then an operator prefers that to waiting.
 */
import type { Logger } from '@ottla/base/logging'
import { NO_LEADER, type PartitionImage } from '@ottla/metadata'
import { possibleLeaders } from '../../cluster/controller/partition-change.ts'

/** The number of partitions that a line of the log names. */
const NAMED_MAX = 100

/** A partition that has no files on this broker. */
export interface WantingPartition {
  readonly name: string
  readonly image: PartitionImage
  /** `unclean.leader.election.enable` of its topic. */
  readonly mayLoseRecords: boolean
}

export class MissingDirectories {
  readonly #options: { readonly brokerId: number; readonly logger: Logger }
  #paths: ReadonlyMap<string, string> = new Map()
  /** The names of the partitions that wait for these directories, by key. */
  readonly #waiting = new Map<string, string>()
  #isStarted = false

  constructor(options: { readonly brokerId: number; readonly logger: Logger }) {
    this.#options = options
  }

  /** The paths, by the ids of the directories. Called before the first log is opened. */
  are(paths: ReadonlyMap<string, string>): void {
    this.#paths = paths
  }

  get isAny(): boolean {
    return this.#paths.size > 0
  }

  /** Those that partitions wait for. */
  get awaited(): ReadonlyMap<string, string> {
    return this.#waiting.size > 0 ? this.#paths : new Map()
  }

  /** Every partition that existed at the start has been looked for. Later ones are new, and have no records anywhere. */
  started(): void {
    this.#isStarted = true
    if (this.#waiting.size === 0) return
    this.#options.logger.error(
      'Partitions are offline because their only records may be in a missing log directory. Mount it, and restart the broker. If it is permanently lost, restart the partitions empty with "ottla topic alter TOPIC --set unclean.leader.election.enable=true"',
      {
        event: 'partition.awaiting-log-directory',
        missing: [...this.#paths.values()],
        count: this.#waiting.size,
        partitions: this.#names(),
      },
    )
  }

  /** Whether the partition has to wait. */
  mayHave(key: string, { name, image, mayLoseRecords }: WantingPartition): boolean {
    const mayBeThere = this.#isStarted ? this.#waiting.has(key) : this.isAny
    if (!mayBeThere || this.#isCopied(image)) return false
    if (!mayLoseRecords) {
      this.#waiting.set(key, name)
      return true
    }
    this.#waiting.delete(key)
    this.#options.logger.error(
      'A partition restarts empty because its topic has unclean.leader.election.enable. Its only records may be in a missing log directory',
      { event: 'partition.restarted-empty', name, missing: [...this.#paths.values()] },
    )
    return false
  }

  /** The partition is open, or has gone. */
  remove(key: string): void {
    this.#waiting.delete(key)
  }

  #names(): string[] {
    return [...this.#waiting.values()].slice(0, NAMED_MAX)
  }

  /** Whether the records come from another replica, or an unclean election has given them up. */
  #isCopied(partition: PartitionImage): boolean {
    const { replicas, leader } = partition
    if (possibleLeaders(partition).some((id) => id !== this.#options.brokerId)) return true
    return this.#isStarted && replicas.length > 1 && leader !== NO_LEADER
  }
}
