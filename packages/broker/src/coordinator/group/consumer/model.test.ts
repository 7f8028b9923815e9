/**
 * A randomized model test of a consumer group. Members join, leave and retry, and requests and responses are lost. The
 * log rejects records, stalls, and loses its uncommitted records on failover. Each partition has one owner and one
 * consumer, members that send heartbeats stay in the group, and the group eventually converges.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { timerKey } from '../heartbeat-group.ts'
import { GROUP, type HeartbeatFields, joining, Scene } from '../testing/consumer-fixture.ts'

const SESSION_MS = 45_000
const EVERYTHING = { t: [0, 1, 2, 3, 4, 5, 6, 7] }

/** A consumer that either follows the protocol, or loses or misreports its state and fails to revoke partitions. */
class Client {
  readonly id: string
  readonly #scene: Scene
  epoch = 0
  isIn = false
  /**
   * The partitions that the consumer currently consumes. It revokes partitions one heartbeat after the coordinator
   * requests the revocation.
   */
  owned: Readonly<Record<string, readonly number[]>> = {}
  #names: readonly string[] = ['t']
  /** Whether a response may have been lost, in which case the consumer sends a full request. */
  #needsFullRequest = false
  /** Whether the consumer may legitimately have been removed from the group. */
  #mayBeGone = false
  #spokeMs = 0
  /** Requests that the client has abandoned, but that are still in flight. */
  readonly #delayed: HeartbeatFields[] = []

  constructor(id: string, scene: Scene) {
    this.id = id
    this.#scene = scene
  }

  /** Whether the consumer should still be a member, given the responses that it has received. */
  get isSure(): boolean {
    return this.isIn && !this.#mayBeGone && !this.#missedHeartbeats
  }

  beat(): void {
    if (!this.isIn) return this.join(this.#names)
    this.#send(this.#heartbeat())
  }

  join(names: readonly string[]): void {
    this.#names = names
    this.epoch = 0
    this.owned = {}
    this.isIn = false
    this.#send(joining(names))
  }

  /** Sends a heartbeat whose response is lost. */
  beatUnheard(): void {
    if (!this.isIn) return
    this.#speak()
    this.#scene.send(this.id, this.#heartbeat())
    this.#needsFullRequest = true
  }

  /** Sends a heartbeat, receives no response, and retries on another connection before the first request is read. */
  beatDelayed(): void {
    if (!this.isIn) return
    this.#delayed.push(this.#heartbeat())
    this.#needsFullRequest = true
  }

  /** Delivers a long-delayed request. Within an epoch, a duplicate cannot be distinguished from a new request. */
  arrive(): void {
    const fields = this.#delayed.shift()
    if (fields !== undefined && this.isIn && fields.epoch < this.epoch) this.#scene.send(this.id, fields)
  }

  subscribe(names: readonly string[]): void {
    if (!this.isIn) return
    this.#names = names
    this.#send({ ...this.#heartbeat(), subscribedTopicNames: [...names] })
  }

  lie(epoch: number): void {
    const ticket = this.#scene.send(this.id, { epoch, owned: EVERYTHING })
    this.#needsFullRequest = true
    this.#mayBeGone = true
    if (epoch === -1 && ticket.error === null) this.#forget()
    // A joining member has no partitions. The group may have removed this member earlier, and reassigned its
    // partitions.
    if (epoch === 0 && ticket.error === null) this.owned = {}
  }

  leave(): void {
    if (this.isIn) this.#scene.send(this.id, { epoch: -1 })
    this.#forget()
  }

  /**
   * Called before the clock advances. A member that misses its revocation deadline is removed, even if it sends
   * heartbeats.
   */
  beforeTime(ms: number): void {
    const leftMs = this.#scene.timers.get(timerKey(GROUP, this.id, 'rebalance'))
    if (leftMs !== undefined && leftMs <= ms) this.#mayBeGone = true
  }

  get #missedHeartbeats(): boolean {
    return this.#scene.transcript.nowMs - this.#spokeMs >= SESSION_MS
  }

