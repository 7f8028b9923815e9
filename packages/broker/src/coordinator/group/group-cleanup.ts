/**
 * Removes expired offsets and first subscriptions, groups that have nothing left, and the offsets of deleted topics. The
 * work is done in slices, so that neither an event loop turn nor a batch grows with the number of groups. This file also
 * tracks what remains to be checked.
 */

import { type AgeEvidence, DAY_MS, type DeletionTime, deletionMsOf } from '@ottla/base/time'
import type { ImageChange, MetadataImage } from '@ottla/metadata'
import type { CoordinatorEvent, EventPartition } from '../runtime/events.ts'
import { type CoordinatorRecord, type Step, step, type TimerStart, together } from '../runtime/state-machine.ts'
import { STEP_BYTES_MAX, STEP_RECORDS_MAX } from '../runtime/step-records.ts'
import { type BytesByDay, bytesOfOffset, dayOf } from './dormant-offsets.ts'
import { type FirstSubscriptions, hasSubscribed, isPattern } from './first-subscriptions.ts'
import { type AnyGroup, subscriptionOf } from './groups-by-id.ts'
import type { CommittedOffset } from './offset-table.ts'
import { type GroupOffsets, overdueSinceMs } from './offsets-of-groups.ts'

/** The number of groups to check in one event loop turn. With few offsets each, that takes about a millisecond. */
const GROUPS_PER_SLICE = 500
/** The backoff before retrying records that the log rejected. */
const RETRY_MS = 1000

/** The approximate size of a record, excluding its key. */
const OVERHEAD_BYTES = 16

const EXPIRY_KEY = 'offsets/expiry'
const TOPICS_KEY = 'offsets/deleted-topics'

export interface CleanupOptions {
  readonly groups: ReadonlyMap<string, AnyGroup>
  readonly offsets: GroupOffsets
  readonly subscriptions: FirstSubscriptions
  readonly retentionMs: (groupId: string) => number
  readonly checkIntervalMs: () => number
  /** See `DeletionTime`. */
  readonly evidence?: (() => AgeEvidence | undefined) | undefined
  /** Default: offsets expire after the retention. */
  readonly dormancy?: Dormancy | undefined
  /** Returns the step that removes an empty group and cancels its timers. */
  readonly removal: (group: AnyGroup) => Step
}

/** The broker's side of dormant-offsets.ts. */
export interface Dormancy {
  /** See `firstKeptDay`. Null if offsets expire after the retention. */
  firstKeptDay(): number | null
  /** Called for each group that loses offsets to the budget. */
  evicted(groupId: string): void
}

/** What one pass over all groups has found out about their dormant offsets. */
interface DormantPass {
  readonly firstKeptDay: number | null
  readonly bytes: Map<number, number>
  /** Since when each group with members has been seen with dormant offsets. */
  readonly runningSinceMs: Map<string, number>
}

export class Cleanup {
  readonly #options: CleanupOptions
  /** Groups that the current pass has not checked yet. */
  #unseen: string[] = []
  #pass = newPass(null)
  #lastPass = this.#pass

  constructor(options: CleanupOptions) {
    this.#options = options
  }

  /** The dormant offsets that the last complete pass has kept. */
  get dormantBytes(): BytesByDay {
    return this.#lastPass.bytes
  }

  isDormant(group: AnyGroup, nowMs: number): boolean {
    const { offsets, subscriptions, retentionMs, evidence } = this.#options
    const { groupId } = group
    const age = { nowMs, evidence: evidence?.(), retentionMs: retentionMs(groupId) }
    if (offsets.committedBy(groupId) !== undefined) return offsets.isDormant(group, age)
    const awaited = subscriptions.of(groupId)
    const isOverdue = ({ timestamp }: { timestamp: number }): boolean => overdueSinceMs(group, timestamp, age) !== null
    return group.isEmpty() && awaited.size > 0 && awaited.values().every(isOverdue)
  }

  /**
   * Must be called once, when the state machine is loaded. Schedules the first pass of each kind.
   */
  loaded(image: MetadataImage): Step {
    this.#options.offsets.loaded(image)
    return together([this.nextPass(), this.reconcile()])
  }

  /**
   * Starts a pass that removes the offsets of deleted topics, and stores the first subscriptions that a group lacks, as
   * after an upgrade. It replaces any such pass in progress.
   */
  reconcile(afterMs = 0): Step {
    const { groups, offsets, subscriptions } = this.#options
    const all = () => [...new Set([...offsets.groupIds(), ...groups.keys(), ...subscriptions.groupIds()])].reverse()
    return this.#topicsTimer(afterMs, (nowMs) => this.#reconcileSlice(all(), nowMs))
  }

