/**
 * Removes expired offsets, groups that have neither members nor offsets, and the offsets of deleted topics. The work is
 * done in slices, so that neither an event loop turn nor a batch grows with the number of groups. This file also tracks
 * what remains to be checked.
 */

import { type AgeEvidence, DAY_MS, type DeletionTime, deletionMsOf } from '@ottla/base/time'
import type { ImageChange, MetadataImage } from '@ottla/metadata'
import type { CoordinatorEvent, EventPartition } from '../runtime/events.ts'
import { type CoordinatorRecord, type Step, step, type TimerStart, together } from '../runtime/state-machine.ts'
import { STEP_BYTES_MAX, STEP_RECORDS_MAX } from '../runtime/step-records.ts'
import { type BytesByDay, bytesOfOffset, dayOf } from './dormant-offsets.ts'
import type { AnyGroup } from './groups-by-id.ts'
import type { CommittedOffset } from './offset-table.ts'
import type { GroupOffsets } from './offsets-of-groups.ts'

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
    const { offsets, retentionMs, evidence } = this.#options
    return offsets.isDormant(group, { nowMs, evidence: evidence?.(), retentionMs: retentionMs(group.groupId) })
  }

  /**
   * Must be called once, when the state machine is loaded. Resumes the removal of deleted topics' offsets, and
   * schedules the first pass.
   */
  loaded(image: MetadataImage): Step {
    return together([this.nextPass(), this.#options.offsets.loaded(image) ? this.#beginTopicsPass(0) : step()])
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
    return gone.length === 0 ? step() : this.#beginTopicsPass(0)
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
      const isBare = this.#expire(group, tombstones, time)
      // The group's remaining offsets are handled in the next slice.
      if (tombstones.isFull) this.#unseen.push(group.groupId)
      // An empty share group is not removed: its progress is not stored as committed offsets, and must outlive its
      // members.
      else if (isBare && group.isEmpty() && group.kind !== 'share') {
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

  /** Adds tombstones for the group's expired offsets. Returns whether the group has no offsets left afterwards. */
  #expire(group: AnyGroup, tombstones: TombstoneBatch, time: DeletionTime): boolean {
    const { offsets, retentionMs, dormancy } = this.#options
    const { groupId } = group
    const { firstKeptDay, bytes } = this.#pass
    const owner = { id: groupId, offsets: offsets.countOf(groupId) }
    const kept: [day: number, bytes: number][] = []
    let isEvicted = false
    const keeps = ({ metadata }: CommittedOffset, sinceMs: number): boolean => {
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
    // With a full batch, the group is visited again.
    if (tombstones.isFull) return false
    for (const [day, more] of kept) bytes.set(day, (bytes.get(day) ?? 0) + more)
    if (isEvicted) dormancy!.evicted(groupId)
    return count === owner.offsets && !offsets.hasOpenTransaction(groupId)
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

  /** Starts a pass over all groups that have offsets. It replaces any pass in progress. */
  #beginTopicsPass(afterMs: number): Step {
    return this.#topicsTimer(afterMs, () => this.#removeDeletedTopics(this.#options.offsets.groupIds().reverse()))
  }

  #removeDeletedTopics(unseen: string[]): Step {
    const { offsets } = this.#options
    const tombstones = new TombstoneBatch()
    for (let seen = 0; seen < GROUPS_PER_SLICE && unseen.length > 0 && !tombstones.isFull; seen++) {
      tombstones.take(offsets.tombstonesOfTopics(unseen.at(-1)!))
      if (!tombstones.isFull) unseen.pop()
    }
    const { records } = tombstones
    // The pass ends only when its last tombstones have been applied.
    if (records.length === 0 && unseen.length === 0) {
      offsets.forgetDeletedTopics()
      return step()
    }
    const next = this.#topicsTimer(0, () => this.#removeDeletedTopics(unseen))
    return { ...next, records, rejected: () => this.#beginTopicsPass(RETRY_MS) }
  }

  #topicsTimer(afterMs: number, fire: () => Step): Step {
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
