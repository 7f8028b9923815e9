/**
 * Checks the cluster every few milliseconds of a run, and counts events. At every moment a leader's high watermark must
 * lie within its log, and must not decrease within a leader epoch.
 */

import { type Partition, possibleLeaders } from '@ottla/broker/testing/internals.ts'
import { isReassigned, type MetadataImage, type PartitionImage, verifyImage } from '@ottla/metadata'
import { verifySuccession } from '@ottla/metadata/testing/verify-succession.ts'
import type { SimulatedCluster } from '../cluster.ts'
import { CACHED, COPIED, STREAMED, TRANSACTED } from '../topics.ts'
import type { TopicPartition } from '../workloads/workload.ts'
import type { Events } from './events.ts'
import { InSyncSets, type Replica } from './in-sync.ts'
import { Liveness } from './liveness.ts'
import { LogLines } from './log-lines.ts'

const GROUPS = '__consumer_offsets'
const IN_TRANSACTIONS = [TRANSACTED, STREAMED, COPIED]

const VERIFY_PAUSE_MS = 400

interface Observed {
  readonly leaderEpoch: number
  readonly isLeader: boolean
  readonly highWatermark: number
  readonly logEndOffset: number
  /** The last stable offset, which equals the high watermark for topics without transactions. */
  readonly stableOffset: number
}

export interface WatchOptions {
  readonly events: Events
  readonly log: (line: string) => void
  /** Topics where all records have acks=all. */
  readonly strictTopics: readonly string[]
}

export class ClusterWatch {
  readonly anomalies: string[] = []
  readonly #cluster: SimulatedCluster
  readonly #events: Events
  readonly #log: (line: string) => void
  readonly #strictTopics: readonly string[]
  readonly #inSync: InSyncSets
  readonly #observed = new WeakMap<Partition, Observed>()
  readonly #lines: LogLines
  readonly #liveness: Liveness
  readonly #keepers = new Keepers((id) => this.#cluster.serving(id) !== null)
  readonly #invariants: Invariants
  #lostPowerMs = Number.NEGATIVE_INFINITY
  #isOverMemory = false
  /** The files whose fsyncs have blocked an event loop. */
  readonly #blocking = new Set<string>()
  #image: MetadataImage
  #revision: number

  constructor(cluster: SimulatedCluster, options: WatchOptions) {
    this.#cluster = cluster
    this.#events = options.events
    this.#log = options.log
    this.#strictTopics = options.strictTopics
    this.#inSync = new InSyncSets(this.anomalies)
    this.#liveness = new Liveness(this.anomalies)
    this.#invariants = new Invariants(this.anomalies)
    this.#image = cluster.image
    this.#revision = cluster.revision
    this.#heed()
    this.#lines = new LogLines(cluster, { ...options, anomalies: this.anomalies })
  }

  /** The latest acknowledgement time for which records of the `write.caching` topic may be lost. */
  get excusedMs(): number {
    return this.#cluster.ids.length === 1 ? this.#lostPowerMs : this.#keepers.excusedMs
  }

  /** Whether every partition has a leader and all replicas in sync. */
  get isWhole(): boolean {
    return this.#liveness.isWhole
  }

