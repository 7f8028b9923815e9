/** The invariant of README.md, with a real metadata store, a topic that fails on demand, and fake time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { TaskHealth } from '@ottla/base/logging'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { imageOf, type MetadataImage } from '@ottla/metadata'
import { MemoryStore } from '@ottla/metadata/memory'
import { eventsIn, lineOf, type StoredEvent } from '../testing/audit-events.ts'
import { AuditTrail, FLUSH_MS_MAX, INTERVAL_MS, SHOWN_GROUPS_MAX } from './audit-trail.ts'
import { QUIET_FAILURE_MS } from './event-queue.ts'
import { type Action, type Actor, EVENT_BYTES_MAX } from './events.ts'
import { UNRESPONSIVE_MS } from './runs.ts'
import { DISTINCT_MAX, OWNER_SHARE_MAX } from './tally.ts'

const ANN: Actor = { principal: 'User:ann', address: '10.0.0.7', port: 4000, clientId: 'app', listener: 'CLIENT' }
const MAY_BE_LOST = 'Gap EVENTS_MAY_BE_LOST'

function deletion(name: string, outcome: Pick<Action, 'status' | 'code'> = { status: 'success' }): Action {
  return { operation: 'DeleteTopics', activity: 'delete', resource: { type: 'topic', name }, ...outcome }
}

const reading = (name: string): Action => ({ ...deletion(name), operation: 'Fetch', activity: 'read' })

class Cluster {
  readonly time = new FakeTime({ wallMs: 1_700_000_000_000 })
  readonly health = new TaskHealth(this.time)
  readonly events: StoredEvent[] = []
  /** `unacknowledged` stores a batch, and loses the response. */
  topic: 'available' | 'unavailable' | 'unacknowledged' = 'available'
  readonly #store = new MemoryStore()
  readonly #random = seededRandom(1)
  readonly #registered = new Map<number, { incarnation: string }>()
  readonly #sessions = new Map<number, { incarnation: string }>()
  readonly #running = new Map<number, { trail: AuditTrail; kill: () => void }>()
  #runCount = 0

  get lines(): string[] {
    return this.events.map(lineOf)
  }

  async start(brokerId: number, bytesMax?: number): Promise<AuditTrail> {
    const incarnation = `secret-${++this.#runCount}`
    let isKilled = false
    const never = new Promise<never>(() => {})
    const trail = new AuditTrail({
      brokerId,
      incarnation,
      clock: this.time,
      timers: this.time,
      random: this.#random,
      ...(bytesMax && { bytesMax }),
      logger: this.health.observing(new MemoryLogger()),
      image: () => ({ clusterId: 'c' }) as MetadataImage,
      store: { commit: (changes) => (isKilled ? never : this.#store.commit(changes)) },
      write: async (batch) => {
        if (isKilled) await never
        if (this.topic !== 'unavailable') this.events.push(...eventsIn(batch))
        if (this.topic !== 'available') throw new Error('no leader')
      },
    })
    this.#registered.set(brokerId, { incarnation })
    this.#sessions.set(brokerId, { incarnation })
    this.#running.set(brokerId, { trail, kill: () => (isKilled = true) })
    await this.time.until(trail.start())
    await this.run(0)
    return trail
  }

  kill(brokerId: number): void {
    this.#running.get(brokerId)!.kill()
    this.#running.delete(brokerId)
    this.#sessions.delete(brokerId)
  }

  async stop(brokerId: number): Promise<void> {
    const { trail } = this.#running.get(brokerId)!
    await this.time.until(trail.announceStop())
    await this.time.until(trail[Symbol.asyncDispose]())
    this.kill(brokerId)
  }

  setSession(brokerId: number, isLive: boolean): void {
    if (isLive) this.#sessions.set(brokerId, this.#registered.get(brokerId)!)
    else this.#sessions.delete(brokerId)
  }

  /** Publishes the metadata to the running brokers, and lets time pass. */
  async run(forMs: number): Promise<MetadataImage> {
    const members = { brokers: new Map(this.#registered), sessions: new Map(this.#sessions) }
    const image = { ...imageOf(await this.#store.read('')), ...members } as unknown as MetadataImage
    for (const { trail } of this.#running.values()) trail.publish(image)
    await this.time.run(forMs)
    return image
  }
}

test('a clean restart reports no gap, even if the topic was unavailable for the event of the stop', async () => {
  const cluster = new Cluster()
  ;(await cluster.start(1)).begin(ANN)([deletion('a')])
  await cluster.stop(1)
  await cluster.start(1)
  cluster.topic = 'unavailable'
  await cluster.stop(1)
  cluster.topic = 'available'
  await cluster.start(1)
  const start = 'Start Success'
  assert.deepEqual(cluster.lines, [start, 'User:ann DeleteTopics topic a Success', 'Stop Success', start, start])
  assert.doesNotMatch(JSON.stringify(cluster.events), /secret/)
})

test('the next run reports a killed run once, even if that run stored no event at all', async () => {
  const cluster = new Cluster()
  cluster.topic = 'unavailable'
  ;(await cluster.start(1)).begin(ANN)([deletion('a')])
  cluster.kill(1)
  cluster.topic = 'available'
  await cluster.start(1)
  await cluster.stop(1)
  await cluster.start(1)
  assert.deepEqual(cluster.lines, ['Start Success', MAY_BE_LOST, 'Stop Success', 'Start Success'])
})

test('a report that is lost with its own broker is repeated', async () => {
  const cluster = new Cluster()
  await cluster.start(1)
  cluster.kill(1)
  cluster.topic = 'unavailable'
  await cluster.start(1)
  cluster.kill(1)
  cluster.topic = 'available'
  await cluster.start(1)
  const reported = cluster.events.flatMap(({ unmapped }) => unmapped?.run ?? [])
  assert.equal(new Set(reported).size, 2)
  assert.ok(reported.includes(cluster.events[0]!.metadata.correlation_uid))
})

test('one other broker reports a broker that never returns, and again each time that it loses its session', async () => {
  const cluster = new Cluster()
  for (const id of [1, 2, 3]) await cluster.start(id)
  for (const isLive of [false, false, true]) {
    cluster.setSession(1, isLive)
    await cluster.run(UNRESPONSIVE_MS)
  }
  cluster.kill(1)
  await cluster.run(UNRESPONSIVE_MS)
  const gaps = cluster.events.filter((event) => lineOf(event) === MAY_BE_LOST)
  const names = gaps.map(({ metadata, unmapped }) => `${metadata.log_provider} about ${unmapped!.broker}`)
  assert.deepEqual(names, ['broker-2 about 1', 'broker-2 about 1'])
})

test('a broker whose session is revoked during its clean shutdown is not reported', async () => {
  const cluster = new Cluster()
  for (const id of [1, 2]) await cluster.start(id)
  cluster.setSession(2, false)
  await cluster.run(2 * FLUSH_MS_MAX)
  await cluster.stop(2)
  await cluster.run(UNRESPONSIVE_MS)
  assert.deepEqual(cluster.lines, ['Start Success', 'Start Success', 'Stop Success'])
})

for (const cause of ['an event that is not stored', 'a change without an outcome']) {
  test(`a shutdown with ${cause} is bounded, and is reported as a gap`, async () => {
    const cluster = new Cluster()
    const finish = (await cluster.start(1)).begin(ANN)
    if (cause.includes('not stored')) {
      cluster.topic = 'unavailable'
      finish([deletion('a')])
    }
    const beganMs = cluster.time.monotonicMs()
    await cluster.stop(1)
    assert.ok(cluster.time.monotonicMs() - beganMs <= 2 * FLUSH_MS_MAX)
    cluster.topic = 'available'
    await cluster.start(1)
    assert.equal(cluster.lines.at(-1), MAY_BE_LOST)
  })
}

test('a full queue reports how many events it dropped, and a failing topic is visible until it recovers', async () => {
  const cluster = new Cluster()
  const trail = await cluster.start(1, 20_000)
  cluster.topic = 'unavailable'
  for (let i = 0; i < 100; i++) trail.begin(ANN)([deletion(`t${i}`)])
  await cluster.run(QUIET_FAILURE_MS - 1)
  assert.deepEqual(cluster.health.failures(), [])
  await cluster.run(5_000)
  assert.match(cluster.health.failures()[0]!.message, /Cannot store audit events.*no leader/)
  cluster.topic = 'available'
  await cluster.run(5_000)
  assert.deepEqual(cluster.health.failures(), [])
  const [gap, stored] = [cluster.events.at(-1)!, cluster.events.filter(({ api }) => api !== undefined).length]
  assert.ok(stored > 10 && stored < 100)
  assert.deepEqual([lineOf(gap), gap.count, trail.queue.droppedCount], ['Gap EVENTS_LOST', 100 - stored, 100 - stored])
  assert.equal(gap.metadata.sequence, 101)
})

test('a flood of denials displaces no change', async () => {
  const cluster = new Cluster()
  const trail = await cluster.start(1, 20_000)
  for (let i = 0; i < 500; i++) trail.failed(ANN, deletion(`t${i}`, { status: 'failure' }))
  trail.begin(ANN)([deletion('real')])
  await cluster.run(0)
  assert.deepEqual(cluster.lines.slice(-2), ['User:ann DeleteTopics topic real Success', 'Gap EVENTS_LOST'])
})

for (const method of ['accessed', 'accessedInConsole'] as const) {
  test(`a flood of reads displaces no denied change: ${method}`, async () => {
    const cluster = new Cluster()
    const trail = await cluster.start(1, 20_000)
    for (let i = 0; i < 500; i++) trail[method](ANN, reading(`t${i}`))
    trail.failed(ANN, deletion('attempted', { status: 'failure' }))
    await cluster.run(0)
    assert.deepEqual(cluster.lines.slice(-2), ['User:ann DeleteTopics topic attempted Failure', 'Gap EVENTS_LOST'])
  })

  test(`a flood of authentications displaces no read: ${method}`, async () => {
    const cluster = new Cluster()
    const trail = await cluster.start(1, 20_000)
    for (let i = 0; i < 100; i++) trail.login({ ...ANN, principal: `User:${i}` }, { mechanism: 'PLAIN', failure: null })
    trail[method](ANN, reading('a'))
    await cluster.run(0)
    assert.deepEqual(cluster.lines.slice(-2), ['User:ann Fetch topic a Success', 'Gap EVENTS_LOST'])
  })
}

test('repeated reads in the console are counted, and those beyond the limit are a gap that names the console', async () => {
  const cluster = new Cluster()
  const trail = await cluster.start(1)
  for (const name of 'aaab') trail.accessedInConsole(ANN, reading(name))
  await cluster.run(INTERVAL_MS)
  assert.deepEqual(
    cluster.events.slice(1).map(({ resources, count }) => `${resources![0]!.name} x${count}`),
    ['a x1', 'b x1', 'a x2'],
  )
  for (let i = 0; i <= DISTINCT_MAX; i++) trail.accessedInConsole(ANN, reading(`t${i}`))
  await cluster.run(INTERVAL_MS)
  assert.equal(cluster.lines.at(-1), 'Gap EVENTS_NOT_ITEMIZED')
  assert.match(JSON.stringify(cluster.events.at(-1)), /in the console/)
})

test("a person's name and a route are stored if there are any, and are cut to a bounded length", async () => {
  const cluster = new Cluster()
  const trail = await cluster.start(1)
  const denial = deletion('a', { status: 'failure' })
  trail.failed(ANN, denial)
  trail.failed({ ...ANN, fullName: 'n'.repeat(1_000) }, { ...denial, route: 'r'.repeat(1_000) })
  await cluster.run(0)
  assert.deepEqual(
    cluster.events.slice(1).map(({ actor, resources }) => [actor!.user.full_name, resources![1]?.name]),
    [
      [undefined, undefined],
      ['n'.repeat(256), 'r'.repeat(256)],
    ],
  )
})

test('the counts of logins add up, and their events are bounded', async () => {
  const cluster = new Cluster()
  const trail = await cluster.start(1)
  const total = 3 * DISTINCT_MAX
  for (let i = 0; i < total; i++) {
    trail.login(ANN, { mechanism: 'PLAIN', failure: null })
    trail.login({ ...ANN, principal: `User:${i}${'x'.repeat(5000)}` }, { mechanism: 'PLAIN', failure: 'wrong' })
  }
  await cluster.run(INTERVAL_MS)
  const countsOf = (line: string) => cluster.events.filter((event) => lineOf(event) === line).map(({ count }) => count)
  assert.deepEqual(countsOf('User:ann Logon PLAIN Success'), [1, total - 1])
  assert.deepEqual(countsOf('Gap EVENTS_NOT_ITEMIZED'), [total - DISTINCT_MAX])
  assert.equal(cluster.events.length, 1 + 2 + DISTINCT_MAX + 1)
  assert.ok(cluster.events.every((event) => JSON.stringify(event).length < 2000))
})

test('one principal cannot use up the budget of others, nor its denied reads that of its denied changes', async () => {
  const cluster = new Cluster()
  const trail = await cluster.start(1)
  const deny = (principal: string, { count, isRoutine }: { count: number; isRoutine: boolean }): void => {
    const denial = { operation: isRoutine ? 'Fetch' : 'DeleteTopics', activity: 'denied', isRoutine } as const
    for (let i = 0; i < count; i++)
      trail.failed({ ...ANN, principal }, { ...deletion(`t${i}`, { status: 'failure' }), ...denial })
  }
  deny('User:loud', { count: DISTINCT_MAX + 7, isRoutine: true })
  deny('User:loud', { count: DISTINCT_MAX, isRoutine: false })
  deny('User:other', { count: OWNER_SHARE_MAX + 3, isRoutine: true })
  deny('User:intern', { count: 2, isRoutine: false })
  await cluster.run(INTERVAL_MS)
  const countOf = (start: string) => cluster.lines.filter((line) => line.startsWith(start)).length
  assert.deepEqual(['User:loud Fetch', 'User:loud Delete', 'User:other Fetch', 'User:intern Delete'].map(countOf), [
    DISTINCT_MAX,
    DISTINCT_MAX,
    OWNER_SHARE_MAX,
    2,
  ])
  const gaps = cluster.events.filter((event) => lineOf(event).startsWith('Gap'))
  assert.deepEqual(
    gaps.map((gap) => `${/User:\w+/.exec(JSON.stringify(gap))} ${gap.count}`),
    ['User:loud 7', 'User:other 3'],
  )
})

test('a queue that denied reads have filled still takes a denied change', async () => {
  const cluster = new Cluster()
  const trail = await cluster.start(1, 20_000)
  cluster.topic = 'unavailable'
  const denied = (name: string): Action => ({ ...deletion(name, { status: 'failure' }), activity: 'denied' })
  for (let i = 0; i < 100; i++) trail.failed(ANN, { ...denied(`t${i}`), operation: 'Fetch', isRoutine: true })
  trail.failed(ANN, denied('payroll'))
  cluster.topic = 'available'
  await cluster.run(INTERVAL_MS)
  assert.match(cluster.lines.slice(-2).join(), /DeleteTopics topic payroll.*Gap EVENTS_LOST/)
})

test('counted offset commits keep the last offset of every partition', async () => {
  const cluster = new Cluster()
  const trail = await cluster.start(1)
  const at = (topic: string, partition: number, offset: number) => ({ topic, partition, offset })
  for (const one of [at('a', 0, 1), at('a', 1, 2), at('b', 1, 3), at('a', 2, 4), at('a', 1, 5)]) {
    const resource = { type: 'group', name: 'g', data: { partitions: [one] } }
    trail.begin(ANN, 'connection')([{ operation: 'OffsetCommit', activity: 'update', resource, status: 'success' }])
  }
  await cluster.run(INTERVAL_MS)
  assert.deepEqual(
    cluster.events.slice(1).map(({ count, resources }) => [count, resources![0]!.data]),
    [
      [1, { partitions: [at('a', 0, 1)] }],
      [4, { partitions: [at('a', 1, 5), at('b', 1, 3), at('a', 2, 4)] }],
    ],
  )
})

test('a change that is stored twice has the same uid, and an unknown outcome is never counted or reported as a failure', async () => {
  const cluster = new Cluster()
  const trail = await cluster.start(1)
  cluster.topic = 'unacknowledged'
  const timedOut = deletion('a', { status: 'unknown', code: 'REQUEST_TIMED_OUT' })
  trail.begin(ANN)([timedOut, timedOut])
  await cluster.run(0)
  cluster.topic = 'available'
  await cluster.run(1_000)
  const stored = cluster.events.slice(1).map(({ status, metadata }) => `${status} ${metadata.uid.split(':')[1]}`)
  assert.deepEqual(stored, ['Unknown 1', 'Unknown 2', 'Unknown 1', 'Unknown 2'])
})

test('an event fits into a batch, whatever its data and its groups', async () => {
  const cluster = new Cluster()
  const trail = await cluster.start(1)
  const groups = new Set(Array.from({ length: 200 }, (_, i) => `Group:${i}`))
  const resource = { type: 'topic', name: 'a', data: { value: 'x'.repeat(EVENT_BYTES_MAX) } }
  trail.begin({ ...ANN, groups })([{ ...deletion('a'), resource }])
  await cluster.run(0)
  const { resources, actor } = cluster.events.at(-1)!
  assert.deepEqual(
    [Object.keys(resources![0]!.data!), actor!.user.groups!.length],
    [['omitted_bytes'], SHOWN_GROUPS_MAX],
  )
})

test('every change is stored, counted as lost, or in a run that is reported, under random faults', async () => {
  for (let seed = 1; seed <= 6; seed++) {
    const [cluster, random] = [new Cluster(), seededRandom(seed)]
    const below = (count: number): number => Math.floor(random.float() * count)
    const trails = new Map<number, { trail: AuditTrail; runId: string; changes: number }>()
    const runs: { runId: string; changes: number }[] = []
    const start = async (id: number): Promise<void> => {
      const before = (await cluster.run(0)).auditRuns
      const trail = await cluster.start(id, 5_000)
      const runId = (await cluster.run(0)).auditRuns.keys().find((one) => !before.has(one))!
      trails.set(id, { trail, runId, changes: 0 })
      runs.push(trails.get(id)!)
    }
    for (let step = 0; step < 60; step++) {
      const [id, choice] = [1 + below(3), below(10)]
      const run = trails.get(id)
      if (run === undefined) await start(id)
      else if (choice < 6) {
        const count = below(10)
        run.changes += count
        run.trail.begin(ANN)(Array.from({ length: count }, () => deletion('t')))
      } else if (choice < 8) cluster.topic = (['available', 'unavailable', 'unacknowledged'] as const)[below(3)]!
      else {
        if (choice === 8) cluster.kill(id)
        else await cluster.stop(id)
        trails.delete(id)
      }
      if (below(2) === 0) await cluster.run(below(300))
    }
    cluster.topic = 'available'
    await start(4)
    await cluster.run(2 * UNRESPONSIVE_MS)
    const events = [...new Map(cluster.events.map((event) => [event.metadata.uid, event])).values()]
    for (const { runId, changes } of runs) {
      const own = events.filter(({ metadata, api, status_code }) => {
        return metadata.correlation_uid === runId && (api !== undefined || status_code === 'EVENTS_LOST')
      })
      const isReported = events.some((event) => lineOf(event) === MAY_BE_LOST && event.unmapped!.run === runId)
      if (!isReported)
        assert.equal(
          own.reduce((sum, { count }) => sum + count!, 0),
          changes,
          `seed ${seed}`,
        )
    }
  }
})

test('only occurrences of the same client, operation, outcome and resource are counted together', async () => {
  const cluster = new Cluster()
  const trail = await cluster.start(1)
  const failure = deletion('a', { status: 'failure', code: 'A' })
  const actors = [{}, { principal: 'User:bob' }, { address: '10.0.0.8' }, { listener: 'OTHER' }]
  const resources = [deletion('b').resource, { type: 'group', name: 'a' }]
  const actions = [
    { service: 'console' },
    { operation: 'Other' },
    { code: 'B' },
    ...resources.map((resource) => ({ resource })),
  ]
  const logins = [{}, { mechanism: 'TLS' }, { service: 'console' }, { failure: 'wrong' }]
  for (const more of actors) trail.failed({ ...ANN, ...more }, failure)
  for (const more of actions) trail.failed(ANN, { ...failure, ...more })
  for (const more of logins) trail.login(ANN, { mechanism: 'PLAIN', failure: null, ...more })
  for (const [key, name] of ['1a', '2a', '1b']) trail.begin(ANN, key)([deletion(name!)])
  trail.begin({ ...ANN, port: 1, clientId: 'other' })([failure])
  await cluster.run(0)
  assert.equal(cluster.events.length, 1 + actors.length + actions.length + logins.length + 3)
})

test('repetitions are stored at the end of every interval, and at both steps of a shutdown', async () => {
  const cluster = new Cluster()
  const trail = await cluster.start(1)
  const { time } = cluster
  const steps = [
    () => time.run(INTERVAL_MS),
    () => time.run(INTERVAL_MS),
    () => time.until(trail.announceStop()),
    () => time.until(trail[Symbol.asyncDispose]()),
  ]
  for (const [index, step] of steps.entries()) {
    assert.equal(trail.isRecording, true)
    for (let i = 0; i < 3; i++) trail.login(ANN, { mechanism: 'PLAIN', failure: null })
    await step()
    assert.equal(cluster.events.filter(({ count }) => count === 2).length, index + 1)
  }
  assert.deepEqual([trail.isRecording, time.pendingTimers, (await cluster.run(0)).auditRuns.size], [false, 0, 0])
})

test('a change after the stored event of the stop, or one that was dropped behind it, is reported if it is lost', async () => {
  for (const isStopStored of [true, false]) {
    const cluster = new Cluster()
    const trail = await cluster.start(1, 1)
    if (!isStopStored) cluster.topic = 'unavailable'
    await cluster.time.until(trail.announceStop())
    cluster.topic = 'unavailable'
    trail.begin(ANN)([deletion('a')])
    await cluster.time.until(trail[Symbol.asyncDispose]())
    assert.equal((await cluster.run(0)).auditRuns.size, 1)
  }
})

test('a failure keeps its data only if it is a denial, and omitted denials are counted in a gap', async () => {
  const cluster = new Cluster()
  const trail = await cluster.start(1)
  const failure = { ...deletion('a', { status: 'failure' }), resource: { type: 'topic', name: 'a', data: { a: 1 } } }
  trail.failed(ANN, failure)
  trail.failed(ANN, { ...failure, operation: 'Other', activity: 'denied' })
  trail.omitted(ANN, { action: failure, count: 7 })
  await cluster.run(INTERVAL_MS)
  const [, failed, denied, gap] = cluster.events
  assert.deepEqual([failed!.resources![0]!.data, denied!.resources![0]!.data], [undefined, { a: 1 }])
  assert.deepEqual([lineOf(gap!), gap!.count], ['Gap EVENTS_NOT_ITEMIZED', 7])
})

test('a possible gap covers the whole run, and has no count', async () => {
  const cluster = new Cluster()
  const startedMs = cluster.time.wallMs()
  await cluster.start(1)
  await cluster.run(5_000)
  cluster.kill(1)
  await cluster.start(1)
  assert.partialDeepStrictEqual(cluster.events.at(-1), { start_time: startedMs, end_time: cluster.time.wallMs() })
  assert.equal(cluster.events.at(-1)!.count, undefined)
})

test('a change cannot be finished twice, which would hide another one that has no outcome', async () => {
  const finish = (await new Cluster().start(1)).begin(ANN)
  finish([])
  assert.throws(() => finish([]), /only once/)
})
