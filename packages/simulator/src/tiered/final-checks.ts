/**
 * The checks that run after the faults in a tiered trial. Clients make progress, background work finishes, each replica
 * in turn serves every acknowledged record that was not deleted, and the bucket has exactly the required objects.
 */

import type { KnobName } from '@ottla/base/probes'
import type { Partition } from '@ottla/broker/testing/internals.ts'
import { MANIFEST_NAME, segmentInName } from '@ottla/storage/remote'
import type { SimulatedCluster } from '../cluster.ts'
import type { Trial } from '../search/trial.ts'
import { Bucket } from './bucket.ts'
import type { Operator } from './operator.ts'
import { type Reading, rangesOf } from './record-history.ts'
import type { TieredPlan } from './tiered-plan.ts'
import type { TopicLoad } from './topic-load.ts'

/**
 * The timeout of each step. A request that gets no response from the store takes up to 30 s, and the operator may wait
 * for two such requests.
 */
const WAIT_MS_MAX = 100_000
const POLL_MS = 250
/** The observation period, which is longer than the interval of any periodic task. */
const GROWTH_PERIOD_MS = 6000
const GROWTH_PERIODS = 4

/** An error that ends the checks, because later checks depend on the one that failed. */
export class Anomaly extends Error {}

export interface FinalChecksOptions {
  readonly cluster: SimulatedCluster
  readonly trial: Trial
  readonly plan: TieredPlan
  readonly operator: Operator
}

export class FinalChecks {
  readonly #options: FinalChecksOptions
  readonly #bucket: Bucket
  readonly #topics: readonly TopicLoad[]

  constructor(options: FinalChecksOptions) {
    this.#options = options
    this.#bucket = new Bucket(options.cluster)
    this.#topics = options.operator.topics
  }

  /** Runs the checks, and rejects with an Anomaly if one fails. The caller advances the time. */
  async run(): Promise<void> {
    const { cluster, plan, operator, trial } = this.#options
    await this.#await(() => (operator.isBusy ? 'stuck: an admin request does not succeed' : null))
    await this.#await(() => this.#first((topic) => (topic.isProducing ? 'stuck: a send does not complete' : null)))
    if (plan.quirk !== null) await this.#checkGrowth()
    await this.#within(operator.finish(), 'stuck: the final admin requests do not succeed')
    await this.#await(() => this.#first((topic) => this.#replication(topic)))
    // After an unclean election or a restore, the log may end before the consumer's target end offset.
    if (plan.isUnclean || trial.counts.has('backup restored')) for (const topic of this.#topics) topic.abortReading()
    await this.#await(() => this.#first((topic) => (topic.isReading ? 'stuck: a consumer makes no progress' : null)))
    await Promise.all(
      this.#topics.map((topic) => this.#within(sendOne(topic), `stuck: ${topic.name} does not accept records`)),
    )
    await this.#await(() => (cluster.objects.delayedRequests > 0 ? 'stuck: requests are still in flight' : null))
    for (const topic of this.#topics) await this.#passUnlistedSegments(topic)
    await this.#awaitRest()
    const first = await Promise.all(this.#topics.map((topic) => this.#checkRecords(topic)))
    const leaders = this.#topics.map(({ state }) => state.leader)
    await this.#restart(new Set(leaders))
    await Promise.all(
      this.#topics.map((topic, at) => this.#checkFollowers(topic, { leader: leaders[at]!, reading: first[at]! })),
    )
    await this.#awaitRest()
  }

  /**
   * Makes each of the other replicas the leader in turn. Each new leader takes over the manifest, and must serve the
   * same records as the first leader.
   */
  async #checkFollowers(
    topic: TopicLoad,
    first: { readonly leader: number; readonly reading: Reading },
  ): Promise<void> {
    for (const id of topic.state.replicas.filter((one) => one !== first.leader)) {
      await this.#await(async () => {
        if (topic.state.leader !== id) await this.#options.operator.moveLeader(topic, id)
        return topic.replica(id)?.isLeader ? null : `stuck: broker ${id} does not become the leader of ${topic.name}`
      })
      await this.#await(() => this.#pendingWork(topic))
      // All leaders must serve the same records, even after unclean elections.
      const offsets = topic.history.differences(first.reading, await this.#checkRecords(topic))
      if (offsets.length > 0) throw new Anomaly(`diverged: two leaders of ${topic.name} differ at ${rangesOf(offsets)}`)
    }
  }

  /**
   * Checks that an incompatible object store does not keep growing while nothing is produced. Afterwards the operator
   * repairs the store.
   */
  async #checkGrowth(): Promise<void> {
    const { cluster, trial } = this.#options
    const counts = [(await this.#bucket.keys()).length]
    do {
      if (counts.length > GROWTH_PERIODS) throw new Anomaly(`growth: the idle bucket has ${counts.join(', ')} objects`)
      await cluster.time.sleep(GROWTH_PERIOD_MS)
      counts.push((await this.#bucket.keys()).length)
    } while (counts.at(-1)! > counts.at(-2)!)
    cluster.objects.quirk = null
    trial.log('the object store is repaired')
  }

  /**
   * A leader keeps an unlisted segment until the manifest has passed its first offset. After a restore, these offsets
   * may be in the active segment, so the object cannot be deleted before more records arrive.
   */
  async #passUnlistedSegments(topic: TopicLoad): Promise<void> {
    await this.#await(async () => {
      const anomaly = await this.#pendingWork(topic)
      const view = await this.#viewOf(topic)
      if (anomaly !== null && view !== null && awaitsRecords(view))
        await this.#within(sendOne(topic), `stuck: ${topic.name} does not accept records`)
      return anomaly
    })
  }

  async #awaitRest(): Promise<void> {
    for (const topic of this.#topics) await this.#await(() => this.#pendingWork(topic))
    await this.#await(() => this.#unneededObjects())
  }

  async #pendingWork(topic: TopicLoad): Promise<string | null> {
    const removesOrphans = this.#isShortened('remote.orphan-scan-interval-ms')
    const view = await this.#viewOf(topic)
    if (view === null) return `stuck: a replica of ${topic.name} is offline`
    const anomaly = this.#replication(topic) ?? unfinishedWork(view) ?? (removesOrphans ? orphanedObjects(view) : null)
    return anomaly === null ? null : `${anomaly} (${topic.name})`
  }