  /** Runs the checks. `calmSinceMs` is the time at which the last fault ended, or null during a fault. */
  inspect(calmSinceMs: number | null): void {
    const nowMs = this.#cluster.time.monotonicMs()
    if (this.#cluster.revision !== this.#revision) this.#inspectMetadata()
    for (const { id } of this.#cluster.takeDeaths().filter(({ power }) => power)) {
      this.#keepers.lostPower(id, nowMs)
      this.#lostPowerMs = nowMs
    }
    this.#lines.inspect()
    for (const id of this.#cluster.ids) {
      this.#inspectSyncs(id)
      this.#inspectMemory(id)
      this.#invariants.broker(id, nowMs, () => this.#cluster.verify(id))
    }
    const strict: Replica[] = []
    for (const brokerId of this.#cluster.ids) {
      for (const partition of this.#cluster.serving(brokerId)?.partitions() ?? []) {
        this.#inspectPartition(brokerId, partition)
        if (this.#strictTopics.includes(partition.topicName)) strict.push({ brokerId, partition })
      }
    }
    this.#inSync.inspect(strict, this.#image)
    this.#liveness.inspect(calmSinceMs, nowMs)
  }

  /** Records that a client has consumed the record at this offset, or received its acknowledgement. */
  exposed({ topic, partition: index }: TopicPartition, offset: number): void {
    if (!this.#strictTopics.includes(topic)) return
    this.#inSync.exposed({ topicId: this.#image.topicsByName.get(topic)!.id, index }, offset)
  }

  /** Runs a final, complete check. */
  end(): void {
    for (const id of this.#cluster.ids) {
      for (const partition of this.#cluster.serving(id)?.partitions() ?? []) this.#invariants.partition(partition, id)
    }
  }

  /** Reports fsyncs that blocked the broker's event loop, at most once per file. */
  #inspectSyncs(id: number): void {
    for (const path of this.#cluster.takeBlockingSyncs(id)) {
      if (this.#blocking.has(path)) continue
      this.#blocking.add(path)
      this.anomalies.push(`event loop blocked: broker ${id} waits for an fsync of "${path}" while serving requests`)
    }
  }

  #inspectMemory(id: number): void {
    const bytes = this.#cluster.excessBytes(id)
    if (bytes === 0 || this.#isOverMemory) return
    this.#isOverMemory = true
    this.anomalies.push(`too much memory: the record cache of broker ${id} exceeds its limit by ${bytes} bytes`)
  }

  #heed(): void {
    const cached = this.#image.topicsByName.get(CACHED)?.partitions[0]
    const nowMs = this.#cluster.time.monotonicMs()
    if (cached !== undefined) this.#keepers.update(cached, nowMs)
    this.#liveness.update(this.#image, nowMs)
  }

  #inspectMetadata(): void {
    const before = this.#image
    this.#revision = this.#cluster.revision
    this.#image = this.#cluster.image
    this.#invariants.image(before, this.#image)
    this.#heed()
    const { controllerId, controllerEpoch, topicsByName } = this.#image
    if (controllerEpoch !== before.controllerEpoch && controllerId >= 0) {
      this.#events.count('controller elected')
      this.#log(`broker ${controllerId} is controller`)
    }
    for (const [name, { partitions }] of topicsByName) {
      for (const after of partitions) {
        const earlier = before.topicsByName.get(name)?.partitions[after.index]
        if (earlier !== undefined && earlier.partitionEpoch !== after.partitionEpoch)
          this.#changed(name, earlier, after)
      }
    }
  }

  #changed(name: string, before: PartitionImage, after: PartitionImage): void {
    const elr = after.elr === undefined ? '' : `, elr ${after.elr}`
    const sets = `isr ${after.isr}${elr}${after.lastKnownElr === undefined ? '' : `, in doubt ${after.lastKnownElr}`}`
    this.#log(`${name}-${after.index}: leader ${after.leader} in epoch ${after.leaderEpoch}, ${sets}`)
    if (after.leader < 0) this.#events.count('partition without leader')
    else if (after.leaderEpoch !== before.leaderEpoch) this.#events.count('leader elected')
    if (name === GROUPS && after.leader !== before.leader && after.leader >= 0) this.#events.count('coordinator moved')
    if (isReassigned(before) && !isReassigned(after)) this.#events.count('reassignment completed')
    if (after.isr.length < before.isr.length) this.#events.count('ISR shrink')
    if (after.isr.length > before.isr.length) this.#events.count('ISR growth')
  }

  #inspectPartition(id: number, partition: Partition): void {
    const { leaderEpoch, isLeader, highWatermark, logEndOffset } = partition
    const before = this.#observed.get(partition)
    if (before !== undefined && isUnchanged(before, partition)) return
    const stableOffset = IN_TRANSACTIONS.includes(partition.topicName) ? partition.lastStableOffset : highWatermark
    this.#observed.set(partition, { leaderEpoch, isLeader, highWatermark, logEndOffset, stableOffset })
    this.#invariants.changed(partition, id, this.#cluster.time.monotonicMs())
    const name = `${partition.topicName}-${partition.index} on broker ${id}`
    if (highWatermark > logEndOffset) this.anomalies.push(`beyond the end: ${name}: ${highWatermark} > ${logEndOffset}`)
    if (before === undefined) return
    if (logEndOffset < before.logEndOffset) {
      this.#events.count('truncation')
      if (this.#leaderEnd(partition) > logEndOffset) this.#events.count('divergence')
      this.#log(
        `${name} is truncated from ${before.logEndOffset} to ${logEndOffset}, its high watermark is ${highWatermark}`,
      )
    }
    const isSameTerm = isLeader && before.isLeader && leaderEpoch === before.leaderEpoch
    if (isSameTerm && highWatermark < before.highWatermark) {
      this.anomalies.push(`high watermark back: ${name}: ${before.highWatermark} to ${highWatermark}`)
    }
    if (isSameTerm && stableOffset < before.stableOffset) {
      this.anomalies.push(`last stable offset back: ${name}: ${before.stableOffset} to ${stableOffset}`)
    }
  }

