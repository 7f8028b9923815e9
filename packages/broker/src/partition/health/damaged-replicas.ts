/**
 * Takes each replica that cannot read a batch through the stages of `Damage`: asks whether another replica can, and
 * fetches the log again if the fault persists. log-opener.ts does that as for a lost segment, so the old segments are
 * preserved as `.damaged` files.
 *
 * Invariant: a replica discards its log only when it is no candidate for leadership, two others are in sync, and its
 * leader has read all that it discards.
 */
import { assert } from '@ottla/base'
import { NO_LEADER } from '@ottla/metadata'
import { possibleLeaders } from '../../cluster/controller/partition-change.ts'
import { keyOf } from '../held-partitions.ts'
import type { Partition } from '../partition.ts'
import type { Damage } from '../partition-reads.ts'
import type { Partitions } from '../partitions.ts'
import type { DiskPeers } from './disk-peers.ts'

/** The batch is read again after this many checks, so a fault must last twice that long before the log is discarded. */
const RETRY_CHECKS = 5
/** A disk that keeps damaging a log must not fill up with its copies. The count starts again with the process. */
const REFETCHES_MAX = 3
/** If the only other replica failed during the fetch, even the intact records of this one would be unavailable. */
const OTHERS_IN_SYNC_MIN = 2

interface DamagedReplicasOptions {
  readonly brokerId: number
  readonly partitions: Partitions
  readonly peers: Pick<DiskPeers, 'check'>
}

export class DamagedReplicas {
  readonly #options: DamagedReplicasOptions
  /** The number of checks until the next examination of each damaged replica; Infinity during one. */
  readonly #waits = new Map<Partition, number>()
  /** By the key of the partition. */
  readonly #refetches = new Map<string, number>()
  /**
   * The offset that a leader has last failed to read. It is tried first, so that a long log is not read again and
   * again.
   */
  readonly #obstacles = new WeakMap<Damage, number>()

  constructor(options: DamagedReplicasOptions) {
    this.#options = options
  }

  /** Whether the last check has found a damaged replica. */
  get isAny(): boolean {
    return this.#waits.size > 0
  }

  /** Must be called every CHECK_INTERVAL_MS. */
  check(): void {
    for (const partition of this.#waits.keys()) if (!this.#isHosted(partition)) this.#forget(partition)
    for (const partition of this.#options.partitions.all()) {
      const { damage } = partition.reads
      if (damage === null) continue
      const wait = (this.#waits.get(partition) ?? 0) - 1
      this.#waits.set(partition, wait > 0 ? wait : Infinity)
      if (wait > 0) continue
      void this.#examine(partition, damage).finally(() => {
        if (this.#waits.has(partition)) this.#waits.set(partition, RETRY_CHECKS)
      })
    }
  }

  async #examine(partition: Partition, damage: Damage): Promise<void> {
    const isReadable = (await partition.reads.check(damage.offset)) !== null
    if (!partition.log.isUsable || partition.reads.damage !== damage) return
    assert(damage.stage !== 'discarded', 'A discarded log must stay offline until it is reopened')
    if (isReadable) return this.#forget(partition)
    if (damage.stage === 'found' || damage.stage === 'shared') {
      damage.stage = (await this.#isReadableElsewhere(partition, damage)) ? 'local' : 'shared'
      return
    }
    damage.lacksSuccessor = partition.isLeader
    const wasReplaceable = damage.stage === 'replaceable'
    // The ISR may need the replica for any length of time. Once it has left, the leader reads everything again.
    if (wasReplaceable && this.#isCandidate(partition)) return
    const canFetchAgain = await this.#canFetchAgain(partition, damage)
    // The image and the log may have changed during the wait. Nothing is awaited from here on.
    damage.stage = canFetchAgain && this.#isRedundant(partition) ? 'replaceable' : 'local'
    if (!wasReplaceable || damage.stage !== 'replaceable' || this.#isCandidate(partition)) return
    if (partition.log.isUsable && this.#isHosted(partition)) this.#discard(partition, damage)
  }

  async #isReadableElsewhere(partition: Partition, { offset }: Damage): Promise<boolean> {
    const { topicId, index } = partition
    const { peers } = this.#options
    const others = this.#othersInSync(partition)
    const answers = await Promise.all(others.map((id) => peers.check(id, { topicId, index, offset })))
    return answers.some((answer) => answer !== null)
  }

  async #canFetchAgain(partition: Partition, damage: Damage): Promise<boolean> {
    if (!this.#isRedundant(partition) || !(await this.#hasSpaceForCopy(partition))) return false
    return await this.#leaderHasAll(partition, damage)
  }

  #isCandidate({ image }: Partition): boolean {
    return possibleLeaders(image).includes(this.#options.brokerId)
  }

  #isRedundant(partition: Partition): boolean {
    return this.#othersInSync(partition).length >= OTHERS_IN_SYNC_MIN
  }

  #othersInSync({ image }: Partition): number[] {
    return image.isr.filter((id) => id !== this.#options.brokerId)
  }

  async #hasSpaceForCopy(partition: Partition): Promise<boolean> {
    const { partitions } = this.#options
    if (partition.isLeader || !this.#isHosted(partition)) return false
    const directory = partitions.directoryOf(partition)
    // If the whole disk has failed, the log may be intact when it returns.
    if (await partitions.health.probe(directory)) return false
    const freeBytes = directory.space().usableBytes - partitions.reserves.of(directory).bytes
    return freeBytes >= partition.log.bytes && this.#refetchesOf(partition) < REFETCHES_MAX
  }

  /**
   * This replica may have the only intact copy of another batch, so the leader reads all of them, one step at a time.
   */
  async #leaderHasAll(partition: Partition, damage: Damage): Promise<boolean> {
    const { topicId, index, highWatermark } = partition
    const { leader } = partition.image
    const check = (offset: number) => this.#options.peers.check(leader, { topicId, index, offset })
    const obstacle = this.#obstacles.get(damage)
    if (obstacle !== undefined && (await check(obstacle)) === null) return false
    for (let offset = damage.segmentOffset; offset < highWatermark;) {
      const next = await check(offset)
      if (next === null) this.#obstacles.set(damage, offset)
      if (next === null || !partition.log.isUsable || partition.image.leader !== leader) return false
      assert(next > offset, 'Each read of the leader must make progress')
      offset = next
    }
    return leader !== NO_LEADER
  }

  #discard(partition: Partition, damage: Damage): void {
    const { topicId, index, log } = partition
    assert(damage.stage === 'replaceable', 'The leader must have read all that a replica discards')
    assert(!this.#isCandidate(partition), 'A replica that may be elected must not discard its log')
    assert(this.#isRedundant(partition), 'Two other replicas must be in sync when a log is discarded')
    assert(this.#refetchesOf(partition) < REFETCHES_MAX, 'A log must not be fetched again without limit')
    this.#refetches.set(keyOf(topicId, index), this.#refetchesOf(partition) + 1)
    damage.stage = 'discarded'
    log.takeOffline(damage.error)
  }

  #refetchesOf({ topicId, index }: Partition): number {
    return this.#refetches.get(keyOf(topicId, index)) ?? 0
  }

  #isHosted(partition: Partition): boolean {
    return this.#options.partitions.find(partition.topicId, partition.index) === partition
  }

  #forget(partition: Partition): void {
    if (this.#waits.delete(partition)) partition.reads.recovered()
  }
}
