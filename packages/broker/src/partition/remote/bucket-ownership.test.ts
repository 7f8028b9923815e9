import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesSource, ObjectStoreError } from '@ottla/base/objects'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { type History, type MetadataImage, NO_HISTORY } from '@ottla/metadata'
import { readOwner, writeOwner } from '@ottla/storage/remote'
import { BucketOwnership, NotOwnerError, processIdOf } from './bucket-ownership.ts'

/** The metadata of one cluster. The first registered process is its controller. */
interface Metadata {
  history: History
  registered: string[]
  isReachable: boolean
}

/** Returns the metadata after a cold start from `from`, which is null below level 5. */
function started(registered: string[], from: History | null = NO_HISTORY): Metadata {
  if (from === null) return { history: NO_HISTORY, registered, isReachable: true }
  const term = { id: registered[0]!.padEnd(22, '_'), timeline: 0, first: from.counter + 1 }
  return { history: { ...from, terms: [...from.terms, term], counter: term.first }, registered, isReachable: true }
}

function fixture() {
  const [store, time, logger] = [new MemoryObjectStore(), new FakeTime(), new MemoryLogger()]
  const state = { isFull: false, writes: 0 }
  const put: MemoryObjectStore['put'] = async (...request) => {
    if (state.isFull) throw new ObjectStoreError('No room', 'full')
    state.writes++
    return await store.put(...request)
  }
  const start = (metadata: Metadata, incarnation = metadata.registered[0]!): BucketOwnership => {
    const brokers = () => new Map(metadata.registered.map((one, id) => [id, { incarnation: one }]))
    return new BucketOwnership({
      store: { get: store.get.bind(store), put },
      clock: time,
      logger,
      incarnation,
      intervalMs: () => 30_000,
      location: { recognize: async () => true, record: async () => {} },
      image: () => ({ clusterId: 'c', brokers: brokers(), history: metadata.history }) as unknown as MetadataImage,
      session: { isLive: () => metadata.isReachable, confirm: async () => metadata.isReachable },
      isController: () => metadata.registered[0] === incarnation,
      advanceHistory: async () => {
        metadata.history = { ...metadata.history, counter: metadata.history.counter + 1 }
      },
    })
  }
  const run = async (seconds: number, processes: readonly BucketOwnership[]): Promise<boolean[]> => {
    for (let second = 0; second < seconds; second++) {
      for (const one of processes) await one.refreshIfDue()
      await time.run(1000)
    }
    return processes.map(({ isOwner }) => isOwner)
  }
  return { store, logger, state, start, run }
}

const TERM = 'T'.repeat(22)
const PROCESSES = ['me', 'peer']

interface Check {
  /** The stored object. The image is at counter 17. */
  readonly found?: { readonly counter: number; readonly members: readonly string[] }
  readonly isController?: boolean
  /** The request after which the session is no longer live. */
  readonly sessionEndsAt?: 'read' | 'advance'
  /** The counter that the image has after a confirmation. */
  readonly confirmedCounter?: number
  readonly writeFailures?: readonly ObjectStoreError['failure'][]
  readonly intervalMs?: number
  /** Whether the cluster has initialized a store, so that one without an owner object is not its own. */
  readonly isInitialized?: boolean
}

/** Returns the process `me`, which records its requests in `steps`. */
async function observed({ found, isController = false, intervalMs = 30_000, ...given }: Check) {
  const [store, time, steps] = [new MemoryObjectStore(), new FakeTime(), [] as string[]]
  await time.run(5000)
  const now = { counter: 17, isLive: true, isRecorded: false, failures: [...(given.writeFailures ?? [])] }
  const request = async (step: string): Promise<void> => {
    assert.ok(steps.push(step) < 20)
    await store.list('')
    if (step === given.sessionEndsAt) now.isLive = false
  }
  if (found !== undefined) {
    const position = { timeline: 0, term: TERM, counter: found.counter }
    const owner = { write: 'w', durationMs: 90_000, members: found.members.map(processIdOf), position }
    await writeOwner(store, { clusterId: 'c', owner, before: null })
  }
  const brokers = new Map(PROCESSES.map((incarnation, id) => [id, { incarnation }]))
  const logger = new MemoryLogger()
  const terms = [{ id: TERM, timeline: 0, first: 3 }]
  const ownership = new BucketOwnership({
    clock: time,
    logger,
    incarnation: 'me',
    intervalMs: () => intervalMs,
    location: {
      recognize: async ({ hasOwner }) => hasOwner || given.isInitialized !== true,
      record: async () => {
        await time.settle()
        now.isRecorded = true
      },
    },
    store: {
      get: (key, range) => request('read').then(() => store.get(key, range)),
      put: async (...put) => {
        await request('write')
        if (now.failures.length > 0) throw new ObjectStoreError('No', now.failures.shift()!)
        return await store.put(...put)
      },
    },
    image: () => ({ clusterId: 'c', brokers, history: { terms, counter: now.counter } }) as unknown as MetadataImage,
    session: {
      isLive: () => now.isLive,
      confirm: async () => {
        await request('confirm')
        now.counter = given.confirmedCounter ?? now.counter
        return now.isLive
      },
    },
    isController: () => isController,
    advanceHistory: () => request('advance').then(() => now.counter++),
  })
  const standing = () => (ownership.isOwner ? 'owner' : ownership.isForeign ? 'foreign' : 'waiting')
  return { ownership, standing, steps, store, time, now, logger }
}

