/**
 * Drives a group state machine with one classic group as the runtime does, and builds requests with default fields. The
 * fixture checks the group's invariants after each event; see `check`.
 */
import assert from 'node:assert/strict'
import { type ErrorName, errorName } from '@ottla/protocol'
import type { Step, Ticket } from '../../runtime/state-machine.ts'
import type { ClassicGroup } from '../classic/classic-group.ts'
import type {
  HeartbeatReply,
  JoinCall,
  JoinReply,
  LeaveReply,
  LeaveRequest,
  SyncCall,
  SyncReply,
} from '../classic/classic-replies.ts'
import type { Caller } from '../group.ts'
import type { GroupMachine } from '../group-machine.ts'
import type { GroupRecordValue } from '../group-records.ts'
import { newGroupMachine, TestEnvironment, TestTicket, Transcript, testCaller } from './transcript.ts'

export const GROUP_ID = 'g'

export interface JoinParts {
  readonly memberId?: string
  readonly instanceId?: string
  readonly protocols?: readonly string[]
  /** The member metadata, which is used for all of its protocols. */
  readonly metadata?: string | Buffer
  readonly protocolType?: string
  readonly sessionTimeoutMs?: number
  readonly rebalanceTimeoutMs?: number
  readonly apiVersion?: number
  readonly clientId?: string
  readonly connectionId?: number
}

export interface SyncParts {
  readonly memberId: string
  readonly generation: number
  readonly assignments?: Readonly<Record<string, string>>
  readonly instanceId?: string
  readonly protocolType?: string | null
  readonly protocol?: string | null
  readonly apiVersion?: number
}

export class ClassicFixture {
  readonly environment = new TestEnvironment()
  readonly transcript = new Transcript(() => newGroupMachine(this.environment))
  readonly #parkable: TestTicket<never>[] = []

  get group(): ClassicGroup {
    const group = this.transcript.subject.groups.get(GROUP_ID)
    assert.ok(group?.kind === 'classic', 'A classic group must exist')
    return group
  }

  get hasGroup(): boolean {
    return this.transcript.subject.groups.has(GROUP_ID)
  }

  get nowMs(): number {
    return this.transcript.nowMs
  }

  join(parts: JoinParts = {}): TestTicket<JoinReply> {
    const { apiVersion = 9, clientId = 'client', connectionId = 1 } = parts
    const caller = testCaller({ apiVersion, clientId, connectionId })
    const request = joinRequest(parts)
    return this.#parked((machine, ticket: Ticket<JoinReply>, nowMs) => machine.join({ request, caller, ticket }, nowMs))
  }

  sync(parts: SyncParts): TestTicket<SyncReply> {
    const caller = testCaller({ apiVersion: parts.apiVersion ?? 5 })
    const request = syncRequest(parts)
    return this.#parked((machine, ticket: Ticket<SyncReply>, nowMs) => machine.sync({ request, caller, ticket }, nowMs))
  }

