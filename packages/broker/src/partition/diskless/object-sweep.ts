/**
 * Deletes shared objects that no log references any more.
 *
 * Each sweep round first determines its candidate objects. It then queries the log end offset of each diskless partition from its leader,
 * and waits until the log start offset reaches that offset: by then the records are in tiered storage, or have expired. A round requires a
 * live broker session, which the metadata store confirms before the first query and again before any deletion.
 *
 * This proves that an object is unreferenced only if this process wrote it, because this process then appended all references to it. Any
 * other writer with this broker's id may be an earlier process, a later process that is unknown to a restored backup, or a process in a
 * clone of the cluster. The objects of such a writer are quarantined, and are deleted only after the writer has written nothing for days.
 * The controller does the same for brokers that were removed from the cluster. After a metadata reload, this process also treats its own
 * earlier objects this way (shared-objects.ts).
 *
 * A follower may still have references to deleted objects. It then reads the merged segments (diskless-log.ts).
 */

import { type Logger, taskFields } from '@ottla/base/logging'
import { hasFailed } from '@ottla/base/objects'
import type { WithProbes } from '@ottla/base/probes'
import type { Clock } from '@ottla/base/time'
import { isDiskless } from '@ottla/config'
import type { MetadataImage, Uuid } from '@ottla/metadata'
import { writerPrefix } from '@ottla/storage'
import {
  type DeletedObjects,
  type FoundWriter,
  type Ledger,
  ObjectListing,
  QUARANTINED_MAX,
  type Quarantine,
} from '@ottla/storage/diskless'
import type { TimedStore } from '@ottla/storage/remote'

export const QUARANTINE_MS = 3 * 24 * 3_600_000
/** The maximum number of partitions in one log line. */
const NAMED_PARTITIONS_MAX = 10

const LEFT_BY_RESTART =
  'Quarantined diskless objects that the previous broker process left unreferenced; they will be deleted in three days'
const UNKNOWN_WRITER =
  'Quarantined unreferenced diskless objects written by an unknown broker process; they will be deleted in three days. This is expected after several restarts, a metadata reload or the removal of a broker. If the cluster was restored from a backup, the objects may contain newer records: restore a newer backup, or copy the objects'

export interface Place {
  readonly topicId: Uuid
  readonly index: number
}

/** Queries the leaders for offsets of their logs. An entry is null if the leader is unavailable. */
export type QueryLeaders = (
  places: readonly Place[],
  which: 'log end' | 'local start',
) => Promise<(place: Place) => number | null>

export interface SweepSession {
  /** Whether the session is live according to the local clock. */
  readonly isLive: () => boolean
  /** Whether this process is still the registered broker in the metadata store. If so, the image has all changes from before the call. */
  readonly confirm: () => Promise<boolean>
}

export interface ObjectSweepOptions extends WithProbes {
  readonly store: Pick<TimedStore, 'list' | 'delete'>
  readonly deleted: Pick<DeletedObjects, 'update'>
  readonly clock: Clock
  readonly logger: Logger
  readonly brokerId: number
  /** This process's object writer; null if it has written nothing yet. */
  readonly writer: () => { readonly id: Uuid; readonly completedNumber: number } | null
  /** The writer id of this broker's previous incarnation, which may have left objects behind at the restart. */
  readonly previousWriter: () => Uuid | null
  readonly image: () => MetadataImage
  readonly isController: () => boolean
  readonly session: SweepSession
  readonly queryLeaders: QueryLeaders
  /** The duration after which a round is reported as blocked. */
  readonly roundMsMax: () => number
}

export interface SweepStats {
  /** The number of quarantined objects as of the last round. */
  readonly quarantinedObjects: number
  readonly quarantinedBytes: number
  /** The number of partitions that block an overdue round. */
  readonly blockingPartitions: number
}

/** The deletion candidates of a sweep round that were written under one broker id. */
interface Candidates {
  readonly brokerId: number
  /** This process's object writer. Its objects with a number below `belowNumber` are candidates for deletion. */
  readonly own: Pick<FoundWriter, 'id' | 'belowNumber'> | null
  readonly others: readonly FoundWriter[]
}

interface Round {
  readonly candidates: readonly Candidates[]
  /** Diskless partitions whose logs may still reference a candidate. */
  readonly waiting: Map<string, Place & { endOffset: number | null }>
  readonly beganMs: number
  /** When the round was last reported as blocked. */
  reportedMs: number | null
  /** The first failed deletion. It is reported at the end of the round, so that it does not block the deletion of other objects. */
  failure?: unknown
}

