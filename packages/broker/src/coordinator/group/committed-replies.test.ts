/**
 * A randomized model test of groups whose members use either protocol, over a log that commits with a delay and loses
 * its uncommitted records on failover. Responses expose only committed state, exposed state is never reverted, and each
 * partition has one consumer.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '@ottla/base'
import { eachSeed, IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import {
  ConsumerProtocolAssignment,
  ConsumerProtocolSubscription,
  decodeVersioned,
  type ErrorName,
  encodeVersioned,
  errorName,
  type ProtocolError,
} from '@ottla/protocol'
import { respond, step, type Ticket } from '../runtime/state-machine.ts'
import type { JoinReply, SyncReply } from './classic/classic-replies.ts'
import type { ConsumerHeartbeatReply } from './consumer/consumer-heartbeat.ts'
import type { FetchGroupReply } from './offset-requests.ts'
import type { CommitReply } from './offsets-of-groups.ts'
import { CommittedLog } from './testing/committed-log.ts'
import { imageWith, testCaller, topicIdOf } from './testing/transcript.ts'

const GROUPS = ['classic', 'consumer', 'mixed']
const SEEDS = IS_NIGHTLY ? 60 : 8
const ACTS = 250
const PARTITIONS = 6

class Simulation {
  readonly random: Random
  readonly log: CommittedLog
  /** Every state that the committed log has contained at some time. */
  readonly #committedStates = new Set<string>()
  /** For each group, the latest offset whose commit was acknowledged to a client. */
  readonly ackedOffsets = new Map<string, number>()
  responseCount = 0
  /** If true, members follow the protocol and never leave or restart. */
  isSteady = false
  /** The members that were notified of their removal from the group. */
  readonly thrownOut: string[] = []

  constructor(seed: number) {
    this.random = seededRandom(`told ${seed}`)
    this.log = new CommittedLog(this.random)
    this.log.environment.currentImage = imageWith({ t: PARTITIONS })
    this.log.onCommitted = () => this.#gather()
    this.#gather()
  }

  isFact(fact: string): void {
    this.responseCount++
    assert.ok(this.#committedStates.has(fact), `Exposed to a client, but not committed: ${fact}`)
  }

  /** Whether the member exists in the current coordinator's state. */
  isMember(groupId: string, memberId: string): boolean {
    const { machine } = this.log
    const all = [...machine.describe(groupId, 5).reply.members, ...machine.describeConsumer(groupId).reply.members]
    return all.some((member) => member.memberId === memberId)
  }

  #gather(): void {
    const { truth } = this.log
    for (const groupId of GROUPS) {
      for (const { memberId, memberAssignment } of truth.describe(groupId, 5).reply.members) {
        this.#committedStates.add(`${groupId} ${memberId} has ${partitionsIn(memberAssignment)}`)
      }
      for (const { memberId, memberEpoch, assignment } of truth.describeConsumer(groupId).reply.members) {
        const partitions = assignment.topicPartitions.flatMap((topic) => topic.partitions)
        this.#committedStates.add(`${groupId} ${memberId} is in ${memberEpoch}`)
        // The description also contains the partitions that the member has to revoke, which a heartbeat response omits.
        for (const some of subsets(partitions)) {
          this.#committedStates.add(`${groupId} ${memberId} has ${some}`)
          this.#committedStates.add(`${groupId} ${memberId} in ${memberEpoch} has ${some}`)
        }
      }
      this.#committedStates.add(`${groupId} offset ${offsetIn(truth.fetchOffsets(fetchRequest(groupId, false)).reply)}`)
    }
  }
}

function subsets(of: readonly number[]): number[][] {
  return Array.from({ length: 2 ** of.length }, (_, chosen) => of.filter((_, at) => ((chosen >> at) & 1) === 1))
}

interface Client {
  readonly groupId: string
  readonly memberId: string
  readonly reads: readonly number[]
  act(): void
}

class ConsumerClient implements Client {
  readonly groupId: string
  readonly memberId: string
  reads: readonly number[] = []
  readonly #simulation: Simulation
  #epoch = 0
  #isWaiting = false

  constructor(simulation: Simulation, groupId: string, memberId: string) {
    this.#simulation = simulation
    this.groupId = groupId
    this.memberId = memberId
  }

