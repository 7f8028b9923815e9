/**
 * A randomized model test of a group: members join with random protocols, time out, leave, rejoin and retry; appends
 * are rejected; coordinators fail over. After every event, the fixture checks the group's invariants and that no ticket
 * is lost or completed twice. This file checks what clients and the log see over time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { errorName } from '@ottla/protocol'
import { ClassicFixture, type JoinParts } from '../testing/classic-fixture.ts'
import type { TestTicket } from '../testing/transcript.ts'
import type { JoinReply, SyncReply } from './classic-replies.ts'

const CLIENTS = 5
/** This duration exceeds every session timeout, rebalance timeout and new-member join timeout. */
const ALL_TIMERS_MS = 600_000

const PROTOCOLS = [['range'], ['range', 'sticky'], ['sticky', 'range'], ['sticky']] as const

type Act =
  | { kind: 'join'; client: number; protocols: readonly string[]; metadata: string; apiVersion: number }
  | { kind: 'sync' | 'heartbeat' | 'leave' | 'forget'; client: number }
  | { kind: 'advance'; ms: number }
  | { kind: 'settle' | 'reject' | 'failOver' | 'lowerLimit' | 'raiseLimit' }

const client = fc.nat(CLIENTS - 1)
const ofClient = fc.constantFrom('sync', 'sync', 'sync', 'heartbeat', 'leave', 'forget')
const act: fc.Arbitrary<Act> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant('join' as const),
      client,
      protocols: fc.constantFrom(...PROTOCOLS),
      metadata: fc.constantFrom('a', 'a', 'a', 'b'),
      apiVersion: fc.constantFrom(0, 3, 5, 8, 9),
    }),
  },
  { weight: 6, arbitrary: fc.record({ kind: ofClient as fc.Arbitrary<'sync'>, client }) },
  {
    weight: 3,
    arbitrary: fc.record({ kind: fc.constant('advance' as const), ms: fc.constantFrom(100, 3000, 9000, 70_000) }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constantFrom('reject' as const, 'failOver', 'lowerLimit', 'raiseLimit') }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('settle' as const) }) },
)

/** A simulated consumer. The last two consumers are static members. */
class Client {
  readonly instanceId: string | undefined
  memberId = ''
  generation = -1
  leads: readonly string[] = []
  protocol: string | null = null
  joining: TestTicket<JoinReply> | null = null
  syncing: TestTicket<SyncReply> | null = null

  constructor(index: number) {
    this.instanceId = index >= CLIENTS - 2 ? `i${index}` : undefined
  }

  /** Processes the responses that have arrived in the meantime. */
  listen(): void {
    if (this.joining?.isCompleted) this.#joined(this.joining.reply)
    if (this.syncing?.isCompleted) {
      if (errorName(this.syncing.reply.errorCode) === 'UNKNOWN_MEMBER_ID') this.forget()
      this.syncing = null
    }
  }

  /** Simulates a process restart. */
  forget(): void {
    this.memberId = ''
    this.generation = -1
    this.leads = []
  }

  #joined(reply: JoinReply): void {
    this.joining = null
    const error = errorName(reply.errorCode)
    if (error === 'MEMBER_ID_REQUIRED') this.memberId = reply.memberId
    else if (error === 'UNKNOWN_MEMBER_ID' || error === 'FENCED_INSTANCE_ID') this.forget()
    if (error !== 'NONE') return
    this.memberId = reply.memberId
    this.generation = reply.generationId!
    this.protocol = reply.protocolName ?? null
    this.leads = reply.leader === reply.memberId ? reply.members.map(({ memberId }) => memberId) : []
  }
}

class Simulation {
  readonly fixture = new ClassicFixture()
  readonly clients = Array.from({ length: CLIENTS }, (_, index) => new Client(index))
  #generation = 0
  #loggedGeneration = 0
  #recordCount = 0

  live(one: Act): void {
    this.#do(one)
    for (const each of this.clients) each.listen()
    this.#checkGenerations(one.kind === 'failOver')
    if (this.fixture.hasGroup) this.#checkGroup()
  }

