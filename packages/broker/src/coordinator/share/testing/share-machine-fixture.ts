/**
 * For tests: a share coordinator's state machine, driven as the runtime drives it, and requests with default fields.
 */
import type { Probes } from '@ottla/base/probes'
import type { ProtocolError } from '@ottla/protocol'
import type { CoordinatorRecord, Step, Ticket } from '../../runtime/state-machine.ts'
import { ShareMachine } from '../share-machine.ts'
import type { SharePartitionState, StateUpdate } from '../share-partition-state.ts'

export const TOPIC = 'A'.repeat(22)
export const SETTINGS = { updatesPerSnapshot: 3, coldSnapshotMs: 300_000, deletionMs: 300_000 }
export const RELEASED = { firstOffset: 3, lastOffset: 5, deliveryState: 0, deliveryCount: 1 }
export const ACCEPTED = { firstOffset: 6, lastOffset: 7, deliveryState: 2, deliveryCount: 1 }

interface Logged {
  readonly record: CoordinatorRecord
  readonly baseOffset: number
  readonly endOffset: number
}

/** A state machine with instant replication, and its log, which can be replayed into a new state machine. */
export class ShareMachineFixture {
  readonly partitionCounts = new Map([[TOPIC, 2]])
  readonly log: Logged[] = []
  readonly timers = new Map<string, Step['timers'][number]>()
  machine!: ShareMachine
  endOffset = 0
  nowMs = 1_000_000
  readonly #probes: Probes | undefined

  /** `runsMax` lowers the size at which snapshots are split into slices. */
  constructor(runsMax?: number) {
    this.#probes =
      runsMax === undefined
        ? undefined
        : {
            reach() {},
            buggify: () => false,
            knob: (name) => (name === 'share.snapshot-runs-max' ? runsMax : undefined),
          }
    this.load()
  }

  load(): void {
    this.machine = new ShareMachine({
      probes: this.#probes,
      settings: () => SETTINGS,
      partitionCountOf: (topicId) => this.partitionCounts.get(topicId),
      onOldRecords: (neededOffset) => {
        while (this.log.length > 0 && this.log[0]!.endOffset <= neededOffset) this.log.shift()
      },
    })
    for (const { record, ...origin } of this.log) this.machine.apply(record, origin)
    this.timers.clear()
    this.run(this.machine.loaded())
  }

  run({ records, timers, responses }: Step): void {
    const place = { baseOffset: this.endOffset, endOffset: this.endOffset + records.length }
    this.endOffset = place.endOffset
    for (const record of records) {
      this.log.push({ record, ...place })
      this.machine.apply(record, place)
    }
    for (const timer of timers) this.timers.set(timer.key, timer)
    this.machine.verify()
    for (const response of responses) response.give()
  }

  fire(key: string): void {
    const timer = this.timers.get(key)!
    this.timers.delete(key)
    this.nowMs += timer.afterMs
    this.run(timer.fire(this.nowMs))
  }

  submit<Reply>(decide: (ticket: Ticket<Reply>) => Step): Reply | string {
    let outcome: Reply | string = 'nothing'
    const resolve = (reply: Reply): void => {
      outcome = reply
    }
    const reject = ({ error }: ProtocolError): void => {
      outcome = error
    }
    this.run(decide({ resolve, reject }))
    return outcome
  }

  initialize(stateEpoch: number, startOffset = -1, partition = 0) {
    const request = { id: idOf(partition), stateEpoch, startOffset }
    return this.submit<null>((ticket) => this.machine.initialize(request, ticket, this.nowMs))
  }

  read(leaderEpoch: number, partition = 0) {
    const request = { id: idOf(partition), leaderEpoch }
    return this.submit<SharePartitionState>((ticket) => this.machine.read(request, ticket, this.nowMs))
  }

  write(changes: Partial<StateUpdate> & { stateEpoch?: number }, partition = 0) {
    const nothing = { startOffset: -1, deliveryCompleteCount: 0, batches: [], leaderEpoch: 9, stateEpoch: 9 }
    const request = { id: idOf(partition), ...nothing, ...changes }
    return this.submit<null>((ticket) => this.machine.write(request, ticket, this.nowMs))
  }

  summary(partition = 0) {
    return this.submit<SharePartitionState>((ticket) => this.machine.summary(idOf(partition), ticket))
  }

  delete(partition = 0) {
    return this.submit<null>((ticket) => this.machine.delete(idOf(partition), ticket))
  }
}

export function idOf(partition: number) {
  return { groupId: 'g', topicId: TOPIC, partition }
}
