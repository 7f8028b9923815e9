/**
 * Deletes shared objects that no log references any more.
 *
 * Each sweep round first determines its candidate objects. It then queries the highest log end offset among the
 * electable replicas of each diskless partition, and waits until the leader's log start offset reaches that offset: by
 * then the records are in tiered storage, or have expired. A round requires a live broker session, which the metadata
 * store confirms before the first query and again before any deletion.
 *
 * This proves that an object is unreferenced only if this process wrote it, because this process then appended all
 * references to it. Any other writer with this broker's id may be an earlier process, or a later process that is
 * unknown to a restored backup. Its objects are deleted only once the newest is three days old, and count as
 * quarantined until then. The controller does the same for brokers that were removed from the cluster. After a metadata
 * reload, this process also treats its own earlier objects this way (shared-objects.ts).
 *
 * An overdue round ends without the partitions that it is still waiting for. It deletes only this process's objects,
 * and retains those from such a partition's first unmerged batch to its last. The next round continues the wait for
 * these partitions.
 *
 * A follower may still have references to deleted objects. It then reads the merged segments (diskless-log.ts).
 */

import { assert } from '@ottla/base'
import { type Logger, taskFields } from '@ottla/base/logging'
import { hasFailed } from '@ottla/base/objects'
import type { WithProbes } from '@ottla/base/probes'
import { type Clock, deletionMsOf, deletionTime } from '@ottla/base/time'
import { isDiskless } from '@ottla/config'
import type { MetadataImage, Uuid } from '@ottla/metadata'
import { writerPrefix } from '@ottla/storage'
import {
  type DeletedObjects,
  type FoundWriter,
  ObjectListing,
  type ObjectNumbers,
  type ObjectWriter,
} from '@ottla/storage/diskless'
import type { TimedStore } from '@ottla/storage/remote'

export const QUARANTINE_MS = 3 * 24 * 3_600_000
/** The maximum number of partitions in one log line. */
const NAMED_PARTITIONS_MAX = 10

export interface TopicIdPartition {
  readonly topicId: Uuid
  readonly index: number
}

/**
 * Queries the leader's local start offset, or the highest log end offset among the replicas that can win a clean
 * election. An entry is null if one of these replicas is unavailable.
 */
export type QueryLeaders = (
  topicPartitions: readonly TopicIdPartition[],
  which: 'log end' | 'local start',
) => Promise<(topicPartition: TopicIdPartition) => number | null>

export interface SweepSession {
  /** Whether the session is live according to the local clock. */
  readonly isLive: () => boolean
  /**
   * Whether this process is still the registered broker in the metadata store. If so, the image has all changes from
   * before the call.
   */
  readonly confirm: () => Promise<boolean>
}

export interface ObjectSweepOptions extends WithProbes {
  readonly store: Pick<TimedStore, 'list' | 'delete'>
  readonly deleted: Pick<DeletedObjects, 'add'>
  readonly clock: Clock
  readonly logger: Logger
  readonly brokerId: number
  /** This process's object writer; null if it has written nothing yet. */
  readonly writer: () => Pick<ObjectWriter, 'id' | 'completedNumber' | 'stillReferenced'> | null
  readonly image: () => MetadataImage
  readonly isController: () => boolean
  readonly session: SweepSession
  readonly queryLeaders: QueryLeaders
  /** The duration after which a round is overdue. */
  readonly roundMsMax: () => number
}

export interface SweepStats {
  /** The number of quarantined objects as of the last round. */
  readonly quarantinedObjects: number
  readonly quarantinedBytes: number
  /** The number of partitions that an overdue round has left behind, and that are still not merged. */
  readonly blockingPartitions: number
}

/** The objects of a writer with a number below `belowNumber`. */
type Below = Pick<FoundWriter, 'id' | 'belowNumber'>

/** The deletion candidates of a sweep round that were written under one broker id. */
interface Candidates {
  readonly brokerId: number
  /** The objects of this process. */
  readonly own: Below | null
  readonly others: readonly FoundWriter[]
}

/**
 * A diskless partition. Once its log starts at `endOffset`, it references none of this process's objects below
 * `belowNumber`.
 */