  /** Returns the leader's log end offset, or −1 if the leader is not serving. */
  #leaderEnd({ topicId, index, image }: Partition): number {
    const leading = this.#cluster.ids.includes(image.leader) ? this.#cluster.serving(image.leader) : null
    for (const one of leading?.partitions() ?? []) {
      if (one.topicId === topicId && one.index === index) return one.logEndOffset
    }
    return -1
  }
}

function isUnchanged(before: Observed, now: Omit<Observed, 'stableOffset'>): boolean {
  return (
    before.highWatermark === now.highWatermark &&
    before.logEndOffset === now.logEndOffset &&
    before.leaderEpoch === now.leaderEpoch &&
    before.isLeader === now.isLeader
  )
}

/**
 * Decides whether acknowledged records of a topic with `write.caching` may be lost (KIP-966). A killed process loses
 * none of the data that it has written. From a power failure until it rejoins the ISR, a replica lacks the data that
 * was only in the page cache. The controller compares the logs of all candidates, so records may be lost only if every
 * candidate lost power. Pure.
 */
export class Keepers {
  readonly #isServing: (id: number) => boolean
  /** The replicas that have lost power. */
  readonly #damaged = new Set<number>()
  #candidates: readonly number[] = []
  #lastKnownElr: readonly number[] = []
  #excusedMs = Number.NEGATIVE_INFINITY

  constructor(isServing: (id: number) => boolean) {
    this.#isServing = isServing
  }

  /** The latest acknowledgement time for which records may be lost. */
  get excusedMs(): number {
    return this.#excusedMs
  }

  /** Handles a partition state change. */
  update(partition: PartitionImage, nowMs: number): void {
    this.#candidates = possibleLeaders(partition)
    for (const id of this.#damaged) {
      const hasRejoined = this.#lastKnownElr.includes(id) && partition.isr.includes(id) && this.#isServing(id)
      if (hasRejoined || !this.#candidates.includes(id)) this.#damaged.delete(id)
    }
    this.#lastKnownElr = partition.lastKnownElr ?? []
    // Re-evaluate on every update, because a broker that lost power can still be elected until its session expires.
    this.#judge(nowMs)
  }

  lostPower(id: number, nowMs: number): void {
    this.#damaged.add(id)
    this.#judge(nowMs)
  }

  #judge(nowMs: number): void {
    if (this.#candidates.every((id) => this.#damaged.has(id))) this.#excusedMs = nowMs
  }
}

/**
 * Calls `verify()` on each broker component. Internal invariants reveal a bug long before a client can notice it. A
 * call checks the component's whole in-memory state, so a partition is verified only periodically while it changes, and
 * once at the end.
 */
class Invariants {
  readonly #anomalies: string[]
  readonly #verifiedMs = new Map<number | Partition, number>()
  readonly #reported = new Set<string>()

  constructor(anomalies: string[]) {
    this.#anomalies = anomalies
  }

  /** Handles a partition state change. */
  changed(partition: Partition, brokerId: number, nowMs: number): void {
    if (this.#isDue(partition, nowMs)) this.partition(partition, brokerId)
  }

  partition(partition: Partition, brokerId: number): void {
    this.#check(`${partition.topicName}-${partition.index} on broker ${brokerId}`, () => partition.verify())
  }

  /** Verifies a broker. The `verify` callback checks its components other than the partitions. */
  broker(id: number, nowMs: number, verify: () => void): void {
    if (this.#isDue(id, nowMs)) this.#check(`broker ${id}`, verify)
  }

  /** Verifies the documents in the metadata store and their transitions. */
  image(before: MetadataImage, image: MetadataImage): void {
    this.#check('metadata', () => verifyImage(image))
    this.#check('metadata', () => verifySuccession(before, image))
  }

  #isDue(what: number | Partition, nowMs: number): boolean {
    if (nowMs - (this.#verifiedMs.get(what) ?? Number.NEGATIVE_INFINITY) < VERIFY_PAUSE_MS) return false
    this.#verifiedMs.set(what, nowMs)
    return true
  }

  /** Runs an invariant check, and reports at most one anomaly per invariant. */
  #check(name: string, verify: () => void): void {
    try {
      verify()
    } catch (error) {
      const { message } = error as Error
      if (this.#reported.has(message)) return
      this.#reported.add(message)
      this.#anomalies.push(`invariant: ${name}: ${message}`)
    }
  }
}