const listing = (...members: string[]) => ({ found: { counter: 16, members } })
const [LISTED, UNLISTED] = [listing('me', 'peer'), listing('peer')]
const RENEWING = { ...LISTED, isController: true }
const AHEAD = { found: { counter: 18, members: PROCESSES } }
const RACES = ['precondition-failed', 'precondition-failed'] as const

/** The last column is the counter in the owner object afterwards. */
const CHECKS: [rule: string, Check, steps: string, standing: string, counter: number | undefined][] = [
  ['the first process creates the object', {}, 'read write', 'owner', 17],
  ['no object is created in the wrong store', { isInitialized: true }, 'read', 'waiting', undefined],
  ['the object identifies an initialized store', { ...LISTED, isInitialized: true }, 'read', 'owner', 16],
  ['a listed broker only reads', LISTED, 'read', 'owner', 16],
  ['an unlisted broker adds itself, and does not advance the history', UNLISTED, 'read write', 'owner', 17],
  ['a listed broker leaves the other members to the controller', listing('me'), 'read', 'owner', 16],
  ['the controller advances the history before it renews', RENEWING, 'read advance write', 'owner', 18],
  ['the controller adds a member without advancing', { ...RENEWING, ...listing('me') }, 'read write', 'owner', 17],
  ['a process without a session creates no object', { sessionEndsAt: 'read' }, 'read', 'waiting', undefined],
  ['a process without a session does not add itself', { ...UNLISTED, sessionEndsAt: 'read' }, 'read', 'waiting', 16],
  [
    'a controller that loses its session does not renew',
    { ...RENEWING, sessionEndsAt: 'advance' },
    'read advance',
    'owner',
    16,
  ],
  ['an image that only lags catches up', { ...AHEAD, confirmedCounter: 18 }, 'read confirm', 'owner', 18],
  [
    'a confirmed image that lacks the position is a copy',
    { ...AHEAD, isController: true },
    'read confirm',
    'foreign',
    18,
  ],
  ['an unconfirmed image proves nothing', { ...AHEAD, sessionEndsAt: 'read' }, 'read confirm', 'waiting', 18],
  ['a lost race is repeated', { ...UNLISTED, writeFailures: RACES.slice(1) }, 'read write read write', 'owner', 17],
  ['a second lost race ends the check', { ...UNLISTED, writeFailures: RACES }, 'read write read write', 'waiting', 16],
  [
    'a full store has an owner, who can free space',
    { ...UNLISTED, writeFailures: ['full'] },
    'read write',
    'owner',
    16,
  ],
  ['a failed write makes no owner', { ...UNLISTED, writeFailures: ['denied'] }, 'read write denied', 'waiting', 16],
  [
    'a failed renewal leaves an owner',
    { ...RENEWING, writeFailures: ['denied'] },
    'read advance write denied',
    'owner',
    16,
  ],
]

for (const [rule, given, ...expected] of CHECKS) {
  test(rule, async () => {
    const { ownership, standing, steps, store } = await observed(given)
    await ownership.refreshIfDue().catch((error: ObjectStoreError) => steps.push(error.failure))
    assert.deepEqual([steps.join(' '), standing(), (await readOwner(store, 'c'))?.position?.counter], expected)
  })
}

for (const [who, given, isRecorded] of [
  ['the first process', {}, true],
  ['a listed broker', LISTED, true],
  ['a broker without a session', { ...LISTED, sessionEndsAt: 'read' }, false],
  ['the first process in a full store', { writeFailures: ['full'] }, false],
  ['a copy', AHEAD, false],
] satisfies [string, Check, boolean][]) {
  test(`${who} ${isRecorded ? 'records' : 'does not record'} the store as initialized`, async () => {
    const { ownership, now } = await observed(given)
    await ownership.checked()
    assert.equal(now.isRecorded, isRecorded)
  })
}