  #do(one: Act): void {
    const { fixture } = this
    switch (one.kind) {
      case 'advance':
        return fixture.advance(one.ms)
      case 'reject':
        return fixture.transcript.rejectNext('COORDINATOR_NOT_AVAILABLE')
      case 'failOver':
        return this.#failOver()
      case 'settle':
        return this.converge()
      case 'lowerLimit':
      case 'raiseLimit':
        fixture.environment.changedSettings = { maxSize: one.kind === 'lowerLimit' ? 2 : 100 }
        return
      default:
        return this.#doOf(this.clients[one.client]!, one)
    }
  }

  /** Makes all clients send JoinGroup and SyncGroup until the group is stable, up to the maximum group size. */
  converge(): void {
    for (const index of this.clients.keys()) this.#join(index)
    for (const [index, { joining }] of this.clients.entries()) if (joining === null) this.#join(index)
    for (let tries = 0; tries < 30 && this.clients.some(({ joining }) => joining !== null); tries++) {
      this.live({ kind: 'advance', ms: 3000 })
    }
    for (const index of this.clients.keys()) this.live({ kind: 'sync', client: index })
  }

  #join(index: number): void {
    this.live({ kind: 'join', client: index, protocols: ['range', 'sticky'], metadata: 'a', apiVersion: 9 })
  }

  /** Simulates a coordinator failover. Generations that were not written to the log are lost, and are not checked. */
  #failOver(): void {
    this.fixture.failOver()
    const generation = this.fixture.hasGroup ? this.fixture.group.generation : -1
    for (const each of this.clients) {
      each.listen()
      each.generation = Math.min(each.generation, generation)
    }
  }

  #doOf(who: Client, one: Act & { client: number }): void {
    const { fixture } = this
    const { memberId, generation, instanceId } = who
    if (one.kind === 'join') who.joining = fixture.join(joinParts(who, one))
    else if (one.kind === 'forget') who.forget()
    else if (one.kind === 'heartbeat') fixture.heartbeat(memberId, generation, instanceId ?? null)
    else if (one.kind === 'leave') {
      fixture.leave({ memberId, ...(instanceId === undefined ? {} : { instanceId }) })
      who.forget()
    } else {
      const assignments = Object.fromEntries(who.leads.map((id) => [id, `${generation} for ${id}`]))
      const { protocol } = who
      who.syncing = fixture.sync({
        memberId,
        generation,
        assignments,
        protocol: protocol === '' ? null : protocol,
        apiVersion: 4,
      })
    }
  }

  /**
   * Asserts that the in-memory and persisted generations never decrease, except that a failover reverts to the
   * persisted one.
   */
  #checkGenerations(tookOver: boolean): void {
    const { fixture } = this
    for (const { generation } of fixture.records(this.#recordCount)) {
      assert.ok(generation >= this.#loggedGeneration, 'The generation in the log never decreases')
      this.#loggedGeneration = generation
    }
    this.#recordCount = fixture.recordCount
    const generation = fixture.hasGroup ? fixture.group.generation : 0
    if (tookOver) assert.equal(generation, this.#loggedGeneration)
    else assert.ok(generation >= this.#generation, 'The generation never decreases')
    this.#generation = generation
  }

  #checkGroup(): void {
    const state = this.fixture.group
    if (state.phase !== 'Stable') return
    const [logged] = this.fixture.records().slice(-1)
    assert.equal(logged!.generation, state.generation, 'A stable generation is in the log')
    for (const { memberId, assignment } of state.members.all()) {
      const row = logged!.members.find((member) => member.memberId === memberId)
      assert.ok(row !== undefined, 'A stable member is in the log')
      assert.deepEqual(row.assignment, assignment, 'The log contains the assignment of a stable member')
    }
    for (const { memberId, generation } of this.clients) {
      if (state.members.get(memberId) !== undefined)
        assert.ok(generation <= state.generation, 'No member is ahead of the group')
    }
  }
}

function joinParts(who: Client, one: Act & { kind: 'join' }): JoinParts {
  const { protocols, metadata, apiVersion } = one
  const { memberId, instanceId } = who
  return { memberId, protocols, metadata, apiVersion, ...(instanceId === undefined ? {} : { instanceId }) }
}

test('the group invariants hold for random sequences of events', async () => {
  await fc.assert(
    fc.property(fc.array(act, { minLength: 10, maxLength: 120, size: 'max' }), (acts) => {
      const simulation = new Simulation()
      for (const one of acts) simulation.live(one)
    }),
    { numRuns: IS_NIGHTLY ? 300 : 100 },
  )
})

test('a stable group is unchanged by a failover after a random sequence of events', async () => {
  let stableCount = 0
  await fc.assert(
    fc.property(fc.array(act, { minLength: 10, maxLength: 80, size: 'max' }), (acts) => {
      const simulation = new Simulation()
      for (const one of acts) {
        simulation.live(one)
        if (!simulation.fixture.hasGroup || simulation.fixture.group.state() !== 'Stable') continue
        stableCount++
        // Raise the maximum group size, because an oversized group would rebalance as soon as it is loaded.
        simulation.live({ kind: 'raiseLimit' })
        const before = simulation.fixture.group.describe()
        const { leaderId } = simulation.fixture.group
        simulation.live({ kind: 'failOver' })
        assert.deepEqual(simulation.fixture.group.describe(), before)
        assert.equal(simulation.fixture.group.leaderId, leaderId)
      }
    }),
    { numRuns: 100 },
  )
  assert.ok(stableCount > 100, `Only ${stableCount} stable groups were seen`)
})

test('after random events, the group becomes empty with no pending requests once its members stop', async () => {
  await fc.assert(
    fc.property(fc.array(act, { minLength: 10, maxLength: 80, size: 'max' }), (acts) => {
      const simulation = new Simulation()
      for (const one of acts) simulation.live(one)
      if (!simulation.fixture.hasGroup) return
      simulation.fixture.advance(ALL_TIMERS_MS)
      assert.equal(simulation.fixture.group.state(), 'Empty')
      assert.deepEqual(simulation.fixture.timers(), {})
    }),
    { numRuns: 100 },
  )
})

test('after random events, members that follow the protocol converge on one stable generation', async () => {
  await fc.assert(
    fc.property(fc.array(act, { minLength: 10, maxLength: 80, size: 'max' }), (acts) => {
      const simulation = new Simulation()
      for (const one of acts) simulation.live(one)
      simulation.live({ kind: 'raiseLimit' })
      simulation.fixture.advance(ALL_TIMERS_MS)
      const { fixture, clients } = simulation
      for (const each of clients) each.forget()
      simulation.converge()
      // Run a second round, because an append may have failed in the first.
      simulation.converge()
      assert.equal(fixture.group.state(), 'Stable')
      assert.equal(fixture.group.memberCount(), CLIENTS)
      assert.deepEqual(new Set(clients.map(({ generation }) => generation)), new Set([fixture.group.generation]))
    }),
    { numRuns: 100 },
  )
})