  act(): void {
    if (this.#isWaiting) return
    if (!this.#simulation.isSteady && this.#epoch > 0 && this.#simulation.random.below(25) === 0) return this.#leave()
    const owned = this.reads.length === 0 ? [] : [{ topicId: topicIdOf('t'), partitions: [...this.reads] }]
    const full = { rebalanceTimeoutMs: 30_000, subscribedTopicNames: ['t'], topicPartitions: owned }
    this.#send(this.#epoch, full, (reply) => this.#onReply(reply))
  }

  #leave(): void {
    this.reads = []
    this.#send(-1, {}, () => {})
    this.#epoch = 0
  }

  #send(memberEpoch: number, parts: object, onReply: (reply: ConsumerHeartbeatReply) => void): void {
    const request = {
      groupId: this.groupId,
      memberId: this.memberId,
      memberEpoch,
      instanceId: null,
      rackId: null,
      rebalanceTimeoutMs: -1,
      subscribedTopicNames: null,
      subscribedTopicRegex: null,
      serverAssignor: null,
      wantsSessionTimeout: false,
      reason: null,
      topicPartitions: null,
      ...parts,
    }
    this.#isWaiting = true
    const ticket = ticketOf<ConsumerHeartbeatReply>(onReply, (error) => {
      if (error !== 'FENCED_MEMBER_EPOCH' && error !== 'UNKNOWN_MEMBER_ID') return
      this.#simulation.thrownOut.push(this.memberId)
      this.#epoch = 0
      this.reads = []
    })
    const onResponse = (handleResponse: () => void) => {
      this.#isWaiting = false
      handleResponse()
    }
    const waiting = {
      resolve: (reply: ConsumerHeartbeatReply) => onResponse(() => ticket.resolve(reply)),
      reject: (error: ProtocolError) => onResponse(() => ticket.reject(error)),
    }
    const caller = testCaller({ apiVersion: 1 })
    this.#simulation.log.submit<ConsumerHeartbeatReply>(
      this.groupId,
      (machine, requestTicket, nowMs) => machine.consumerHeartbeat({ request, caller, ticket: requestTicket }, nowMs),
      waiting,
    )
  }

  #onReply({ memberEpoch, assignment }: ConsumerHeartbeatReply): void {
    const fact = `${this.groupId} ${this.memberId}`
    this.#epoch = memberEpoch
    if (assignment === null || assignment === undefined) return this.#simulation.isFact(`${fact} is in ${memberEpoch}`)
    this.reads = assignment.topicPartitions.flatMap(({ partitions }) => partitions)
    this.#simulation.isFact(`${fact} in ${memberEpoch} has ${this.reads}`)
  }
}

/** A classic protocol client. With eager rebalancing, it revokes all partitions before it joins. */
class ClassicClient implements Client {
  readonly groupId: string
  memberId = ''
  reads: readonly number[] = []
  readonly #simulation: Simulation
  readonly #instanceId: string | null
  #generation = -1
  #members: readonly string[] = []
  #state: 'out' | 'waiting' | 'joined' | 'in' = 'out'

  constructor(simulation: Simulation, groupId: string, instanceId: string | null) {
    this.#simulation = simulation
    this.groupId = groupId
    this.#instanceId = instanceId
  }

  act(): void {
    const chance = this.#simulation.isSteady ? -1 : this.#simulation.random.below(40)
    if (chance === 0) return this.#restart()
    if (this.#state === 'waiting') return chance === 1 ? this.#join() : undefined
    if (this.#state === 'out' || chance === 2) return this.#join()
    if (this.#state === 'joined') return this.#sync()
    this.#beat()
  }

  /** Simulates a process restart, which loses all state except the instance id. */
  #restart(): void {
    this.#trackRequest()
    this.reads = []
    this.memberId = ''
    this.#state = 'out'
  }

  #join(): void {
    const metadata = encodeVersioned(ConsumerProtocolSubscription, 1, { topics: ['t'] })
    const request = {
      groupId: this.groupId,
      memberId: this.memberId,
      groupInstanceId: this.#instanceId,
      reason: null,
      sessionTimeoutMs: 20_000,
      rebalanceTimeoutMs: 30_000,
      protocolType: 'consumer',
      protocols: [{ name: 'range', metadata }],
    }
    this.reads = []
    this.#state = 'waiting'
    const caller = testCaller({ apiVersion: 9 })
    const isStill = this.#trackRequest()
    this.#simulation.log.submit<JoinReply>(
      this.groupId,
      (machine, ticket, nowMs) => machine.join({ request, caller, ticket }, nowMs),
      ticketOf(
        (reply) => isStill() && this.#joined(reply),
        (error) => isStill() && this.#failed(error),
      ),
    )
  }