for (const [who, given, dueMs] of [
  ['an owner', { ...LISTED, intervalMs: 5000 }, 4500],
  ['an owner with a long task interval', { ...LISTED, intervalMs: 600_000 }, 29_500],
  ['an owner with a short task interval', { ...LISTED, intervalMs: 10 }, 500],
  ['an owner that finds a member missing', listing('me'), 29_500],
  ['a controller', RENEWING, 29_500],
  ['a controller that could not add a member', { ...RENEWING, ...listing('me'), writeFailures: ['full'] }, 500],
  ['a process that is no owner', AHEAD, 500],
] satisfies [string, Check, number][]) {
  test(`${who} checks again after ${dueMs} ms`, async () => {
    const { ownership, steps, time } = await observed(given)
    const reads: number[] = []
    for (const elapsedMs of [0, dueMs - 1, 1]) {
      time.stall(elapsedMs)
      await ownership.refreshIfDue()
      reads.push(steps.filter((step) => step === 'read').length)
    }
    assert.deepEqual(reads, [1, 1, 2])
  })
}

test('each write is unique, lists the registered processes, and lasts for three renewals', async () => {
  const { ownership, store, time } = await observed({ ...listing('me', 'gone'), isController: true, intervalMs: 5000 })
  const members = PROCESSES.map(processIdOf)
  for (const count of [1, 2]) {
    time.stall(5000)
    await ownership.refreshIfDue()
    const { version: _, position: __, ...lease } = (await readOwner(store, 'c'))!
    assert.deepEqual(lease, { write: `${members[0]}.${count}`, durationMs: 15_000, members })
  }
  assert.match(members[0]!, /^[\w-]{22}$/)
})

test('requests share the first check, and later ones use its result', async () => {
  const { ownership, steps, time } = await observed(LISTED)
  const first = [ownership.assertOwner(), ownership.assertOwner()]
  time.stall(30_000)
  await ownership.refreshIfDue()
  assert.ok(!ownership.isOwner, 'The timer does not wait for a running check')
  await Promise.all(first)
  await ownership.assertOwner()
  assert.deepEqual(steps, ['read'])
})

test('a request repeats a first check that has failed', async () => {
  const { ownership } = await observed({ ...UNLISTED, writeFailures: ['unavailable'] })
  await assert.rejects(ownership.assertOwner(), { failure: 'unavailable' })
  await ownership.assertOwner()
})

test('an owner creates a deleted object again, and logs nothing', async () => {
  const { ownership, store, time, logger } = await observed(LISTED)
  await ownership.assertOwner()
  await store.delete(['leases/c'])
  time.stall(30_000)
  await ownership.refreshIfDue()
  assert.deepEqual([(await readOwner(store, 'c'))?.position?.counter, logger.lines], [17, []])
})

test('only the first check is awaited, and a wrong store pauses the process', async () => {
  const { ownership, steps, logger } = await observed({ isInitialized: true })
  for (const _ of [1, 2]) await ownership.checked()
  assert.deepEqual([steps, logger.lines.map(({ fields }) => fields.event)], [['read'], ['object-store-lease.awaited']])
})

test('a pause and its end are logged', async () => {
  const { ownership, time, logger } = await observed({ ...UNLISTED, writeFailures: RACES })
  for (const _ of [1, 2]) {
    await ownership.refreshIfDue()
    time.stall(1000)
  }
  assert.deepEqual(
    logger.lines.map(({ fields }) => fields),
    [{ event: 'object-store-lease.awaited' }, { event: 'object-store-lease.acquired', task: 'object-store-lease' }],
  )
})

test('without a position, the renewals that omitted a process are forgotten once it is listed', async () => {
  const { ownership, standing, store, time } = await observed({})
  const standings: string[] = []
  for (const member of ['peer', 'peer', 'peer', 'me', 'peer']) {
    const owner = { write: 'w', durationMs: 90_000, members: [processIdOf(member)], position: null }
    await writeOwner(store, { clusterId: 'c', owner, before: await readOwner(store, 'c') })
    time.stall(30_000)
    await ownership.refreshIfDue()
    standings.push(standing())
  }
  assert.deepEqual(standings, ['waiting', 'waiting', 'waiting', 'owner', 'waiting'])
})

test('a waiting process is denied all requests but those that may wait', async () => {
  const { ownership } = await observed({ sessionEndsAt: 'read' })
  await assert.rejects(ownership.assertOwner(), { failure: 'denied' })
  await ownership.assertOwner({ mayBeWaiting: true })
})

test('a copy stays foreign without a session, and names the command that claims the bucket', async () => {
  const { ownership, time, now } = await observed(AHEAD)
  await ownership.refreshIfDue()
  now.isLive = false
  time.stall(1000)
  await ownership.refreshIfDue()
  const message = new RegExp(`"ottla bucket claim STORE --cluster c --position 0:${TERM}:17"`)
  await assert.rejects(ownership.assertOwner({ mayBeWaiting: true }), { failure: 'denied', message })
})

