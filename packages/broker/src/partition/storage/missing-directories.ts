/**
 * Tracks the broker's log directories that were missing at startup, because they were not mounted yet, removed, or
 * replaced. A partition without local files may have the only copy of its records in such a directory. The partition
 * stays offline, because records that it accepted in the meantime would be hidden when the directory reappears. The
 * partition restarts with an empty log once `unclean.leader.election.enable` is set on its topic, which is how an
 * operator chooses availability over durability.
 */
import type { Logger } from '@ottla/base/logging'
import { NO_LEADER, type PartitionImage } from '@ottla/metadata'
import { possibleLeaders } from '../../cluster/controller/partition-change.ts'

/** The maximum number of partitions in one log line. */
const NAMED_MAX = 100

/** A partition that has no files on this broker. */
export interface PartitionWithoutFiles {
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

  /** Sets the paths of the missing directories, by directory id. Called before the first log is opened. */
  are(paths: ReadonlyMap<string, string>): void {
    this.#paths = paths
  }

  get isAny(): boolean {
    return this.#paths.size > 0
  }

  /** The missing directories, if any partition waits for them. */
  get awaited(): ReadonlyMap<string, string> {
    return this.#waiting.size > 0 ? this.#paths : new Map()
  }

  /**
   * Called when every partition that existed at startup has been looked up. Partitions that appear later are new, so
   * they have no records to lose.
   */
  started(): void {
    this.#isStarted = true
    if (this.#waiting.size === 0) return
    this.#options.logger.error(
      'Partitions are offline because the only copy of their records may be in a missing log directory. Mount the directory, and restart the broker. If the directory is permanently lost, reset the partitions to empty logs with "ottla topic alter TOPIC --set unclean.leader.election.enable=true"',
      {
        event: 'partition.awaiting-log-directory',
        missing: [...this.#paths.values()],
        count: this.#waiting.size,
        partitions: this.#names(),
      },
    )
  }

  /** Whether the partition must stay offline because its records may be in a missing directory. */
  mayHave(key: string, { name, image, mayLoseRecords }: PartitionWithoutFiles): boolean {
    const mayBeThere = this.#isStarted ? this.#waiting.has(key) : this.isAny
    if (!mayBeThere || this.#isCopied(image)) return false
    if (!mayLoseRecords) {
      this.#waiting.set(key, name)
      return true
    }
    this.#waiting.delete(key)
    this.#options.logger.error(
      'Resetting a partition to an empty log because unclean.leader.election.enable is set. The only copy of its records may be in a missing log directory',
      { event: 'partition.restarted-empty', name, missing: [...this.#paths.values()] },
    )
    return false
  }

  /** Called when the partition has been opened or removed. */
  remove(key: string): void {
    this.#waiting.delete(key)
  }

  #names(): string[] {
    return [...this.#waiting.values()].slice(0, NAMED_MAX)
  }

  /** Whether the records can be fetched from another replica, or an unclean election has discarded them. */
  #isCopied(partition: PartitionImage): boolean {
    const { replicas, leader } = partition
    if (possibleLeaders(partition).some((id) => id !== this.#options.brokerId)) return true
    return this.#isStarted && replicas.length > 1 && leader !== NO_LEADER
  }
}