export class ObjectSweep {
  readonly #options: ObjectSweepOptions
  readonly #listing: ObjectListing
  #round: Round | null = null
  #quarantined: readonly FoundWriter[] = []
  /** The objects that were deleted from a full store, and that the ledger may not list yet. */
  #unrecorded: Candidates['own'] = null

  constructor(options: ObjectSweepOptions) {
    this.#options = options
    this.#listing = new ObjectListing({ store: options.store, clusterId: () => options.image().clusterId })
  }

  get stats(): SweepStats {
    return {
      quarantinedObjects: this.#quarantined.reduce((sum, { objects }) => sum + objects, 0),
      quarantinedBytes: this.#quarantined.reduce((sum, { bytes }) => sum + bytes, 0),
      blockingPartitions: this.#round?.reportedMs == null ? 0 : this.#round.waiting.size,
    }
  }

  /** Continues the round, and deletes its objects at the end. Resolves to whether the round is complete. Rejects with ObjectStoreError. */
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
    this.#reportIfBlocked(round)
    if (waiting.size > 0) return false
    if (candidates.length > 0 && !(await session.confirm())) return this.#abandon()
    // The writer id changes when the metadata is reloaded.
    if (candidates.some(({ own }) => own !== null && own.id !== this.#options.writer()?.id)) return this.#abandon()
    probes?.reach('diskless.sweep-begun')
    const quarantined: FoundWriter[] = []
    for (const one of candidates) quarantined.push(...(await this.#sweep(one, round)))
    this.#quarantined = quarantined
    this.#round = null
    if (round.failure !== undefined) throw round.failure
    return true
  }

  /** Abandons the round, because without a session this broker may have reported offsets for partitions that it no longer leads. */
  #abandon(): false {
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
      // Read `completedNumber` before querying any leader: batches whose upload completes later may not be in the logs yet.
      const own = hasOwn ? { id: writer()!.id, belowNumber: writer()!.completedNumber } : null
      if (own !== null || others.length > 0) candidates.push({ brokerId, own, others })
    }
    return candidates
  }

  #roundFor(candidates: readonly Candidates[]): Round {
    const { image, clock } = this.#options
    const waiting: Round['waiting'] = new Map()
    for (const { id: topicId, partitions, configs } of candidates.length > 0 ? image().topicsById.values() : []) {
      if (!isDiskless(configs)) continue
      for (const { index } of partitions) waiting.set(`${topicId} ${index}`, { topicId, index, endOffset: null })
    }
    return { candidates, waiting, beganMs: clock.monotonicMs(), reportedMs: null }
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
    const places = known.map(([, place]) => place)
    // After an unclean election the log may end earlier than at the beginning of the round.
    const endOf = await queryLeaders(places, 'log end')
    const startOf = await queryLeaders(places, 'local start')
    for (const [key, place] of known) {
      const endOffset = Math.min(place.endOffset!, endOf(place) ?? Number.POSITIVE_INFINITY)
      if ((startOf(place) ?? -1) >= endOffset && !this.#isOutOfSync(place)) waiting.delete(key)
    }
  }

  /**
   * Whether this broker has a replica outside the ISR. Its log may reference acknowledged records that the leader lacks. The replica saves
   * them from their objects before it truncates its log (storage/truncated-records.ts).
   */
  #isOutOfSync({ topicId, index }: Place): boolean {
    const { image, brokerId } = this.#options
    const partition = image().topicsById.get(topicId)?.partitions[index]
    return partition?.replicas.includes(brokerId) === true && !partition.isr.includes(brokerId)
  }