  #replication(topic: TopicLoad): string | null {
    const { cluster } = this.#options
    const down = cluster.ids.find((id) => cluster.serving(id) === null)
    if (down !== undefined) return `stuck: broker ${down} is not serving`
    const { replicas, isr, leader, removingReplicas = [] } = topic.state
    const isWhole = isr.length === replicas.length && removingReplicas.length === 0 && topic.replica(leader)?.isLeader
    return isWhole ? null : `stuck: the replicas do not recover: ${JSON.stringify(topic.state)}`
  }

  async #unneededObjects(): Promise<string | null> {
    const shared = await (this.#isShortened('diskless.quarantine-ms')
      ? this.#bucket.keys(this.#bucket.sharedPrefix)
      : this.#bucket.unquarantinedKeys())
    if (shared.length > 0)
      return `orphaned: ${shared.length} shared objects remain after the merge, such as ${shared[0]}`
    if (!this.#isShortened('remote.deleted-topic-delay-ms')) return null
    for (const { id, name } of this.#options.operator.deletedTopics) {
      const { length } = await this.#bucket.keys(this.#bucket.prefixOf(id))
      if (length > 0) return `orphaned: ${length} objects of the deleted topic ${name} remain`
    }
    return null
  }

  /** Whether this run has shortened a timer that takes hours in production, so that it fires during the run. */
  #isShortened(knob: KnobName): boolean {
    return this.#options.trial.features.has(`knob:${knob}`)
  }

  async #viewOf(topic: TopicLoad): Promise<PartitionView | null> {
    const prefix = this.#bucket.prefixOf(topic.id)
    const { segments = [], pages = [] } = (await this.#bucket.manifest(topic.id)) ?? {}
    const objects = (await this.#bucket.keys(prefix)).map((key) => key.slice(prefix.length))
    const { replicas, leader: leaderId } = topic.state
    const views = replicas.flatMap((id) => replicaView(id, topic.replica(id)))
    const leader = views.find(({ id }) => id === leaderId)
    if (leader === undefined || views.length < replicas.length) return null
    const followers = views.filter((view) => view !== leader)
    const deletableTo = this.#options.plan.isUnclean ? Number.POSITIVE_INFINITY : topic.history.deletableTo
    return { isDiskless: topic.plan.isDiskless, leader, followers, deletableTo, segments, pages, objects }
  }

  async #checkRecords(topic: TopicLoad): Promise<Reading> {
    const { plan } = this.#options
    const reading = await this.#within(readAll(topic), `stuck: a consumer of ${topic.name} does not reach the end`)
    const view = await this.#viewOf(topic)
    if (view === null) throw new Anomaly(`stuck: a replica of ${topic.name} is offline`)
    const [anomaly] = [
      ...(plan.isUnclean ? [] : topic.history.check(reading, view.leader.logStartOffset)),
      ...missingObjects(view, { allowsGaps: false }),
    ]
    if (anomaly !== undefined) throw new Anomaly(`${anomaly} (${topic.name})`)
    return reading
  }

  async #restart(ids: Iterable<number>): Promise<void> {
    const { cluster, trial } = this.#options
    for (const id of ids) {
      trial.log(`broker ${id} restarts for the final checks`)
      await this.#within(cluster.endBroker(id), `stuck: broker ${id} does not stop`)
      await this.#within(cluster.launchBroker(id), `stuck: broker ${id} does not start`)
      await this.#await(() => this.#first((topic) => this.#replication(topic)))
    }
  }

  #first(anomalyOf: (topic: TopicLoad) => string | null): string | null {
    for (const topic of this.#topics) {
      const anomaly = anomalyOf(topic)
      if (anomaly !== null) return `${anomaly} (${topic.name})`
    }
    return null
  }

  /** Waits until `pending` returns null. On timeout, its last result is reported as the anomaly. */
  async #await(pending: () => string | null | Promise<string | null>): Promise<void> {
    const { time } = this.#options.cluster
    const endMs = time.monotonicMs() + WAIT_MS_MAX
    for (let anomaly = await pending(); anomaly !== null; anomaly = await pending()) {
      if (time.monotonicMs() >= endMs) throw new Anomaly(anomaly)
      await time.sleep(POLL_MS)
    }
  }

  #within<T>(promise: Promise<T>, anomaly: string): Promise<T> {
    const timeout = this.#options.cluster.time.sleep(WAIT_MS_MAX).then(() => Promise.reject(new Anomaly(anomaly)))
    return Promise.race([promise, timeout])
  }
}

