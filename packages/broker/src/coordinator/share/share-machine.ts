/**
 * The state machine of one `__share_group_state` partition, which stores the share-partitions that hash to it. It
 * defines the rules for reading and writing their state.
 *
 * Two epochs fence stale writers. The leader of the topic partition sends its leader epoch when it reads the state;
 * from then on, writes with a lower leader epoch are rejected. The group coordinator bumps the state epoch when it
 * reinitializes the state; the leader must then read the state again before it can write.
 *
 * The topic is not compacted. Instead, records before the oldest required snapshot are deleted. Cold snapshots are
 * rewritten, so that an idle share-partition does not prevent the deletion of other share-partitions' records.
 */
import { assert } from '@ottla/base'
import type { WithProbes } from '@ottla/base/probes'
import type { ImageChange } from '@ottla/metadata'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import {
  type CoordinatorRecord,
  type Machine,
  type RecordOrigin,
  respond,
  respondWithError,
  type Step,
  step,
  type Ticket,
  type TimerStart,
} from '../runtime/state-machine.ts'
import { StepRecords } from '../runtime/step-records.ts'
import {
  coordinatorKey,
  decodeShareStateRecord,
  NO_STATE,
  PLAIN_RUNS_MAX,
  type SharePartitionId,
  type SharePartitionState,
  type StateUpdate,
  snapshotRecord,
  stateTombstone,
  UNKNOWN,
  updated,
  updateRecord,
} from './share-partition-state.ts'
import { withSlice } from './stored-records.ts'

export interface ShareStateSettings {
  /** `share.coordinator.snapshot.update.records.per.snapshot` */
  readonly updatesPerSnapshot: number
  /** `share.coordinator.cold.partition.snapshot.interval.ms` */
  readonly coldSnapshotMs: number
  /** `share.coordinator.state.topic.prune.interval.ms` */
  readonly deletionMs: number
}

export interface ShareMachineOptions extends WithProbes {
  readonly settings: () => ShareStateSettings
  /** The partition count of a topic in the latest image, or undefined if the topic does not exist. */
  readonly partitionCountOf: (topicId: string) => number | undefined
  /** Called when the records before this offset are no longer needed. */
  readonly onOldRecords: (neededOffset: number) => void
}

/** A request to write state. As in the protocol, an epoch of -1 disables the corresponding check. */
export interface WriteRequest extends Omit<StateUpdate, 'writerEpoch'> {
  readonly id: SharePartitionId
  readonly stateEpoch: number
}

export interface InitializeRequest {
  readonly id: SharePartitionId
  readonly stateEpoch: number
  /** The start offset. If it is UNKNOWN, the partition leader derives it from the group's settings. */
  readonly startOffset: number
}

interface Entry {
  readonly id: SharePartitionId
  state: SharePartitionState
  /**
   * The highest leader epoch and state epoch in the log. Reinitialization resets `state.leaderEpoch`, but not this
   * field.
   */
  leaderEpoch: number
  stateEpoch: number
  /** The number of updates since the last snapshot. */
  updates: number
  /**
   * The offset at which replay must start to rebuild the state. It points to the last snapshot or, if the state is
   * split into slices, to the first snapshot in the last complete round of slices.
   */
  snapshotOffset: number
  /** The offset of the first snapshot in the current sequence of sliced snapshots. */
  roundOffset: number
}

export class ShareMachine implements Machine {
  readonly #options: ShareMachineOptions
  /** Keyed by `coordinatorKey`. */
  readonly #entries = new Map<string, Entry>()
  #endOffset = 0

  constructor(options: ShareMachineOptions) {
    this.#options = options
  }

  /** The number of share-partitions that have stored state. */
  get size(): number {
    return this.#entries.size
  }