  /** Schedules the next cleanup pass. Each pass schedules the next. */
  nextPass(): Step {
    return step({ timers: [this.#expiryTimer(this.#options.checkIntervalMs(), (nowMs) => this.#beginPass(nowMs))] })
  }

  /**
   * Schedules the removal of the offsets of deleted topics, including topics that were recreated under the same name.
   */
  imageChanged({ topics }: ImageChange): Step {
    const { offsets } = this.#options
    const gone = topics.filter(
      ({ name, before, after }) => before !== undefined && after?.id !== before.id && offsets.hasTopic(name),
    )
    for (const { name } of gone) offsets.topicDeleted(name)
    return gone.length === 0 ? step() : this.reconcile()
  }

  #beginPass(nowMs: number): Step {
    this.#unseen = [...this.#options.groups.keys()]
    this.#pass = newPass(this.#options.dormancy?.firstKeptDay() ?? null)
    return this.#continuePass(nowMs)
  }

  #continuePass(nowMs: number): Step {
    const tombstones = new TombstoneBatch()
    const ends: Step[] = []
    const time = { nowMs, evidence: this.#options.evidence?.() }
    for (let seen = 0; seen < GROUPS_PER_SLICE && this.#unseen.length > 0 && !tombstones.isFull; seen++) {
      const group = this.#options.groups.get(this.#unseen.pop()!)
      if (group === undefined) continue
      const isGone = this.#expire(group, tombstones, time)
      // The group's remaining offsets are handled in the next slice.
      if (tombstones.isFull) this.#unseen.push(group.groupId)
      else if (isGone) {
        const { records, ...end } = this.#options.removal(group)
        tombstones.takeAll(records)
        ends.push(step(end))
      }
    }
    if (this.#unseen.length === 0) this.#lastPass = this.#pass
    const passed = step({ records: tombstones.records, events: tombstones.events, rejected: () => this.nextPass() })
    return together([passed, ...ends, this.#unseen.length === 0 ? this.nextPass() : this.#nextSlice()])
  }

  #nextSlice(): Step {
    return step({ timers: [this.#expiryTimer(0, (nowMs) => this.#continuePass(nowMs))] })
  }

  /** Adds tombstones for what has expired of the group. Returns whether the group is to be removed. */
  #expire(group: AnyGroup, tombstones: TombstoneBatch, time: DeletionTime): boolean {
    const { offsets, subscriptions, retentionMs, dormancy } = this.#options
    const { groupId } = group
    const { firstKeptDay, bytes } = this.#pass
    const offsetCount = offsets.countOf(groupId)
    const names = [...subscriptions.of(groupId).keys()]
    const awaited = names.filter((name) =>
      isPattern(name) ? offsetCount === 0 : !offsets.committedBy(groupId)?.has(name),
    )
    const owner = { id: groupId, offsets: offsetCount + awaited.length, subscriptions: names.length }
    const kept: [day: number, bytes: number][] = []
    let isEvicted = false
    const keeps = ({ metadata }: Pick<CommittedOffset, 'metadata'>, sinceMs: number): boolean => {
      if (firstKeptDay === null || this.#hasLeftTopics(group, time)) return false
      const fits = dayOf(sinceMs) >= firstKeptDay
      if (fits) kept.push([dayOf(sinceMs), bytesOfOffset(metadata, owner)])
      else isEvicted = true
      return fits
    }
    const timeoutMs = retentionMs(groupId)
    const partitions: EventPartition[] = []
    const found = offsets.expired(group, { ...time, retentionMs: timeoutMs, keeps })
    const count = tombstones.take(
      found.map(({ expired, ...record }) => {
        partitions.push(expired)
        return record
      }),
    )
    if (count > 0) tombstones.events.push({ cause: 'offsets-expired', name: groupId, partitions, timeoutMs })
    const isBare = count === offsetCount && !offsets.hasOpenTransaction(groupId)
    const expires = (timestampMs: number): boolean => {
      const sinceMs = overdueSinceMs(group, timestampMs, { ...time, retentionMs: timeoutMs })
      return sinceMs !== null && !keeps({ metadata: '' }, sinceMs)
    }
    const expired = subscriptions.expired(group, {
      topics: new Set(partitions.map(({ topic }) => topic)),
      isBare,
      expires,
    })
    // An empty share group is not removed: its progress is not stored as committed offsets, and must outlive its members.
    const isGone = isBare && group.isEmpty() && group.kind !== 'share' && !subscriptions.awaitsTopics(groupId, expired)
    tombstones.take(isGone ? subscriptions.tombstones(groupId) : subscriptions.forget(groupId, expired))
    // With a full batch, the group is visited again.
    if (tombstones.isFull) return false
    for (const [day, more] of kept) bytes.set(day, (bytes.get(day) ?? 0) + more)
    if (isEvicted) dormancy!.evicted(groupId)
    return isGone
  }

  /**
   * Whether the group has been running for a day without the topics of its dormant offsets. The members of a group that
   * is only starting may not have subscribed to all its topics yet.
   */
  #hasLeftTopics(group: AnyGroup, time: DeletionTime): boolean {
    if (group.isEmpty()) return false
    const sinceMs = this.#lastPass.runningSinceMs.get(group.groupId) ?? time.nowMs
    this.#pass.runningSinceMs.set(group.groupId, sinceMs)
    return deletionMsOf(sinceMs, time) - sinceMs >= DAY_MS
  }

  #reconcileSlice(unseen: string[], nowMs: number): Step {
    const { offsets } = this.#options
    const tombstones = new TombstoneBatch()
    for (let seen = 0; seen < GROUPS_PER_SLICE && unseen.length > 0 && !tombstones.isFull; seen++) {
      tombstones.take(this.#reconciled(unseen.at(-1)!, nowMs))
      if (!tombstones.isFull) unseen.pop()
    }
    const { records } = tombstones
    // The pass ends only when its last tombstones have been applied.
    if (records.length === 0 && unseen.length === 0) {
      offsets.forgetDeletedTopics()
      return step()
    }
    const next = this.#topicsTimer(0, (laterMs) => this.#reconcileSlice(unseen, laterMs))
    return { ...next, records, rejected: () => this.reconcile(RETRY_MS) }
  }

  /** A later record replaces an earlier one for the same topic, so the order matters. */
  *#reconciled(groupId: string, nowMs: number): Generator<CoordinatorRecord> {
    const { groups, offsets, subscriptions } = this.#options
    const group = groups.get(groupId)
    // Before 3.0.0, a coordinator removes a group without its first subscriptions.
    if (group === undefined) yield* subscriptions.tombstones(groupId)
    else if (hasSubscribed(group)) {
      const { topics, regexes = [] } = subscriptionOf(group)
      const committed = offsets.committedBy(groupId)?.keys() ?? []
      yield* subscriptions.subscribe(groupId, { topics: [...topics, ...committed], regexes }, nowMs)
      yield* subscriptions.topicsDeleted(group)
    }
    yield* offsets.tombstonesOfTopics(groupId)
  }

  #topicsTimer(afterMs: number, fire: (nowMs: number) => Step): Step {
    return step({ timers: [{ key: TOPICS_KEY, afterMs, fire }] })
  }

  #expiryTimer(afterMs: number, fire: (nowMs: number) => Step): TimerStart {
    return { key: EXPIRY_KEY, afterMs, fire }
  }
}

function newPass(firstKeptDay: number | null): DormantPass {
  return { firstKeptDay, bytes: new Map(), runningSinceMs: new Map() }
}

/**
 * Collects the tombstones of one step, up to a size that is well below the batch size limit. The remaining tombstones
 * are written after these have been applied.
 */
class TombstoneBatch {
  readonly records: CoordinatorRecord[] = []
  readonly events: CoordinatorEvent[] = []
  #bytes = 0

  get isFull(): boolean {
    return this.#bytes >= STEP_BYTES_MAX || this.records.length >= STEP_RECORDS_MAX
  }

  /** Adds records until the limit is reached. Returns how many were added. */
  take(records: Iterable<CoordinatorRecord>): number {
    const before = this.records.length
    for (const record of records) {
      this.#add(record)
      if (this.isFull) break
    }
    return this.records.length - before
  }

  /** Adds all records, even above the limit, because the tombstones of one group must be in one batch. */
  takeAll(records: Iterable<CoordinatorRecord>): void {
    for (const record of records) this.#add(record)
  }

  #add(record: CoordinatorRecord): void {
    this.records.push(record)
    this.#bytes += record.key.length + OVERHEAD_BYTES
  }
}