  #speak(): void {
    if (this.#missedHeartbeats) this.#mayBeGone = true
    this.#spokeMs = this.#scene.transcript.nowMs
  }

  #heartbeat(): HeartbeatFields {
    const full = { rebalanceTimeoutMs: 60_000, subscribedTopicNames: [...this.#names] }
    return { epoch: this.epoch, owned: this.owned, ...(this.#needsFullRequest ? full : {}) }
  }

  #send(fields: HeartbeatFields): void {
    this.#speak()
    const ticket = this.#scene.send(this.id, fields)
    if (ticket.error === 'FENCED_MEMBER_EPOCH' || ticket.error === 'UNKNOWN_MEMBER_ID') {
      assert.ok(this.#mayBeGone, `${this.id} has sent its heartbeats but received ${ticket.error}`)
      return this.#forget()
    }
    this.#needsFullRequest = true
    if (!ticket.isCompleted || ticket.error !== null) return
    const { epoch, assignment } = this.#scene.read(ticket.reply)
    assert.ok(epoch >= this.epoch, 'Epochs never decrease')
    this.isIn = true
    this.epoch = epoch
    this.#mayBeGone = false
    this.#needsFullRequest = false
    if (assignment !== null) this.owned = assignment
  }

  #forget(): void {
    this.isIn = false
    this.owned = {}
    this.epoch = 0
  }
}

type Act = (scene: Scene, clients: readonly Client[]) => void

const who = fc.nat(4)
const names = fc.subarray(['t', 'u', 'later'])

function ofClient(weight: number, act: (client: Client) => void): { weight: number; arbitrary: fc.Arbitrary<Act> } {
  const arbitrary = who.map(
    (at): Act =>
      (_, clients) =>
        act(clients[at]!),
  )
  return { weight, arbitrary }
}

function ofScene<T>(weight: number, what: fc.Arbitrary<T>, act: (scene: Scene, value: T) => void) {
  const arbitrary = what.map(
    (value): Act =>
      (scene) =>
        act(scene, value),
  )
  return { weight, arbitrary }
}

const act: fc.Arbitrary<Act> = fc.oneof(
  ofClient(10, (client) => client.beat()),
  ofClient(2, (client) => client.beatUnheard()),
  ofClient(2, (client) => client.beatDelayed()),
  ofClient(2, (client) => client.arrive()),
  ofClient(1, (client) => client.leave()),
  {
    weight: 2,
    arbitrary: fc.tuple(who, names).map(
      ([at, topics]): Act =>
        (_, clients) =>
          clients[at]!.join(topics),
    ),
  },
  {
    weight: 2,
    arbitrary: fc.tuple(who, names).map(
      ([at, topics]): Act =>
        (_, clients) =>
          clients[at]!.subscribe(topics),
    ),
  },
  {
    weight: 1,
    arbitrary: fc.tuple(who, fc.integer({ min: -1, max: 12 })).map(
      ([at, epoch]): Act =>
        (_, clients) =>
          clients[at]!.lie(epoch),
    ),
  },
  {
    weight: 3,
    arbitrary: fc.integer({ min: 1, max: 50_000 }).map(
      (ms): Act =>
        (scene, clients) => {
          for (const client of clients) client.beforeTime(ms)
          scene.transcript.advance(ms)
        },
    ),
  },
  ofScene(2, fc.record({ t: fc.integer({ min: 1, max: 8 }), u: fc.integer({ min: 1, max: 3 }) }), (scene, topics) =>
    scene.setTopics(topics),
  ),
  ofScene(1, fc.constant({ t: 8, later: 2 }), (scene, topics) => scene.setTopics(topics)),
  ofScene(1, fc.constant('COORDINATOR_NOT_AVAILABLE' as const), (scene, error) => scene.transcript.rejectNext(error)),
  ofScene(1, fc.constant(null), (scene) => scene.transcript.holdCommits()),
  ofScene(1, fc.constant(null), (scene) => scene.transcript.releaseCommits()),
  ofScene(1, fc.nat(3), (scene, survivingCount) => scene.failOver(survivingCount)),
)

function checkOwners(scene: Scene): void {
  if (scene.present === undefined) return
  const owners = new Map<string, string>()
  for (const { memberId, assignment } of scene.group.describe().members) {
    for (const { topicName, partitions } of assignment.topicPartitions) {
      for (const partition of partitions) {
        const key = `${topicName}-${partition}`
        assert.equal(owners.get(key), undefined, `${key} is ${owners.get(key)}'s and ${memberId}'s`)
        owners.set(key, memberId)
      }
    }
  }
}

/**
 * Checks what the consumers actually consume, not the coordinator's view. A member may not have detected yet that its
 * session has expired.
 */
function checkReaders(scene: Scene, clients: readonly Client[]): void {
  if (scene.present === undefined) return
  const alive = new Set(scene.group.describe().members.map(({ memberId }) => memberId))
  const readers = new Set<string>()
  for (const client of clients.filter(({ id, isIn }) => isIn && alive.has(id))) {
    for (const [topic, partitions] of Object.entries(client.owned)) {
      for (const partition of partitions) {
        assert.ok(!readers.has(`${topic}-${partition}`), `${topic}-${partition} has more than one consumer`)
        readers.add(`${topic}-${partition}`)
      }
    }
  }
}

/** Asserts that members can fetch their offsets. Otherwise a consumer would start at the wrong offset. */
function checkFetches(scene: Scene, clients: readonly Client[]): void {
  for (const { id, epoch } of clients.filter(({ isSure }) => isSure)) {
    assert.equal(scene.group.checkFetch({ memberId: id, memberEpoch: epoch }), null, `${id} may fetch its offsets`)
  }
}

function checkReplay(scene: Scene): void {
  if (scene.present === undefined) return
  const replayed = new Scene()
  replayed.environment.currentImage = scene.environment.currentImage
  for (const { record } of scene.transcript.log) replayed.transcript.append(record)
  assert.deepEqual(replayed.group.describe(), scene.group.describe())
  assert.deepEqual(new Set(replayed.group.subscribedTopics()), scene.group.subscribedTopics())
}

/**
 * Each change bumps the epoch once. To converge, the group needs one round of heartbeats for each of these steps:
 * resend a lost response, announce the change, revoke partitions, report the revocation, and assign the partitions.
 */
const ROUNDS_MAX = 7

function updateMember(scene: Scene, clients: readonly Client[]): void {
  scene.transcript.rejectNext(null)
  scene.transcript.releaseCommits()
  for (let round = 0; round < ROUNDS_MAX; round++) for (const client of clients) client.beat()
  const { groupState, groupEpoch, members } = scene.group.describe()
  assert.equal(groupState, 'Stable')
  assert.equal(members.length, clients.length)
  for (const { memberEpoch, assignment, targetAssignment } of members) {
    assert.equal(memberEpoch, groupEpoch)
    assert.deepEqual(new Set(assignment.topicPartitions), new Set(targetAssignment.topicPartitions))
  }
  const from = scene.transcript.log.length
  for (const client of clients) client.beat()
  assert.equal(scene.transcript.log.length, from, 'A stable group writes nothing')
}

test('under random events, each partition has one owner, live members are never removed, and the group converges', async () => {
  await fc.assert(
    fc.property(fc.array(act, { minLength: 10, maxLength: 80, size: 'max' }), (acts) => {
      const scene = new Scene({ t: 6, u: 2 })
      const clients = Array.from({ length: 5 }, (_, at) => new Client(`m${at}`, scene))
      for (const each of acts) {
        const { subject } = scene.transcript
        const before = scene.present === undefined ? 0 : scene.group.describe().groupEpoch
        each(scene, clients)
        checkOwners(scene)
        checkReaders(scene, clients)
        checkFetches(scene, clients)
        const now = scene.present === undefined ? 0 : scene.group.describe().groupEpoch
        assert.ok(now >= before || scene.transcript.subject !== subject, 'The group epoch never decreases')
      }
      checkReplay(scene)
      updateMember(scene, clients)
      checkReplay(scene)
    }),
    { numRuns: IS_NIGHTLY ? 200 : 100 },
  )
})