  apply(record: CoordinatorRecord, { baseOffset, endOffset }: Pick<RecordOrigin, 'baseOffset' | 'endOffset'>): void {
    this.#endOffset = endOffset
    const decoded = decodeShareStateRecord(record)
    if (decoded === null) return
    const { id } = decoded
    const key = coordinatorKey(id)
    const known = this.#entries.get(key)
    switch (decoded.kind) {
      case 'deleted':
        this.#entries.delete(key)
        return
      case 'snapshot': {
        const { slice } = decoded
        const state = {
          ...decoded.state,
          ...(slice && withSlice(decoded.state, { slice, before: known?.state ?? NO_STATE })),
        }
        if (slice !== null) this.#options.probes?.reach('share.snapshot-sliced')
        const isInRound = slice !== null && known !== undefined && known.state.nextSliceOffset !== UNKNOWN
        const roundOffset = isInRound ? known.roundOffset : baseOffset
        const snapshotOffset = state.nextSliceOffset === UNKNOWN ? roundOffset : (known?.snapshotOffset ?? baseOffset)
        const leaderEpoch = Math.max(known?.leaderEpoch ?? UNKNOWN, state.leaderEpoch)
        const stateEpoch = Math.max(known?.stateEpoch ?? UNKNOWN, state.stateEpoch)
        this.#entries.set(key, { id, state, leaderEpoch, stateEpoch, updates: 0, snapshotOffset, roundOffset })
        return
      }
      case 'update':
        // Ignore an update whose snapshot has been pruned. A later snapshot in the log supersedes the update.
        if (known === undefined) return
        known.state = updated(known.state, decoded.update, this.#runsMax)
        known.leaderEpoch = Math.max(known.leaderEpoch, decoded.update.leaderEpoch)
        known.updates++
    }
  }

  /** Does nothing, because the share coordinator's records are never transactional. */
  markerAppended(): void {}

  highWatermarkMoved(): void {}

  loaded(): Step {
    return step({ timers: [this.#nextColdSnapshots(), this.#nextDeletion(), this.#deletedTopics()] })
  }

  unloaded(): Step {
    return step()
  }

  imageChanged({ topics }: ImageChange): Step {
    const isOneGone = topics.some(({ before, after }) => before !== undefined && before.id !== after?.id)
    return isOneGone ? step({ timers: [this.#deletedTopics()] }) : step()
  }

  verify(): void {
    for (const [key, { id, state, leaderEpoch, stateEpoch, snapshotOffset }] of this.#entries) {
      assert(coordinatorKey(id) === key, `The state of ${key} is stored under the wrong key`)
      assert(
        leaderEpoch >= state.leaderEpoch && stateEpoch >= state.stateEpoch,
        `The epochs of ${key} must not decrease`,
      )
      assert(snapshotOffset < this.#endOffset, `The snapshot offset of ${key} must be below the end offset`)
      const isInOrder = state.batches.every(
        (batch, i) => i === 0 || state.batches[i - 1]!.lastOffset < batch.firstOffset,
      )
      assert(isInOrder, `The state batches of ${key} must be in offset order`)
    }
  }

  initialize({ id, stateEpoch, startOffset }: InitializeRequest, ticket: Ticket<null>, nowMs: number): Step {
    const negative = negativeNumber(id, { stateEpoch })
    if (negative !== null) return rejected(ticket, 'INVALID_REQUEST', negative)
    const known = this.#entries.get(coordinatorKey(id))
    if (known !== undefined && stateEpoch < known.stateEpoch) return rejected(ticket, 'FENCED_STATE_EPOCH')
    if (!this.#exists(id)) return rejected(ticket, 'UNKNOWN_TOPIC_OR_PARTITION')
    // Treat a retried initialization as a no-op, so that it does not reset a start offset that a leader has set in the
    // meantime.
    const isDuplicate = known !== undefined && stateEpoch === known.stateEpoch && startOffset === UNKNOWN
    if (isDuplicate) return step({ responses: [respond(ticket, null)] })
    const record = snapshotRecord(id, {
      ...NO_STATE,
      snapshotEpoch: known === undefined ? 0 : known.state.snapshotEpoch + 1,
      stateEpoch,
      leaderEpoch: 0,
      startOffset,
      // With a known start offset, the count starts at 0, because no record has completed delivery yet.
      deliveryCompleteCount: startOffset === UNKNOWN ? UNKNOWN : 0,
      createdMs: nowMs,
      writtenMs: nowMs,
    })
    return step({ records: [record], responses: [respond(ticket, null)] })
  }

  /** Reads the state on behalf of the partition leader, and fences writes from earlier leader epochs. */
  read(
    { id, leaderEpoch }: { readonly id: SharePartitionId; readonly leaderEpoch: number },
    ticket: Ticket<SharePartitionState>,
    nowMs: number,
  ): Step {
    const negative = negativeNumber(id, { leaderEpoch })
    if (negative !== null) return rejected(ticket, 'INVALID_REQUEST', negative)
    const known = this.#entries.get(coordinatorKey(id))
    if (known === undefined) return rejected(ticket, 'INVALID_REQUEST', NOT_INITIALIZED)
    if (leaderEpoch < known.leaderEpoch) return rejected(ticket, 'FENCED_LEADER_EPOCH')
    if (!this.#exists(id)) return rejected(ticket, 'UNKNOWN_TOPIC_OR_PARTITION')
    const { state } = known
    const responses = [respond(ticket, state)]
    if (leaderEpoch === known.leaderEpoch) return step({ responses })
    const { startOffset, deliveryCompleteCount, writerEpoch } = state
    const update = { leaderEpoch, startOffset, deliveryCompleteCount, writerEpoch, batches: [] }
    return step({ records: this.#records(known, update, nowMs), responses })
  }

  write(request: WriteRequest, ticket: Ticket<null>, nowMs: number): Step {
    const { id, stateEpoch, leaderEpoch, startOffset, deliveryCompleteCount, batches, dueIndex = null } = request
    const negative = negativeNumber(id, { leaderEpoch, stateEpoch })
    if (negative !== null) return rejected(ticket, 'INVALID_REQUEST', negative)
    const known = this.#entries.get(coordinatorKey(id))
    if (known === undefined) return rejected(ticket, 'INVALID_REQUEST', NOT_INITIALIZED)
    if (leaderEpoch < known.leaderEpoch) return rejected(ticket, 'FENCED_LEADER_EPOCH')
    if (stateEpoch < known.stateEpoch) return rejected(ticket, 'FENCED_STATE_EPOCH')
    if (!this.#exists(id)) return rejected(ticket, 'UNKNOWN_TOPIC_OR_PARTITION')
    const isValid = batches.every(({ firstOffset, lastOffset }) => firstOffset >= 0 && firstOffset <= lastOffset)
    if (!isValid)
      return rejected(
        ticket,
        'INVALID_REQUEST',
        'A state batch has a negative first offset, or ends before its first offset.',
      )
    const update = {
      leaderEpoch: known.state.leaderEpoch,
      startOffset,
      deliveryCompleteCount,
      writerEpoch: leaderEpoch,
      batches,
      dueIndex,
    }
    return step({ records: this.#records(known, update, nowMs), responses: [respond(ticket, null)] })
  }

  /** Responds with NO_STATE if the share-partition has no state. */
  summary(id: SharePartitionId, ticket: Ticket<SharePartitionState>): Step {
    const negative = negativeNumber(id)
    if (negative !== null) return rejected(ticket, 'INVALID_REQUEST', negative)
    if (!this.#exists(id)) return rejected(ticket, 'UNKNOWN_TOPIC_OR_PARTITION')
    return step({ responses: [respond(ticket, this.#entries.get(coordinatorKey(id))?.state ?? NO_STATE)] })
  }

  delete(id: SharePartitionId, ticket: Ticket<null>): Step {
    const negative = negativeNumber(id)
    if (negative !== null) return rejected(ticket, 'INVALID_REQUEST', negative)
    if (!this.#exists(id)) return rejected(ticket, 'UNKNOWN_TOPIC_OR_PARTITION')
    const records = this.#entries.has(coordinatorKey(id)) ? [stateTombstone(id)] : []
    return step({ records, responses: [respond(ticket, null)] })
  }

  #exists({ topicId, partition }: SharePartitionId): boolean {
    return partition < (this.#options.partitionCountOf(topicId) ?? 0)
  }

  /**
   * Returns the log records for a state update. When a snapshot is due, it replaces the update record. If the snapshot
   * contains only one slice of the state, both the snapshot and the update are written, because the update may complete
   * the delivery of records in other slices.
   */
  #records({ id, state, updates }: Entry, update: StateUpdate, nowMs: number): CoordinatorRecord[] {
    if (updates < this.#options.settings().updatesPerSnapshot) return [updateRecord(id, state.snapshotEpoch, update)]
    const snapshotEpoch = state.snapshotEpoch + 1
    const next = { ...updated(state, update, this.#runsMax), snapshotEpoch, createdMs: nowMs, writtenMs: nowMs }
    const snapshot = snapshotRecord(id, next, this.#runsMax)
    if (next.finished.runCount <= this.#runsMax) return [snapshot]
    return [updateRecord(id, state.snapshotEpoch, { ...update, dueIndex: null }), snapshot]
  }

  get #runsMax(): number {
    return this.#options.probes?.knob('share.snapshot-runs-max') ?? PLAIN_RUNS_MAX
  }

  #deletedTopics(): TimerStart {
    return { key: 'deleted topics', afterMs: 0, fire: () => this.#deleteWithTopics() }
  }

  #deleteWithTopics(): Step {
    const records = new StepRecords()
    for (const { id } of this.#entries.values()) {
      const isGone = this.#options.partitionCountOf(id.topicId) === undefined
      if (isGone && !records.take(stateTombstone(id))) break
    }
    return step({ records: records.taken, timers: records.nextMs === 0 ? [this.#deletedTopics()] : [] })
  }

  #nextColdSnapshots(afterMs = this.#options.settings().coldSnapshotMs): TimerStart {
    return { key: 'cold snapshots', afterMs, fire: (nowMs) => this.#writeColdSnapshots(nowMs) }
  }

  /**
   * Rewrites the snapshots of idle share-partitions, if the unpruned log has at least two records per share-partition.
   */
  #writeColdSnapshots(nowMs: number): Step {
    const records = new StepRecords()
    const hasMuchToDelete = this.#endOffset - this.#neededOffset >= 2 * this.#entries.size
    for (const { id, state } of hasMuchToDelete ? this.#entries.values() : []) {
      // Use the absolute age, because a snapshot has a future timestamp if the clock was set back after it was written.
      const isOld = Math.abs(nowMs - state.writtenMs) >= this.#options.settings().coldSnapshotMs
      const snapshot = { ...state, snapshotEpoch: state.snapshotEpoch + 1, writtenMs: nowMs }
      if (isOld && !records.take(snapshotRecord(id, snapshot, this.#runsMax))) break
    }
    return step({
      records: records.taken,
      timers: [this.#nextColdSnapshots(records.nextMs)],
      rejected: () => step({ timers: [this.#nextColdSnapshots()] }),
    })
  }

  /** The first offset that is needed to rebuild the state. Earlier records can be pruned. */
  get #neededOffset(): number {
    const snapshots = this.#entries.values()
    return snapshots.reduce((lowest, { snapshotOffset }) => Math.min(lowest, snapshotOffset), this.#endOffset)
  }

  #nextDeletion(): TimerStart {
    const fire = (): Step => {
      const neededOffset = this.#neededOffset
      // The notification is modelled as a response, so that it is delivered only once the snapshots that supersede the
      // old records are replicated.
      const notification = { resolve: () => this.#options.onOldRecords(neededOffset), reject: () => undefined }
      return step({ responses: [respond(notification, null)], timers: [this.#nextDeletion()] })
    }
    return { key: 'old records', afterMs: this.#options.settings().deletionMs, fire }
  }
}

const NOT_INITIALIZED = 'The share partition is not initialized.'

/** Returns the error message for the first field with an invalid negative value, or null if there is none. */
function negativeNumber(
  { partition }: SharePartitionId,
  { leaderEpoch = 0, stateEpoch = 0 }: { readonly leaderEpoch?: number; readonly stateEpoch?: number } = {},
): string | null {
  if (partition < 0) return 'The partition id cannot be a negative number.'
  if (leaderEpoch < 0) return 'The leader epoch cannot be a negative number.'
  return stateEpoch < 0 ? 'The state epoch cannot be a negative number.' : null
}

function rejected(ticket: Ticket<never>, error: ErrorName, message?: string): Step {
  return step({ responses: [respondWithError(ticket, new ProtocolError(error, message))] })
}
