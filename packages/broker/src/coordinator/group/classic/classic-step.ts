/**
 * Turns an event of a classic group, such as a request or an expired timer, into a step for the runner. `buildStep`
 * calls the event's handler, which changes the group and adds responses, timers and at most one record to
 * `context.step`.
 */

import { assert } from '@ottla/base'
import type { ErrorName } from '@ottla/protocol'
import type { CoordinatorEvent } from '../../runtime/events.ts'
import {
  type CoordinatorRecord,
  type PendingResponse,
  respond,
  type Step,
  step,
  type Ticket,
  type TimerStart,
} from '../../runtime/state-machine.ts'
import type { ClassicGroupState } from './classic-group-state.ts'

export interface ClassicContext {
  readonly group: ClassicGroupState
  /** Wall-clock time. */
  readonly nowMs: number
  readonly step: StepBuilder
}

export function buildStep(group: ClassicGroupState, nowMs: number, act: (context: ClassicContext) => void): Step {
  const context = { group, nowMs, step: new StepBuilder() }
  act(context)
  return context.step.finish(context)
}

interface Write {
  readonly record: CoordinatorRecord
  /**
   * Updates the group's state to match the record. Called through `ClassicGroup.apply`, in the event loop turn in which
   * the runner appends the record.
   */
  readonly appended?: () => void
  /**
   * Called if the log rejects the record. The rest of the event's step is then discarded, and this function builds a
   * new step. If null, the step is executed without its record.
   */
  readonly rejected: ((context: ClassicContext, error: ErrorName) => void) | null
}

/**
 * Collects the responses, timers, events and record of a step. If a timer is started or stopped several times, the last call
 * takes precedence.
 */
class StepBuilder {
  readonly #responses: PendingResponse[] = []
  readonly #timers = new Map<string, TimerStart>()
  readonly #cancelled = new Set<string>()
  readonly #events: CoordinatorEvent[] = []
  #write: Write | null = null

  respond<Reply>(ticket: Ticket<Reply>, reply: Reply): void {
    this.#responses.push(respond(ticket, reply))
  }

  report(event: CoordinatorEvent): void {
    this.#events.push(event)
  }

  start(timer: TimerStart): void {
    this.#timers.set(timer.key, timer)
  }

  cancel(key: string): void {
    this.#timers.delete(key)
    this.#cancelled.add(key)
  }

  /** Adds the record to the step. An event writes at most one record, because the record contains the whole group. */
  write(write: Write): void {
    assert(this.#write === null, 'An event must write at most one group record')
    this.#write = write
  }

  finish({ group, nowMs }: ClassicContext): Step {
    // The responses wait only for this group's records to be committed, not for those of all groups in the partition. A
    // step without responses or timers has nothing to wait for.
    const hasNoWaiters = this.#responses.length === 0 && this.#timers.size === 0
    const effects = step({
      responses: this.#responses,
      timers: [...this.#timers.values()],
      cancelled: [...this.#cancelled],
      events: this.#events,
      requiredHighWatermark: hasNoWaiters ? null : group.environment.requiredHighWatermark(group.groupId),
    })
    if (this.#write === null) return effects
    const { record, appended, rejected } = this.#write
    // `appended` runs when the log has appended the record and the group applies it (`ClassicGroup.apply`).
    group.beginWrite(appended)
    const onRejected = (error: ErrorName) => {
      group.endWrite()
      return rejected === null ? effects : buildStep(group, nowMs, (context) => rejected(context, error))
    }
    return { ...effects, records: [record], rejected: onRejected }
  }
}

/**
 * A group-level timer. `initialJoin` limits the first join phase of an empty group, `join` a later join phase, and
 * `sync` the time in which the members must send SyncGroup.
 */
interface GroupTimer {
  readonly kind: 'initialJoin' | 'join' | 'sync'
  readonly afterMs: number
  /** Called when the timer expires. */
  readonly expired: (context: ClassicContext) => void
}

export function startGroupTimer({ group, step }: ClassicContext, { kind, afterMs, expired }: GroupTimer): void {
  // The timer starts only once the step is committed, because only then are the members notified to rejoin or to send
  // SyncGroup. The initial rebalance delay is an exception, because its members have already joined.
  const startsOnceCommitted = kind !== 'initialJoin'
  const key = groupKey(group.groupId, kind === 'sync' ? 'sync' : 'join')
  step.start({ key, afterMs, startsOnceCommitted, fire: fire(group, expired) })
}

/** Stops a group timer. Stopping the `join` timer also stops the `initialJoin` timer. */
export function stopGroupTimer({ group, step }: ClassicContext, kind: 'join' | 'sync'): void {
  step.cancel(groupKey(group.groupId, kind))
}

/** The timer for a member or a pending member id. */
export function memberTimer(
  group: ClassicGroupState,
  memberId: string,
  { afterMs, expired }: Pick<GroupTimer, 'afterMs' | 'expired'>,
): TimerStart {
  return { key: memberKey(group.groupId, memberId), afterMs, fire: fire(group, expired) }
}

export function stopMemberTimer({ group, step }: ClassicContext, memberId: string): void {
  step.cancel(memberKey(group.groupId, memberId))
}

/** The keys of all timers that may be running. */
export function timerKeys({ groupId, members }: ClassicGroupState): string[] {
  const memberIds = [...[...members.all()].map(({ memberId }) => memberId), ...members.pending]
  return [
    groupKey(groupId, 'join'),
    groupKey(groupId, 'sync'),
    ...memberIds.map((memberId) => memberKey(groupId, memberId)),
  ]
}

function fire(group: ClassicGroupState, expired: GroupTimer['expired']): TimerStart['fire'] {
  return (nowMs) => (group.phase === 'Dead' ? step() : buildStep(group, nowMs, expired))
}

function groupKey(groupId: string, kind: 'join' | 'sync'): string {
  return JSON.stringify([groupId, kind])
}

function memberKey(groupId: string, memberId: string): string {
  return JSON.stringify([groupId, 'session', memberId])
}