  #joined(reply: JoinReply): void {
    const error = errorName(reply.errorCode)
    if (error === 'MEMBER_ID_REQUIRED') this.memberId = reply.memberId
    if (error !== 'NONE') return this.#failed(error)
    this.memberId = reply.memberId
    this.#generation = reply.generationId!
    this.#members = reply.leader === reply.memberId ? reply.members.map(({ memberId }) => memberId) : []
    this.#state = 'joined'
  }

  #sync(): void {
    const partitionsOf = (at: number) =>
      Array.from({ length: PARTITIONS }, (_, index) => index).filter((index) => index % this.#members.length === at)
    const assignments = this.#members.map((memberId, at) => {
      const assignedPartitions = [{ topic: 't', partitions: partitionsOf(at) }]
      return { memberId, assignment: encodeVersioned(ConsumerProtocolAssignment, 1, { assignedPartitions }) }
    })
    const request = {
      groupId: this.groupId,
      memberId: this.memberId,
      groupInstanceId: this.#instanceId,
      assignments,
      generationId: this.#generation,
      protocolType: 'consumer',
      protocolName: 'range',
    }
    this.#state = 'waiting'
    const caller = testCaller({ apiVersion: 5 })
    const isStill = this.#trackRequest()
    this.#simulation.log.submit<SyncReply>(
      this.groupId,
      (machine, ticket, nowMs) => machine.sync({ request, caller, ticket }, nowMs),
      ticketOf(
        (reply) => isStill() && this.#synced(reply),
        (error) => isStill() && this.#failed(error),
      ),
    )
  }

  #synced({ errorCode, assignment }: SyncReply): void {
    const error = errorName(errorCode)
    if (error !== 'NONE') return this.#failed(error)
    this.#simulation.isFact(`${this.groupId} ${this.memberId} has ${partitionsIn(assignment)}`)
    this.reads = partitionsIn(assignment)
    this.#state = 'in'
  }

  #beat(): void {
    const request = {
      groupId: this.groupId,
      memberId: this.memberId,
      groupInstanceId: this.#instanceId,
      generationId: this.#generation,
    }
    const caller = testCaller()
    const isStill = this.#trackRequest()
    this.#simulation.log.submit<{ errorCode: number }>(
      this.groupId,
      (machine, ticket, nowMs) => machine.heartbeat({ request, caller, ticket }, nowMs),
      ticketOf(
        ({ errorCode }) => errorCode !== 0 && isStill() && this.#failed(errorName(errorCode)),
        () => {},
      ),
    )
  }

  #failed(error: ErrorName): void {
    this.#state = 'out'
    this.reads = []
    if (error !== 'UNKNOWN_MEMBER_ID' && error !== 'FENCED_INSTANCE_ID') return
    this.#simulation.thrownOut.push(this.memberId)
    this.memberId = ''
  }

  #request = 0
  /** Registers a new request. The returned function reports whether it is still the member's latest request. */
  #trackRequest(): () => boolean {
    const request = ++this.#request
    return () => request === this.#request
  }
}

function ticketOf<Reply>(onReply: (reply: Reply) => unknown, fail: (error: ErrorName) => unknown): Ticket<Reply> {
  return { resolve: (reply) => void onReply(reply), reject: ({ error }) => void fail(error) }
}

function partitionsIn(assignment: Buffer): number[] {
  if (assignment.length === 0) return []
  const { assignedPartitions } = decodeVersioned(ConsumerProtocolAssignment, assignment)
  return assignedPartitions.flatMap(({ partitions }) => [...partitions])
}

function fetchRequest(groupId: string, requireStable: boolean) {
  const topics = [{ name: 't', topicId: topicIdOf('t'), partitionIndexes: [0] }]
  return { groupId, memberId: null, memberEpoch: -1, topics, requireStable }
}

function offsetIn({ topics }: FetchGroupReply): number {
  return topics[0]!.partitions[0]!.committedOffset
}

/**
 * Commits an offset as an admin client, not as a member. The group may reject the commit, depending on its membership.
 */