  heartbeat(memberId: string, generationId: number, groupInstanceId: string | null = null): ErrorName {
    const request = { groupId: GROUP_ID, memberId, generationId, groupInstanceId }
    const caller = testCaller()
    const { reply } = this.#submit<HeartbeatReply>((machine, ticket, nowMs) =>
      machine.heartbeat({ request, caller, ticket }, nowMs),
    )
    return errorName(reply.errorCode)
  }

  /** Sends LeaveGroup v3 or later. */
  leave(...leavers: { memberId?: string; instanceId?: string }[]): LeaveReply {
    const members = leavers.map(({ memberId = '', instanceId = null }) => {
      return { memberId, groupInstanceId: instanceId, reason: null }
    })
    return this.#leave({ groupId: GROUP_ID, memberId: '', members }, testCaller({ apiVersion: 5 }))
  }

  /** Sends LeaveGroup v2 or earlier. */
  leaveAlone(memberId: string): LeaveReply {
    return this.#leave({ groupId: GROUP_ID, memberId, members: [] }, testCaller({ apiVersion: 2 }))
  }

  advance(ms: number): void {
    this.transcript.advance(ms)
    this.check()
  }

  /** Simulates a failover: pending requests are completed, and a new machine replays the log. */
  failOver(): void {
    for (const response of this.transcript.subject.unloaded().responses) response.give()
    this.check()
    this.transcript.run(this.transcript.restart().loaded(this.nowMs))
    this.check()
  }

  /**
   * Sends JoinGroup for a new member. Returns its member id, and the ticket that completes when the join phase ends.
   */
  enter(parts: JoinParts = {}): { memberId: string; joined: TestTicket<JoinReply> } {
    if (parts.instanceId !== undefined) {
      const joined = this.join(parts)
      const ids = [...this.group.members.all()].map(({ memberId }) => memberId)
      return { memberId: ids.at(-1)!, joined }
    }
    const { memberId } = this.join(parts).reply
    return { memberId, joined: this.join({ ...parts, memberId }) }
  }

  /** Builds a stable first generation. Each member is assigned `for <index>`, and the first is the leader. */
  stable(...members: JoinParts[]): string[] {
    const entered = members.map((parts) => this.enter(parts))
    this.advance(3000)
    while (entered.some(({ joined }) => !joined.isCompleted)) this.advance(3000)
    const ids = entered.map(({ memberId }) => memberId)
    this.syncAll(ids)
    return ids
  }

  /** Sends SyncGroup in the current generation for all given member ids. The first is the group leader. */
  syncAll(ids: readonly string[]): void {
    const { generation } = this.group
    const assignments = Object.fromEntries(ids.map((memberId, index) => [memberId, `for ${index}`]))
    for (const [index, memberId] of ids.entries()) {
      this.sync({ memberId, generation, ...(index === 0 ? { assignments } : {}) })
    }
    assert.equal(this.group.state(), 'Stable')
  }

  /** The values of the group's records since `from`. */
  records(from = 0): GroupRecordValue<'groupMetadata'>[] {
    return this.transcript.records(from).map((record) => {
      assert.equal(record.type, 'groupMetadata')
      return record.value as GroupRecordValue<'groupMetadata'>
    })
  }

  get recordCount(): number {
    return this.transcript.log.length
  }

  /** The remaining time of each timer, keyed by timer kind or, for a session timer, by member. */
  timers(): Record<string, number> {
    const ofGroup = [...this.transcript.timers].filter(([key]) => key.startsWith('['))
    return Object.fromEntries(
      ofGroup.map(([key, leftMs]) => {
        const [groupId, what, memberId] = JSON.parse(key) as string[]
        assert.equal(groupId, GROUP_ID)
        return [memberId ?? what, leftMs]
      }),
    )
  }

  /**
   * Checks that every ticket is either completed or pending for exactly one member. A ticket that is completed twice
   * already fails the test when it is completed.
   */
  check(): void {
    const waiting: unknown[] = []
    if (this.hasGroup) {
      this.group.verify()
      for (const { waitingJoin, waitingSync } of this.group.members.all()) {
        waiting.push(...[waitingJoin?.ticket, waitingSync].filter((ticket) => ticket))
      }
    }
    const incomplete = this.#parkable.filter((ticket) => !ticket.isCompleted)
    assert.equal(new Set(waiting).size, waiting.length, 'No ticket is pending twice')
    assert.deepEqual(
      new Set(waiting),
      new Set<unknown>(incomplete),
      'The pending tickets are exactly the uncompleted ones',
    )
  }

  #leave(request: LeaveRequest, caller: Caller): LeaveReply {
    return this.#submit<LeaveReply>((machine, ticket, nowMs) => machine.leave({ request, caller, ticket }, nowMs)).reply
  }

  #parked<Reply>(event: (machine: GroupMachine, ticket: Ticket<Reply>, nowMs: number) => Step): TestTicket<Reply> {
    const ticket = new TestTicket<Reply>()
    this.#parkable.push(ticket as unknown as TestTicket<never>)
    this.transcript.run(event(this.transcript.subject, ticket, this.nowMs))
    this.check()
    return ticket
  }

  #submit<Reply>(event: (machine: GroupMachine, ticket: Ticket<Reply>, nowMs: number) => Step): TestTicket<Reply> {
    const ticket = this.transcript.submit(event)
    this.check()
    return ticket
  }
}

export function errorOf(ticket: TestTicket<JoinReply> | TestTicket<SyncReply>): ErrorName {
  return errorName(ticket.reply.errorCode)
}

export function joinRequest(parts: JoinParts): JoinCall['request'] {
  const { memberId = '', instanceId = null, protocolType = 'consumer', protocols = ['range'] } = parts
  const metadata = asBytes(parts.metadata ?? 'meta')
  return {
    groupId: GROUP_ID,
    memberId,
    groupInstanceId: instanceId,
    protocolType,
    reason: null,
    protocols: protocols.map((name) => ({ name, metadata })),
    sessionTimeoutMs: parts.sessionTimeoutMs ?? 10_000,
    rebalanceTimeoutMs: parts.rebalanceTimeoutMs ?? 60_000,
  }
}

export function syncRequest(parts: SyncParts): SyncCall['request'] {
  const assignments = Object.entries(parts.assignments ?? {}).map(([memberId, text]) => {
    return { memberId, assignment: Buffer.from(text) }
  })
  return {
    groupId: GROUP_ID,
    memberId: parts.memberId,
    generationId: parts.generation,
    assignments,
    groupInstanceId: parts.instanceId ?? null,
    protocolType: parts.protocolType === undefined ? 'consumer' : parts.protocolType,
    protocolName: parts.protocol === undefined ? 'range' : parts.protocol,
  }
}

function asBytes(content: string | Buffer): Buffer {
  return typeof content === 'string' ? Buffer.from(content) : content
}