for (const level of [4, 5]) {
  test(`at level ${level}, a new process joins within seconds, and only the controller renews the object`, async () => {
    const { start, run, state, store } = fixture()
    const metadata = started(['first'], level === 5 ? NO_HISTORY : null)
    const first = start(metadata)
    await first.assertOwner()
    metadata.registered.push('second-secret')
    const second = start(metadata, 'second-secret')
    assert.deepEqual(await run(3, [second, first]), [true, true])
    state.writes = 0
    await run(3600, [first, second])
    assert.equal(state.writes, 120)
    assert.doesNotMatch(JSON.stringify(await readOwner(store, 'c')), /secret/)
  })

  test(`at level ${level}, a clone does not take over when the original stops, but when the bucket is claimed`, async () => {
    const { start, run, logger, store } = fixture()
    const metadata = started(['original'], level === 5 ? NO_HISTORY : null)
    const copied = started(['copy', 'original'], level === 5 ? metadata.history : null)
    const [original, copy] = [start(metadata), start(copied)]
    await run(31, [original])
    assert.deepEqual(await run(100, [original, copy]), [true, false])
    assert.deepEqual(await run(600, [copy]), [false])
    await assert.rejects(copy.assertOwner({ mayBeWaiting: true }), /ottla bucket claim STORE --cluster c/)
    assert.equal(logger.lines.filter(({ level }) => level === 'error').length, 1)
    const position = level === 5 ? { timeline: 0, term: copied.history.terms[1]!.id, counter: 2 } : null
    const owner = { write: 'claim.1', durationMs: 1000, members: [], position }
    await writeOwner(store, { clusterId: 'c', owner, before: await readOwner(store, 'c') })
    assert.deepEqual(await run(3, [copy]), [true])
  })
}

test('after a crash of all brokers, a cluster with a history owns the bucket at once', async () => {
  const { start } = fixture()
  const metadata = started(['before'])
  await start(metadata).assertOwner()
  await start(started(['after'], metadata.history)).assertOwner()
})

test('after a crash of all brokers below level 5, a new process waits until the object has expired', async () => {
  const { start, run, logger } = fixture()
  await start(started(['before'], null)).assertOwner()
  const restarted = start(started(['after'], null))
  await assert.rejects(restarted.assertOwner(), NotOwnerError)
  await restarted.assertOwner({ mayBeWaiting: true })
  assert.deepEqual([await run(89, [restarted]), await run(2, [restarted])], [[false], [true]])
  assert.ok(logger.lines.every(({ level }) => level === 'info'))
})

test('a clone that has raised its level does not take the bucket from a running cluster below level 5', async () => {
  const { start, run } = fixture()
  assert.deepEqual(await run(200, [start(started(['original'], null)), start(started(['copy']))]), [true, false])
})

test('a backup from before level 5 never takes an object with a position', async () => {
  const { start, run } = fixture()
  await start(started(['original'])).assertOwner()
  assert.deepEqual(await run(200, [start(started(['restored'], null))]), [false])
})

test('of two clusters that start from the same metadata, only the first owns the bucket', async () => {
  const { start, run } = fixture()
  const metadata = started(['stopped'])
  await start(metadata).assertOwner()
  const twins = ['first', 'second'].map((name) => start(started([name], metadata.history)))
  assert.deepEqual(await run(1, twins), [true, false])
})

test('a process that cannot reach the metadata pauses once the object is ahead of it, and reports no clone', async () => {
  const { start, run, logger } = fixture()
  const metadata = started(['controller', 'isolated'])
  const view = { ...metadata }
  const isolated = start(view, 'isolated')
  await isolated.assertOwner()
  view.isReachable = false
  assert.deepEqual(await run(40, [isolated]), [true])
  assert.deepEqual(await run(31, [start(metadata), isolated]), [true, false])
  isolated.assertNotForeign()
  assert.ok(logger.lines.every(({ level }) => level === 'info'))
})

test('a corrupt object expires, and a full store does not block the deletions that free space', async () => {
  const { start, run, store, state } = fixture()
  await store.put('leases/c', bytesSource(Buffer.from('{')))
  state.isFull = true
  const only = start(started(['only']))
  assert.deepEqual([await run(80, [only]), await run(20, [only])], [[false], [true]])
})

test('below level 5, three renewals that omit a process prove a clone, but only while its session is live', async () => {
  const { start, run } = fixture()
  const [original, copied] = [start(started(['original'], null)), started(['copy'], null)]
  const copy = start(copied)
  const isForeign: boolean[] = []
  for (const [seconds, isReachable] of [
    [100, false],
    [80, true],
    [1, true],
  ] as const) {
    copied.isReachable = isReachable
    await run(seconds, [original, copy])
    isForeign.push(copy.isForeign)
  }
  assert.deepEqual(isForeign, [false, false, true])
  assert.throws(() => copy.assertNotForeign(), /--cluster c"/)
})