/**
 * Retries the read if retention has advanced the log start offset meanwhile, which may cause a consumer to fail with
 * OFFSET_OUT_OF_RANGE.
 */
async function readAll(topic: TopicLoad): Promise<Reading> {
  const logStartOffset = (): number | undefined => topic.replica(topic.state.leader)?.logStartOffset
  for (;;) {
    const before = logStartOffset()
    try {
      return await topic.read('beginning', { signal: new AbortController().signal })
    } catch (error) {
      if (logStartOffset() === before) throw new Anomaly(`unreadable: ${topic.name}: ${(error as Error).message}`)
    }
  }
}

async function sendOne(topic: TopicLoad): Promise<void> {
  for (let isAcknowledged = false; !isAcknowledged;) isAcknowledged = await topic.send()
}

function replicaView(id: number, partition: Partition | undefined): ReplicaView[] {
  if (partition === undefined) return []
  const { logStartOffset, logEndOffset, highWatermark, log } = partition
  const baseOffsets = log.retainedSegments.map(({ baseOffset }) => baseOffset)
  return [{ id, logStartOffset, logEndOffset, highWatermark, baseOffsets }]
}

interface ReplicaView {
  readonly id: number
  /** The partition's log start offset, according to this replica. */
  readonly logStartOffset: number
  readonly logEndOffset: number
  readonly highWatermark: number
  /** The base offsets of the local segments. The last segment is active. */
  readonly baseOffsets: readonly number[]
}