interface Awaited extends TopicIdPartition {
  readonly belowNumber: number
  endOffset: number | null
}

interface Round {
  readonly candidates: readonly Candidates[]
  /** The partitions whose logs may still reference a candidate. */
  readonly waiting: Map<string, Awaited>
  readonly beganMs: number
  /**
   * The first failed deletion. It is reported at the end of the round, so that it does not block the deletion of other
   * objects.
   */
  failure?: unknown
}

export class ObjectSweep {
  readonly #options: ObjectSweepOptions
  readonly #listing: ObjectListing
  #round: Round | null = null
  /** The partitions that the previous round was still waiting for when it ended. */
  #overdue: ReadonlyMap<string, Awaited> = new Map()
  #quarantined: readonly FoundWriter[] = []
  /** The objects that were deleted from a full store, and that the ledger may not list yet. */
  #unrecorded: Below | null = null

  constructor(options: ObjectSweepOptions) {
    this.#options = options
    this.#listing = new ObjectListing({ store: options.store, clusterId: () => options.image().clusterId })
  }

  get stats(): SweepStats {
    return {
      quarantinedObjects: this.#quarantined.reduce((sum, { objects }) => sum + objects, 0),
      quarantinedBytes: this.#quarantined.reduce((sum, { bytes }) => sum + bytes, 0),
      blockingPartitions: [...this.#overdue.keys()].filter((key) => this.#round?.waiting.has(key) ?? true).length,
    }
  }

  /**
   * Continues the round, and deletes its objects at the end. Resolves to whether the round is complete. Rejects with
   * ObjectStoreError.
   */
  async run(): Promise<boolean> {
    const { session, probes } = this.#options
    if (!session.isLive()) return this.#abandon()
    if (this.#unrecorded !== null) await this.#record(this.#unrecorded)
    if (this.#round === null) {
      const candidates = await this.#findCandidates()
      // The image must contain every topic that was created before these objects were written.
      if (candidates.length > 0 && !(await session.confirm())) return false
      this.#round = this.#roundFor(candidates)
    }
    const round = this.#round
    const { waiting, candidates } = round
    await this.#learnEnds(waiting)
    await this.#dropDone(waiting)
    if (waiting.size > 0 && !this.#reportIfOverdue(round)) return false
    if (candidates.length > 0 && !(await session.confirm())) return this.#abandon()
    // The writer id changes when the metadata is reloaded.
    if (candidates.some(({ own }) => own !== null && own.id !== this.#options.writer()!.id)) return this.#abandon()
    probes?.reach('diskless.sweep-begun')
    await this.#sweepAll(round)
    this.#overdue = waiting
    this.#round = null
    if (round.failure !== undefined) throw round.failure
    return true
  }

  /**
   * Abandons the round, because without a session this broker may have reported offsets for partitions that it no
   * longer leads.
   */
  #abandon(): false {
    this.#overdue = new Map()
    this.#round = null
    return false
  }

  async #findCandidates(): Promise<Candidates[]> {
    const { brokerId: ownId, writer, isController, image } = this.#options
    const removed = isController() ? (await this.#listing.brokerIds()).filter((id) => !image().brokers.has(id)) : []
    const candidates: Candidates[] = []
    for (const brokerId of new Set([ownId, ...removed])) {
      // This process may write its first object during the listing.
      const isOwn = (id: Uuid): boolean => id === writer()?.id
      const { others, hasOwn } = await this.#listing.writersOf(brokerId, { isOwn })
      // Read `completedNumber` before querying any leader: batches whose upload completes later may not be in the logs
      // yet.
      const own = hasOwn ? { id: writer()!.id, belowNumber: writer()!.completedNumber } : null
      if (own !== null || others.length > 0) candidates.push({ brokerId, own, others })
    }
    return candidates
  }

  #roundFor(candidates: readonly Candidates[]): Round {
    const { image, clock } = this.#options
    const waiting: Round['waiting'] = new Map()
    // This broker's candidates come first.
    const belowNumber = candidates[0]?.own?.belowNumber ?? 0
    for (const { id: topicId, partitions, configs } of candidates.length > 0 ? image().topicsById.values() : []) {
      if (!isDiskless(configs)) continue
      for (const { index } of partitions) {
        const key = `${topicId} ${index}`
        waiting.set(key, this.#overdue.get(key) ?? { topicId, index, belowNumber, endOffset: null })
      }
    }
    return { candidates, waiting, beganMs: clock.monotonicMs() }
  }

  async #learnEnds(waiting: Round['waiting']): Promise<void> {
    const unknown = [...waiting.values()].filter(({ endOffset }) => endOffset === null)
    if (unknown.length === 0) return
    const endOf = await this.#options.queryLeaders(unknown, 'log end')
    for (const one of unknown) one.endOffset = endOf(one)
  }

  async #dropDone(waiting: Round['waiting']): Promise<void> {
    const { image, queryLeaders } = this.#options
    const { topicsById } = image()
    for (const [key, { topicId, index }] of waiting) {
      if (topicsById.get(topicId)?.partitions[index] === undefined) waiting.delete(key)
    }
    const known = [...waiting].filter(([, { endOffset }]) => endOffset !== null)
    if (known.length === 0) return
    const topicPartitions = known.map(([, topicPartition]) => topicPartition)
    // After a truncation the logs may end earlier than at the beginning of the round.
    const endOf = await queryLeaders(topicPartitions, 'log end')
    const startOf = await queryLeaders(topicPartitions, 'local start')
    for (const [key, topicPartition] of known) {
      const endOffset = Math.min(topicPartition.endOffset!, endOf(topicPartition) ?? Number.POSITIVE_INFINITY)
      if ((startOf(topicPartition) ?? -1) >= endOffset && !this.#isOutOfSync(topicPartition)) waiting.delete(key)
    }
  }

  /**
   * Whether this broker has a replica outside the ISR. Its log may reference acknowledged records that the leader
   * lacks. The replica saves them from their objects before it truncates its log (storage/truncated-records.ts).
   */
  #isOutOfSync({ topicId, index }: TopicIdPartition): boolean {
    const { image, brokerId } = this.#options
    const partition = image().topicsById.get(topicId)?.partitions[index]
    return partition?.replicas.includes(brokerId) === true && !partition.isr.includes(brokerId)
  }

  #reportIfOverdue({ waiting, beganMs }: Round): boolean {
    const { clock, logger, image, roundMsMax } = this.#options
    const nowMs = clock.monotonicMs()
    if (nowMs - beganMs < roundMsMax()) return false
    const { topicsById } = image()
    const partitions = [...waiting.values()]
      .slice(0, NAMED_PARTITIONS_MAX)
      .map(({ topicId, index }) => `${topicsById.get(topicId)?.name ?? topicId}-${index}`)
    logger.warn(
      'Cannot delete the shared objects that these diskless partitions may reference until they are merged. Check that they have a leader, no open transaction and no copy errors, and that their replicas are in sync (ottla topic describe). If merges are falling behind, raise diskless.cache.bytes',
      {
        event: 'diskless.sweep-blocked',
        ...taskFields('object-deletion'),
        partitions: partitions.join(', '),
        count: waiting.size,
        waitedMs: Math.round(nowMs - beganMs),
      },
    )
    return true
  }

  async #sweepAll(round: Round): Promise<void> {
    const { candidates, waiting } = round
    // Which objects of other writers a partition references is unknown, so all partitions must have been merged since
    // their listing.
    const isWhole = waiting.size === 0 && this.#overdue.size === 0
    const quarantined: FoundWriter[] = []
    for (const one of candidates) {
      if (isWhole) quarantined.push(...(await this.#sweep(one, round)))
      else if (one.own !== null) await this.#sweep({ ...one, others: [] }, round)
    }
    if (isWhole) this.#quarantined = quarantined
  }

  /** Resolves to the quarantined writers. */
  async #sweep({ brokerId, own, others }: Candidates, round: Round): Promise<readonly FoundWriter[]> {
    const { deleted, image, probes, clock, writer } = this.#options
    assert(others.length === 0 || round.waiting.size === 0, 'An overdue round must delete only its own objects')
    // A removed broker may have registered again.
    if (brokerId !== this.#options.brokerId && image().brokers.has(brokerId)) return []
    const mergedBelow = (key: string): number =>
      round.waiting.has(key) ? 0 : (this.#overdue.get(key) ?? own!).belowNumber
    const retained = own === null ? [] : writer()!.stillReferenced(mergedBelow)
    const quarantineMs = probes?.knob('diskless.quarantine-ms') ?? QUARANTINE_MS
    const time = deletionTime(clock)
    const aged = others.filter(({ modifiedMs }) => deletionMsOf(modifiedMs, time) - modifiedMs >= quarantineMs)
    const gone = own === null ? aged : [allDeleted(own, retained), ...aged]
    const keysBelow = ({ id, belowNumber: number }: Below) =>
      this.#listing.keysBelow({ brokerId, writer: id, number }, id === own?.id ? retained : [])
    const update = () => deleted.add(brokerId, new Map(gone.map(({ id, belowNumber }) => [id, belowNumber])))
    const ledger = await update().catch(async (error: unknown) => {
      if (!hasFailed(error, 'full')) throw error
      // This round's objects may not free enough space, so the next attempt must include newer objects.
      this.#round = null
      if (own === null) throw error
      this.#unrecorded = allDeleted(own, retained)
      await this.#freeSpace(keysBelow(own), round)
      return await update().catch((full: unknown) => Promise.reject(round.failure ?? full))
    })
    // The ledger also lists the objects that an interrupted deletion or a delayed upload has left behind.
    const expired = others.map(({ id, belowNumber }) => ({
      id,
      belowNumber: Math.min(belowNumber, ledger.get(id) ?? 0),
    }))
    for (const one of own === null ? expired : [own, ...expired]) {
      for await (const keys of keysBelow(one)) {
        probes?.reach('diskless.sweep-listed')
        await this.#delete(keys, round)
      }
    }
    const kept = others.filter(({ id, belowNumber }) => belowNumber > (ledger.get(id) ?? 0))
    for (const one of kept) if (!this.#quarantined.some(({ id }) => id === one.id)) this.#logQuarantine(brokerId, one)
    return kept
  }

  /**
   * Deletes this process's unreferenced objects before the ledger lists them, because a full store has no space for the
   * ledger. The last object is retained, so that a later round or process still finds the writer, and records the
   * deletion.
   */
  async #freeSpace(pages: AsyncIterable<readonly string[]>, round: Round): Promise<void> {
    let retained: string[] = []
    for await (const page of pages) {
      const keys = [...retained, ...page]
      retained = keys.splice(-1)
      if (keys.length > 0) await this.#delete(keys, round)
    }
  }

  async #delete(keys: readonly string[], round: Round): Promise<void> {
    await this.#options.store.delete(keys).catch((error: unknown) => {
      round.failure ??= error
    })
  }