  #reportIfBlocked(round: Round): void {
    const { clock, logger, image, roundMsMax } = this.#options
    const { waiting, beganMs, reportedMs } = round
    const nowMs = clock.monotonicMs()
    if (waiting.size === 0 || nowMs - (reportedMs ?? beganMs) < roundMsMax()) return
    round.reportedMs = nowMs
    const { topicsById } = image()
    const partitions = [...waiting.values()]
      .slice(0, NAMED_PARTITIONS_MAX)
      .map(({ topicId, index }) => `${topicsById.get(topicId)?.name ?? topicId}-${index}`)
    logger.warn(
      'Cannot delete shared objects of any diskless topic until these partitions are merged. Check that they have a leader, no open transaction and no copy errors, and that the replica on this broker is in sync (ottla topic describe). If merges are falling behind, raise diskless.cache.bytes',
      {
        event: 'diskless.sweep-blocked',
        ...taskFields('object-deletion'),
        partitions: partitions.join(', '),
        count: waiting.size,
        waitedMs: Math.round(nowMs - beganMs),
      },
    )
  }

  /** Resolves to the quarantined writers. */
  async #sweep(candidates: Candidates, round: Round): Promise<readonly FoundWriter[]> {
    const { deleted, image, probes } = this.#options
    const { brokerId, own, others } = candidates
    // A removed broker may have registered again.
    if (brokerId !== this.#options.brokerId && image().brokers.has(brokerId)) return []
    const update = () => deleted.update(brokerId, (ledger) => this.#decide(ledger, candidates))
    const { before, after } = await update().catch(async (error: unknown) => {
      if (!hasFailed(error, 'full')) throw error
      // This round's objects may not free enough space, so the next attempt must include newer objects.
      this.#round = null
      if (own === null) throw error
      this.#unrecorded = own
      await this.#freeSpace(this.#listing.keysBelow({ brokerId, writer: own.id, number: own.belowNumber }), round)
      return await update().catch((full: unknown) => Promise.reject(round.failure ?? full))
    })
    for (const writer of others) this.#logChange(writer, { brokerId, before, after })
    for (const { id, belowNumber } of own === null ? others : [own, ...others]) {
      const number = Math.min(belowNumber, after.deleted.get(id) ?? 0)
      for await (const keys of this.#listing.keysBelow({ brokerId, writer: id, number })) {
        probes?.reach('diskless.sweep-listed')
        await this.#delete(keys, round)
      }
    }
    return others.filter(({ id }) => after.quarantined.has(id))
  }

  /**
   * Deletes this process's unreferenced objects before the ledger lists them, because a full store has no space for the ledger. The last
   * object is retained, so that a later round or process still finds the writer, and records the deletion.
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

  /** Does not wait for the next round, which a leader that references the deleted objects would block until the ledger lists them. */
  async #record({ id, belowNumber }: NonNullable<Candidates['own']>): Promise<void> {
    const { deleted, brokerId } = this.#options
    try {
      await deleted.update(brokerId, ({ quarantined }) => ({ deleted: new Map([[id, belowNumber]]), quarantined }))
      this.#unrecorded = null
    } catch (error) {
      if (!hasFailed(error, 'full')) throw error
    }
  }

  #decide(ledger: Ledger, { own, others }: Candidates): Ledger {
    const nowMs = this.#options.clock.wallMs()
    const deleted = new Map(own === null ? [] : [[own.id, own.belowNumber]])
    const quarantined = new Map<Uuid, Quarantine>()
    for (const { id, belowNumber } of others) {
      // These objects were left behind by an interrupted deletion or a delayed upload.
      if (belowNumber <= (ledger.deleted.get(id) ?? 0)) continue
      const known = ledger.quarantined.get(id)
      // A writer with new objects is alive, so its quarantine restarts.
      const entry = known !== undefined && known.belowNumber >= belowNumber ? known : { belowNumber, sinceMs: nowMs }
      if (nowMs - entry.sinceMs >= this.#quarantineMs) deleted.set(id, belowNumber)
      else if (quarantined.size < QUARANTINED_MAX) quarantined.set(id, entry)
    }
    return { deleted, quarantined }
  }

  get #quarantineMs(): number {
    return this.#options.probes?.knob('diskless.quarantine-ms') ?? QUARANTINE_MS
  }

  #logChange(
    { id, objects, bytes }: FoundWriter,
    { brokerId, before, after }: { readonly brokerId: number; readonly before: Ledger; readonly after: Ledger },
  ): void {
    const { logger, image, probes, previousWriter } = this.#options
    const fields = { prefix: writerPrefix(image().clusterId, { brokerId, writer: id }), objects, bytes }
    const entry = after.quarantined.get(id)
    if (entry !== undefined && entry.sinceMs !== before.quarantined.get(id)?.sinceMs) {
      probes?.reach('diskless.objects-quarantined')
      if (id === previousWriter())
        logger.info(LEFT_BY_RESTART, { event: 'diskless.previous-objects-quarantined', ...fields })
      else logger.warn(UNKNOWN_WRITER, { event: 'diskless.unknown-objects-quarantined', ...fields })
    } else if (after.deleted.get(id) !== before.deleted.get(id)) {
      logger.info('Deleting diskless objects whose quarantine period has expired', {
        event: 'diskless.quarantine-ended',
        ...fields,
      })
    }
  }
}
