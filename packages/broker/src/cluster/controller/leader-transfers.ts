/**
 * Prepares planned changes of leader: asks the current leaders to hold new batches and to commit the pending ones
 * (partition/leader/transfer-hold.ts). The change goes ahead whatever they respond, so no election depends on this file
 * for its safety.
 */
import { Counter } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import { type Timers, withTimeout } from '@ottla/base/time'
import { type ChangeSet, decodePartitions, type MetadataImage, NO_LEADER } from '@ottla/metadata'
import type { LeaderTransfer, TransferRequest } from '../commands/partition-commands.ts'

export interface LeaderTransfersOptions {
  /** Resolves with whether the broker has drained the partitions. Rejects if it is unreachable. */
  readonly drain: (brokerId: number, request: TransferRequest) => Promise<boolean>
  readonly timers: Timers
  readonly logger: Logger
}

/**
 * How long a planned change waits for the leaders. The controller's other work, including a failover, waits with it.
 */
const PREPARE_MS_MAX = 1000
/** The same for a leader on a slow disk, whose pending batches wait for several of its fsyncs. */
const PREPARE_SLOW_MS_MAX = 4000

export class LeaderTransfers {
  /** The waits that ended without the leader's confirmation. */
  readonly undrained = new Counter()
  readonly #options: LeaderTransfersOptions

  constructor(options: LeaderTransfersOptions) {
    this.#options = options
  }

  /**
   * Returns null if the changes transfer no leadership. Otherwise the caller must plan again after the wait. Never
   * rejects.
   */
  prepare(image: MetadataImage, sets: readonly ChangeSet[]): Promise<unknown> | null {
    const transfers = transfersIn(image, sets)
    if (transfers.size === 0) return null
    return Promise.all(
      Array.from(transfers, ([brokerId, partitions]) => {
        const slow = image.offlineReplicas.get(brokerId)?.slow?.replicas
        const isSlow = partitions.some(({ topicId, index }) => slow?.get(topicId)?.has(index))
        return this.#prepareLeader(brokerId, { partitions, timeoutMs: isSlow ? PREPARE_SLOW_MS_MAX : PREPARE_MS_MAX })
      }),
    )
  }

  async #prepareLeader(brokerId: number, request: TransferRequest): Promise<void> {
    const { partitions, timeoutMs } = request
    const { drain, timers, logger } = this.#options
    const drained = () => drain(brokerId, request).catch(() => false)
    const isDrained = await withTimeout(drained, { timers, timeoutMs, onTimeout: () => false })
    if (isDrained) return
    this.undrained.add()
    logger.info(
      'Changing leaders although their broker has not confirmed that its pending records are committed. Producers without idempotence may write duplicates',
      { event: 'election.leader-not-drained', brokerId, count: partitions.length },
    )
  }
}

/** Returns the partitions that the changes move from a working leader to another broker, by their current leader. */
export function transfersIn(image: MetadataImage, sets: readonly ChangeSet[]): Map<number, LeaderTransfer[]> {
  const transfers = new Map<number, LeaderTransfer[]>()
  for (const { key, value } of sets.flatMap(({ puts }) => puts)) {
    const [kind, topicId, first] = key.split('/')
    const topic = kind === 'partitions' ? image.topicsById.get(topicId!) : undefined
    if (topic === undefined) continue
    for (const { index, leader: next } of decodePartitions(key, value, Number(first))) {
      const { leader = NO_LEADER, leaderEpoch = 0 } = topic.partitions[index] ?? {}
      if (next === leader || next === NO_LEADER || !isWorking(image, leader)) continue
      if (!transfers.has(leader)) transfers.set(leader, [])
      transfers.get(leader)!.push({ topicId: topic.id, index, leaderEpoch })
    }
  }
  return transfers
}

/** A failover does not wait for the failed leader. */
function isWorking(image: MetadataImage, brokerId: number): boolean {
  const session = image.sessions.get(brokerId)
  return image.brokers.get(brokerId)?.fenced === false && session !== undefined && session.cannotWrite !== true
}