function commit(simulation: Simulation, groupId: string, committedOffset: number): void {
  const partitions = [{ partitionIndex: 0, committedOffset, committedLeaderEpoch: -1, committedMetadata: '' }]
  const request = {
    groupId,
    memberId: '',
    groupInstanceId: null,
    generationIdOrMemberEpoch: -1,
    retentionTimeMs: -1,
    topics: [{ name: 't', topicId: topicIdOf('t'), partitions }],
  }
  const caller = testCaller({ apiVersion: 9 })
  simulation.log.submit<CommitReply>(
    groupId,
    (machine, ticket, nowMs) => machine.commitOffsets({ request, caller, ticket }, nowMs),
    ticketOf(
      ({ topics }) => {
        if (topics[0]!.partitions[0]!.errorCode !== 0) return
        simulation.isFact(`${groupId} offset ${committedOffset}`)
        simulation.ackedOffsets.set(groupId, Math.max(committedOffset, simulation.ackedOffsets.get(groupId) ?? -1))
      },
      () => {},
    ),
  )
}

function fetch(simulation: Simulation, groupId: string, requireStable: boolean): void {
  const before = simulation.ackedOffsets.get(groupId) ?? -1
  simulation.log.submit<FetchGroupReply>(
    groupId,
    (machine, ticket) => {
      const { reply, requiredHighWatermark } = machine.fetchOffsets(fetchRequest(groupId, requireStable))
      return step({ responses: [respond(ticket, reply)], requiredHighWatermark })
    },
    ticketOf(
      (reply) => {
        const offset = offsetIn(reply)
        simulation.isFact(`${groupId} offset ${offset}`)
        assert.ok(offset >= before, `${groupId}: ${offset} is returned, but ${before} was committed`)
      },
      () => {},
    ),
  )
}

function checkReaders(simulation: Simulation, clients: readonly Client[]): void {
  for (const groupId of GROUPS) {
    const readers = new Map<number, string>()
    for (const { memberId, reads } of clients.filter((client) => client.groupId === groupId)) {
      if (reads.length === 0 || !simulation.isMember(groupId, memberId)) continue
      for (const partition of reads) {
        const other = readers.get(partition)
        assert.equal(other, undefined, `${groupId}: ${partition} is read by ${other} and ${memberId}`)
        readers.set(partition, memberId)
      }
    }
  }
}

function clientsOf(simulation: Simulation): Client[] {
  return GROUPS.flatMap((groupId) =>
    Array.from({ length: 4 }, (_, at) => {
      const isConsumer = groupId === 'mixed' ? at < 2 : groupId === 'consumer'
      return isConsumer
        ? new ConsumerClient(simulation, groupId, `m${at}`)
        : new ClassicClient(simulation, groupId, at === 3 ? 'static' : null)
    }),
  )
}

function live(seed: number): number {
  const simulation = new Simulation(seed)
  const { log, random } = simulation
  const clients = clientsOf(simulation)
  for (let act = 0; act < ACTS; act++) {
    const chance = random.below(100)
    const groupId = GROUPS[random.below(GROUPS.length)]!
    if (chance < 60) clients[random.below(clients.length)]!.act()
    else if (chance < 75) log.commit()
    else if (chance < 82) log.advance(random.below(4000))
    else if (chance < 84) log.advance(random.below(30_000))
    else if (chance < 90) commit(simulation, groupId, act)
    else if (chance < 97) fetch(simulation, groupId, chance < 93)
    else if (chance < 98) log.isHeld = !log.isHeld
    else log.failOver()
    checkReaders(simulation, clients)
  }
  return simulation.responseCount
}

test('a failover never reverts client-visible state or assigns a partition to two consumers', async () => {
  let responseCount = 0
  const isWhole = await eachSeed({ file: import.meta.url, count: SEEDS }, (seed) => {
    responseCount += live(seed)
  })
  if (isWhole) assert.ok(responseCount > SEEDS * 20, `Only ${responseCount} responses were checked`)
})

test('a member that sends heartbeats stays in its group, even if the high watermark stalls for a long time', () => {
  const simulation = new Simulation(1)
  simulation.isSteady = true
  const clients = clientsOf(simulation)
  const newcomers = clients.filter((_, at) => at % 4 === 0)
  const liveOn = (seconds: number, present: readonly Client[]) => {
    for (let second = 0; second < seconds; second++) {
      for (const client of present) client.act()
      simulation.log.commit()
      simulation.log.advance(1000)
    }
  }
  liveOn(
    60,
    clients.filter((client) => !newcomers.includes(client)),
  )
  simulation.log.isHeld = true
  liveOn(601, clients)
  simulation.log.isHeld = false
  liveOn(60, clients)
  assert.deepEqual(simulation.thrownOut, [])
  for (const { groupId, memberId, reads } of clients) {
    assert.ok(simulation.isMember(groupId, memberId) && reads.length > 0, `${memberId} of ${groupId} reads`)
  }
  checkReaders(simulation, clients)
})
