/**
 * Removes expired offsets, groups that have no members and no offsets, and the offsets of deleted topics. It works in
 * slices, so that neither a turn of the event loop nor a batch grows with the number of groups. Owns the list of what
 * is left to check.
 */
import type { ImageChange } from '@ottla/metadata'
import { type CoordinatorRecord, type Step, step, type TimerStart, together } from '../runtime/state-machine.ts'
import type { AnyGroup } from './groups-by-id.ts'
import type { GroupOffsets } from './offsets-of-groups.ts'

/** Groups to check in one turn. With few offsets each, that takes about a millisecond. */
const GROUPS_PER_SLICE = 500
/** The pause before records are offered again that the log refused. */
const RETRY_MS = 1000

/** The tombstones of one step: a quarter of the default of `message.max.bytes`. */
const STEP_BYTES_MAX = 262_144
/** The approximate size of a record without its key. */
const OVERHEAD_BYTES = 16

const EXPIRY_KEY = 'offsets/expiry'
const TOPICS_KEY = 'offsets/deleted-topics'

export interface CleanupOptions {
  readonly groups: ReadonlyMap<string, AnyGroup>
  readonly offsets: GroupOffsets
  readonly retentionMs: (groupId: string) => number
  readonly checkIntervalMs: () => number
  /** The records that remove an empty group, and the end of its timers. */
  readonly removal: (group: AnyGroup) => Step
}

export class Cleanup {
  readonly #options: CleanupOptions
  /** Groups that the present pass has not checked yet. */
  #unseen: string[] = []
  /**
   * Names of deleted topics whose offsets are still to be removed. The value is a sequence number: offsets from that
   * number on belong to a newer topic of the same name, and stay.
   */
  readonly #deletedTopics = new Map<string, number>()

  constructor(options: CleanupOptions) {
    this.#options = options
  }

  /** Must be called once, when the machine is loaded. Each pass starts the timer of the next one. */
  nextPass(): Step {
    return step({ timers: [this.#expiryTimer(this.#options.checkIntervalMs(), (nowMs) => this.#beginPass(nowMs))] })
  }

  /** A topic that was deleted and created again under its name is a new topic. */
  imageChanged({ topics }: ImageChange): Step {
    for (const { name, before, after } of topics) {
      const isGone = before !== undefined && after?.id !== before.id
      const { offsets } = this.#options
      if (isGone && offsets.hasTopic(name)) this.#deletedTopics.set(name, offsets.nextSequence)
    }
    return this.#deletedTopics.size === 0 ? step() : this.#removeDeletedTopics()
  }

  #beginPass(nowMs: number): Step {
    this.#unseen = [...this.#options.groups.keys()]
    return this.#continuePass(nowMs)
  }

  #continuePass(nowMs: number): Step {
    const tombstones = new TombstoneBatch()
    const ends: Step[] = []
    for (let seen = 0; seen < GROUPS_PER_SLICE && this.#unseen.length > 0 && !tombstones.isFull; seen++) {
      const group = this.#options.groups.get(this.#unseen.pop()!)
      if (group === undefined) continue
      const isBare = this.#expire(group, tombstones, nowMs)
      // The rest of this group's offsets follows in the next slice.
      if (tombstones.isFull) this.#unseen.push(group.groupId)
      // What a share group has read is not among the offsets, and must outlive its members.
      else if (isBare && group.isEmpty() && group.kind !== 'share') {
        const { records, ...end } = this.#options.removal(group)
        tombstones.takeAll(records)
        ends.push(step(end))
      }
    }
    const passed = step({ records: tombstones.records, refused: () => this.nextPass() })
    return together([passed, ...ends, this.#unseen.length === 0 ? this.nextPass() : this.#nextSlice()])
  }

  #nextSlice(): Step {
    return step({ timers: [this.#expiryTimer(0, (nowMs) => this.#continuePass(nowMs))] })
  }

  /** Returns whether the group has no offsets left afterwards. */
  #expire(group: AnyGroup, tombstones: TombstoneBatch, nowMs: number): boolean {
    const { offsets, retentionMs } = this.#options
    const expired = offsets.expired(group, { nowMs, retentionMs: retentionMs(group.groupId) })
    const count = tombstones.take(expired)
    return count === offsets.countOf(group.groupId) && !offsets.hasOpenTransaction(group.groupId)
  }

  #removeDeletedTopics(): Step {
    const tombstones = new TombstoneBatch()
    tombstones.take(this.#options.offsets.tombstonesOfTopics(this.#deletedTopics))
    if (tombstones.isFull) {
      return step({ records: tombstones.records, timers: [this.#topicsTimer(0)], refused: () => this.#retryTopics() })
    }
    const offered = [...this.#deletedTopics]
    this.#deletedTopics.clear()
    const refused = () => {
      for (const [name, sequence] of offered) this.#deletedTopics.set(name, sequence)
      return this.#retryTopics()
    }
    return step({ records: tombstones.records, refused })
  }

  #retryTopics(): Step {
    return step({ timers: [this.#topicsTimer(RETRY_MS)] })
  }

  #topicsTimer(afterMs: number): TimerStart {
    return { key: TOPICS_KEY, afterMs, fire: () => this.#removeDeletedTopics() }
  }

  #expiryTimer(afterMs: number, fire: (nowMs: number) => Step): TimerStart {
    return { key: EXPIRY_KEY, afterMs, fire }
  }
}

/** Gathers the tombstones of one step, up to a size that fits well into one batch. The rest follows when these are applied. */
class TombstoneBatch {
  readonly records: CoordinatorRecord[] = []
  #bytes = 0

  get isFull(): boolean {
    return this.#bytes >= STEP_BYTES_MAX
  }

  /** Stops when the limit is reached. Returns how many records were taken. */
  take(records: Iterable<CoordinatorRecord>): number {
    const before = this.records.length
    for (const record of records) {
      this.#add(record)
      if (this.isFull) break
    }
    return this.records.length - before
  }

  /** Takes all records, even above the limit. The tombstones of one group must be in one batch. */
  takeAll(records: Iterable<CoordinatorRecord>): void {
    for (const record of records) this.#add(record)
  }

  #add(record: CoordinatorRecord): void {
    this.records.push(record)
    this.#bytes += record.key.length + OVERHEAD_BYTES
  }
}
