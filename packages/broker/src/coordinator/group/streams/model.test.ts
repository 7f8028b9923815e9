/**
 * A randomized model test of a streams group. Instances join, leave, crash and retry, and requests and responses are
 * lost. The log rejects records, stalls, and loses its uncommitted records on failover. Topics and settings change. A
 * task has one active owner and at most one owner per process, members that send heartbeats stay in the group, and the
 * group eventually converges.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { timerKey } from '../heartbeat-group.ts'
import {
  type AssignedTasks,
  GROUP,
  type HeartbeatFields,
  joining,
  NOTHING,
  read,
  StreamsScene,
  text,
} from '../testing/streams-fixture.ts'

const SESSION_MS = 45_000
const DELAY_MS = 3000
const TOPICS = { in: 3, hop: 3, log: 3 }
/** The process id of each member. Processes `p` and `q` have two members each, and `r` has one. */
const PROCESSES = ['p', 'p', 'q', 'q', 'r']

/** A stream thread that follows the protocol. It applies each assignment before its next heartbeat. */
class Thread {
  readonly id: string
  readonly processId: string
  readonly instanceId: string | null
  readonly #scene: StreamsScene
  #generation = 0
  epoch = 0
  isIn = false
  owned: AssignedTasks = NOTHING
  /** Whether a response may have been lost, in which case the thread sends a full request. */
  #needsFullRequest = false
  /** Whether the thread may legitimately have been removed from the group. */
  #mayBeGone = false
  #spokeMs = 0
  /** Requests that the client has abandoned, but that are still in flight. */
  readonly #delayed: HeartbeatFields[] = []

  constructor(at: number, scene: StreamsScene) {
    this.id = `m${at}`
    this.processId = PROCESSES[at]!
    this.instanceId = at % 2 === 0 ? `i${at}` : null
    this.#scene = scene
  }

  /** The member id, which changes each time the thread's process restarts. */
  get memberId(): string {
    return `${this.id}-${this.#generation}`
  }

  beat(): void {
    if (this.isIn) this.#send(this.#heartbeat())
    else this.join()
  }

  join(): void {
    this.epoch = 0
    this.owned = NOTHING
    this.isIn = false
    this.#send(joining({ processId: this.processId, instanceId: this.instanceId }))
  }

  /** Sends a heartbeat whose response is lost. */
  beatUnheard(): void {
    if (!this.isIn) return
    this.#speak()
    this.#scene.send(this.memberId, this.#heartbeat())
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
    if (fields !== undefined && this.isIn && fields.epoch < this.epoch) this.#scene.send(this.memberId, fields)
  }

  leave(): void {
    if (this.isIn) this.#scene.send(this.memberId, { epoch: -1, instanceId: this.instanceId })
    this.#restart()
  }

  /** Restarts a static member. */
  bounce(): void {
    if (!this.isIn || this.instanceId === null) return
    this.#scene.send(this.memberId, { epoch: -2, instanceId: this.instanceId })
    this.#restart()
  }

  /** Simulates a crash, in which the process exits without leaving the group. */
  crash(): void {
    this.#restart()
  }

  /**
   * Called before the clock advances. A member that does not revoke its tasks in time is removed, even if it keeps
   * sending heartbeats.
   */
  beforeTime(ms: number): void {
    const timers = this.#scene.transcript.timers
    const leftMs = timers.get(timerKey(GROUP, this.memberId, 'rebalance'))
    if (leftMs !== undefined && leftMs <= ms) this.#mayBeGone = true
  }

  #speak(): void {
    if (this.#scene.transcript.nowMs - this.#spokeMs >= SESSION_MS) this.#mayBeGone = true
    this.#spokeMs = this.#scene.transcript.nowMs
  }

  #heartbeat(): HeartbeatFields {
    const full = { rebalanceTimeoutMs: 60_000, processId: this.processId }
    const { epoch, owned, instanceId } = this
    return { epoch, owned, instanceId, ...(this.#needsFullRequest ? full : {}) }
  }

  #send(fields: HeartbeatFields): void {
    this.#speak()
    const ticket = this.#scene.send(this.memberId, fields)
    if (ticket.error === 'FENCED_MEMBER_EPOCH' || ticket.error === 'UNKNOWN_MEMBER_ID') {
      assert.ok(this.#mayBeGone, `${this.id} has sent its heartbeats but received ${ticket.error}`)
      return this.#forget()
    }
    this.#needsFullRequest = true
    if (!ticket.isCompleted || ticket.error !== null) return
    const { epoch, tasks } = read(ticket.reply.reply)
    assert.ok(epoch >= this.epoch, 'Epochs never decrease')
    this.isIn = true
    this.epoch = epoch
    this.#mayBeGone = false
    this.#needsFullRequest = false
    if (tasks !== null) this.owned = tasks
  }

  #restart(): void {
    this.#generation++
    this.#delayed.length = 0
    this.#forget()
  }

  #forget(): void {
    this.isIn = false
    this.owned = NOTHING
    this.epoch = 0
  }
}

type Act = (scene: StreamsScene, threads: readonly Thread[]) => void

function ofThread(weight: number, act: (thread: Thread) => void): { weight: number; arbitrary: fc.Arbitrary<Act> } {
  const arbitrary = fc.nat(PROCESSES.length - 1).map(
    (at): Act =>
      (_, threads) =>
        act(threads[at]!),
  )
  return { weight, arbitrary }
}