  /**
   * Does not wait for the next round, which a leader that references the deleted objects would block until the ledger
   * lists them.
   */
  async #record({ id, belowNumber }: Below): Promise<void> {
    const { deleted, brokerId } = this.#options
    try {
      await deleted.add(brokerId, new Map([[id, belowNumber]]))
      this.#unrecorded = null
    } catch (error) {
      if (!hasFailed(error, 'full')) throw error
    }
  }

  #logQuarantine(brokerId: number, { id, objects, bytes }: FoundWriter): void {
    const { logger, image, probes } = this.#options
    probes?.reach('diskless.objects-quarantined')
    const prefix = writerPrefix(image().clusterId, { brokerId, writer: id })
    logger.info(
      'Another broker process has left unreferenced diskless objects, which will be deleted when they are three days old. If the cluster was restored from a backup, they may contain newer records',
      { event: 'diskless.objects-quarantined', prefix, objects, bytes },
    )
  }
}

/**
 * The objects that the ledger may list. A reference to one of them counts as lost, so they end before the first
 * retained object.
 */
function allDeleted({ id, belowNumber }: Below, retained: readonly ObjectNumbers[]): Below {
  return { id, belowNumber: retained.reduce((lowest, { from }) => Math.min(lowest, from), belowNumber) }
}