export interface PartitionView {
  readonly isDiskless: boolean
  readonly leader: ReplicaView
  readonly followers: readonly ReplicaView[]
  /**
   * The upper bound on a follower's log start offset. It may exceed the leader's log start offset, because a former
   * leader may have deleted more records.
   */
  readonly deletableTo: number
  /** The segments that the manifest lists. */
  readonly segments: readonly { readonly name: string; readonly startOffset: number; readonly endOffset: number }[]
  readonly pages: readonly { readonly name: string }[]
  /** The names of the partition's objects in the bucket. */
  readonly objects: readonly string[]
}

/**
 * Checks whether replication, uploads, merges and deletions have finished for a partition that receives no more
 * records. Returns the first unfinished task as an anomaly, or null if there is none. Assumes that
 * `local.retention.bytes` is 1. Pure.
 */
export function unfinishedWork(view: PartitionView): string | null {
  const { isDiskless, leader, followers, segments, deletableTo } = view
  const { logStartOffset, logEndOffset, highWatermark } = leader
  if (highWatermark < logEndOffset) return `stuck: the high watermark stays at ${highWatermark} of ${logEndOffset}`
  const copiedTo = Math.max(segments.at(-1)?.endOffset ?? 0, logStartOffset)
  const localStart = leader.baseOffsets[0]!
  if (copiedTo < localStart) return `lost: no tier has the offsets from ${copiedTo} to ${localStart}`
  const dueTo = isDiskless ? logEndOffset : leader.baseOffsets.at(-1)!
  if (copiedTo < dueTo) {
    return `${isDiskless ? 'not merged' : 'not uploaded'}: the bucket has the records below ${copiedTo} of ${dueTo}`
  }
  if (segments.some(({ endOffset }) => endOffset <= logStartOffset)) {
    return `not deleted: the manifest has segments below the log start offset ${logStartOffset}`
  }
  // A broker retains its last closed segment while the active segment is empty.
  const keeper = [leader, ...followers].find(({ baseOffsets }) => (baseOffsets[2] ?? Infinity) <= copiedTo)
  if (keeper !== undefined) return `not deleted: broker ${keeper.id} keeps uploaded segments at ${keeper.baseOffsets}`
  const startsElsewhere = ({ logStartOffset: own }: ReplicaView): boolean => {
    return own < logStartOffset || own > Math.max(logStartOffset, deletableTo)
  }
  const other = followers.find(startsElsewhere)
  if (other === undefined) return null
  return `diverged: the log starts at ${other.logStartOffset} on broker ${other.id}, at ${logStartOffset} on the leader`
}

/** Returns an anomaly if there are objects that the manifest does not list, or null if there are none. */
export function orphanedObjects(view: PartitionView): string | null {
  const listed = new Set([MANIFEST_NAME, ...[...view.segments, ...view.pages].map(({ name }) => name)])
  const orphans = view.objects.filter((name) => !listed.has(name))
  return orphans.length === 0 ? null : `orphaned: the manifest does not list ${orphans.join(', ')}`
}

/** Whether the partition is at rest, and has an unlisted segment of undeleted offsets that no upload has reached. */
export function awaitsRecords(view: PartitionView): boolean {
  const copiedTo = view.segments.at(-1)?.endOffset ?? 0
  const isAhead = ({ startOffset, endOffset }: { startOffset: number; endOffset: number }): boolean =>
    startOffset >= copiedTo && endOffset > view.leader.logStartOffset
  return unfinishedWork(view) === null && view.objects.flatMap((name) => segmentInName(name) ?? []).some(isAhead)
}

/** Reports listed objects that do not exist, and offsets below the leader's local log that no segment covers. */
export function missingObjects(view: PartitionView, { allowsGaps }: { readonly allowsGaps: boolean }): string[] {
  const { leader, segments, pages, objects } = view
  const absent = [...segments, ...pages].filter(({ name }) => !objects.includes(name))
  const anomalies = absent.map(({ name }) => `lost: the manifest lists ${name}, which does not exist`)
  if (allowsGaps) return anomalies
  let coveredTo = leader.logStartOffset
  for (const { startOffset, endOffset } of [...segments, { startOffset: leader.baseOffsets[0]!, endOffset: 0 }]) {
    if (startOffset > coveredTo) anomalies.push(`lost: no tier has the offsets from ${coveredTo} to ${startOffset}`)
    coveredTo = Math.max(coveredTo, endOffset)
  }
  return anomalies
}