function ofScene<T>(weight: number, what: fc.Arbitrary<T>, act: (scene: StreamsScene, value: T) => void) {
  const arbitrary = what.map(
    (value): Act =>
      (scene) =>
        act(scene, value),
  )
  return { weight, arbitrary }
}

function pass(scene: StreamsScene, threads: readonly Thread[], ms: number): void {
  for (const thread of threads) thread.beforeTime(ms)
  scene.transcript.advance(ms)
}

const topics = fc.constantFrom<Readonly<Record<string, number>>>(
  TOPICS,
  { in: 3 },
  { hop: 3, log: 3 },
  { in: 5, hop: 3, log: 3 },
  { in: 5, hop: 5, log: 5 },
)

const act: fc.Arbitrary<Act> = fc.oneof(
  ofThread(14, (thread) => thread.beat()),
  ofThread(2, (thread) => thread.beatUnheard()),
  ofThread(2, (thread) => thread.beatDelayed()),
  ofThread(2, (thread) => thread.arrive()),
  ofThread(1, (thread) => thread.leave()),
  ofThread(1, (thread) => thread.bounce()),
  ofThread(1, (thread) => thread.crash()),
  ofThread(1, (thread) => thread.join()),
  {
    weight: 3,
    arbitrary: fc.integer({ min: 1, max: 50_000 }).map(
      (ms): Act =>
        (scene, threads) =>
          pass(scene, threads, ms),
    ),
  },
  ofScene(2, topics, (scene, all) => scene.setTopics(all)),
  ofScene(1, fc.nat(2), (scene, standbyReplicas) => scene.set({ standbyReplicas })),
  ofScene(1, fc.constant('COORDINATOR_NOT_AVAILABLE' as const), (scene, error) => scene.transcript.rejectNext(error)),
  ofScene(1, fc.constant(null), (scene) => scene.transcript.holdCommits()),
  ofScene(1, fc.constant(null), (scene) => scene.transcript.releaseCommits()),
  ofScene(1, fc.nat(3), (scene, surviving) => scene.failOver(surviving)),
)

/**
 * Checks what the threads actually run, not the coordinator's view. A thread that has not yet detected its session
 * expiry is ignored.
 */
function checkTasks(scene: StreamsScene, threads: readonly Thread[]): void {
  if (scene.present === undefined) return
  const alive = new Set(scene.describe().members.map(({ memberId }) => memberId))
  const active = new Set<string>()
  const places = new Set<string>()
  for (const { owned, processId } of threads.filter(({ memberId, isIn }) => isIn && alive.has(memberId))) {
    for (const task of owned.active) {
      assert.ok(!active.has(task), `${task} has more than one active owner`)
      active.add(task)
    }
    for (const task of [...owned.active, ...owned.standby, ...owned.warmup]) {
      const place = `${processId} ${task}`
      assert.ok(!places.has(place), `${task} has more than one owner in process ${processId}`)
      places.add(place)
    }
  }
}

function checkReplay(scene: StreamsScene): void {
  if (scene.present === undefined) return
  const replayed = new StreamsScene({})
  replayed.environment.currentImage = scene.environment.currentImage
  for (const { record } of scene.transcript.log) replayed.transcript.append(record)
  assert.deepEqual(replayed.describe(), scene.describe())
  assert.deepEqual(replayed.group.subscribedTopics(), scene.group.subscribedTopics())
}

/**
 * Each change bumps the epoch once. To converge, the group needs one round of heartbeats for each of these steps:
 * resend a lost response, announce the change, revoke tasks, report the revocation, and assign the tasks.
 */
const ROUNDS_MAX = 8

function converge(scene: StreamsScene, threads: readonly Thread[]): void {
  scene.transcript.rejectNext(null)
  scene.transcript.releaseCommits()
  scene.setTopics(TOPICS)
  // Wait until crashed members have been removed, and until the initial rebalance delay of a new group has passed.
  for (const ms of [SESSION_MS / 3, SESSION_MS / 3, SESSION_MS / 3, DELAY_MS]) {
    for (const thread of threads) thread.beat()
    pass(scene, threads, ms)
  }
  for (let round = 0; round < ROUNDS_MAX; round++) for (const thread of threads) thread.beat()
  const { groupState, groupEpoch, members } = scene.describe()
  assert.equal(groupState, 'Stable')
  assert.equal(members.length, threads.length)
  const active: string[] = []
  for (const { memberEpoch, assignment, targetAssignment } of members) {
    assert.equal(memberEpoch, groupEpoch)
    assert.deepEqual(assignment, targetAssignment)
    active.push(...text(assignment.activeTasks))
  }
  assert.deepEqual(active.sort(), ['0_0', '0_1', '0_2', '1_0', '1_1', '1_2'])
  const from = scene.transcript.log.length
  for (const thread of threads) thread.beat()
  assert.equal(scene.transcript.log.length, from, 'A stable group writes nothing')
}

test('under random events, each task has one active owner, live members are never removed, and the group converges', async () => {
  await fc.assert(
    fc.property(fc.array(act, { minLength: 10, maxLength: 80, size: 'max' }), fc.boolean(), (acts, isDelayed) => {
      const scene = new StreamsScene(TOPICS, { initialRebalanceDelayMs: isDelayed ? DELAY_MS : 0 })
      const threads = PROCESSES.map((_, at) => new Thread(at, scene))
      for (const each of acts) {
        each(scene, threads)
        checkTasks(scene, threads)
      }
      checkReplay(scene)
      converge(scene, threads)
      checkTasks(scene, threads)
      checkReplay(scene)
    }),
    { numRuns: 100 },
  )
})
