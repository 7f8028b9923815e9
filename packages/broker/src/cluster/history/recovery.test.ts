import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import {
  aclKey,
  encodeAcl,
  encodeHold,
  encodeScramUser,
  encodeSession,
  HOLD_KEY,
  imageOf,
  NO_LEADER,
  StoreUnavailable,
  scramKey,
} from '@ottla/metadata'
import { copyAfter, documentsAfter, HOLD, ORDERS_ID, partition } from '../../testing/metadata-copies.ts'
import { type Documents, ScriptedStore } from '../../testing/scripted-store.ts'
import { readHistory, writeReport } from './hold.ts'
import type { Copy } from './metadata-copy.ts'
import { describeRecovery, nestedPrefixes, type RecoveryOptions, recover } from './recovery.ts'

type Copies = { readonly [id: number]: Copy | null }

const WAIT_MS = 2_000
const RESTORED = documentsAfter('a a', { hold: HOLD })
const NEWEST = copyAfter('a a b', { partitions: [{}, { isr: [3], leader: 3 }] })
const REPORTS: Copies = { 1: copyAfter('a a'), 2: NEWEST, 3: null }
/** The commits of a small recovery. */
const [CLAIM, DOCUMENTS, LAST] = [0, 1, 2]

const at = (counter: number, timeline = 0) => ({ timeline, counter })
const SUMMARY = {
  clusterId: 'ours',
  reason: HOLD.reason,
  source: 2,
  timeline: 1,
  leaderEpochMin: 1_048_576,
  store: at(2),
  brokers: [
    { id: 1, state: 'ready', position: at(2) },
    { id: 2, state: 'ready', position: at(3) },
    { id: 3, state: 'ready', position: null },
  ],
  counts: { topics: 1, partitions: 2, users: 0, acls: 0 },
  restored: [],
  fromLastBackup: [],
  needingDecision: [],
}

function sessionsOf(...ids: number[]): Documents {
  return Object.fromEntries(
    ids.map((id) => [`alive/${id}`, encodeSession({ incarnation: `of-${id}`, stopping: false })]),
  )
}

async function cluster(documents: Documents = RESTORED, reports: Copies = REPORTS) {
  const [store, time, waits] = [new ScriptedStore(), new FakeTime({ isAlone: true }), [] as (readonly number[])[]]
  const report = async (copies: Copies) => {
    const [{ hold }, lease] = [await readHistory(store), await store.lease(9_000)]
    const other = Object.assign(new ScriptedStore(), { commit: store.apply.bind(store) })
    for (const [id, copy] of Object.entries(copies))
      await writeReport(other, { brokerId: Number(id), holdId: hold!.id, snapshot: copy?.snapshot ?? null, lease })
  }
  await store.write(documents)
  await report(reports)
  time.advance(50_000)
  const defaults: RecoveryOptions = {
    store,
    clock: time,
    timers: time,
    random: seededRandom('recovery'),
    signal: new AbortController().signal,
    names: { product: 'etcd', place: 'the etcd prefix "/otla"' },
    without: [],
    force: false,
    waitMs: WAIT_MS,
    onWait: (ids) => waits.push(ids),
  }
  const bounded = <Result>(running: Promise<Result>) => time.until(running, { withinMs: 2 * WAIT_MS })
  return {
    store,
    time,
    waits,
    report,
    defaults,
    elapsedMs: () => time.monotonicMs() - 50_000,
    image: async () => imageOf(await store.read('')),
    recover: (options: Partial<RecoveryOptions> = {}) => bounded(recover({ ...defaults, ...options })),
    describe: (options: Partial<RecoveryOptions> = {}) => bounded(describeRecovery({ ...defaults, ...options })),
  }
}

const rejection = (message: RegExp) => ({ name: 'RecoveryError', message })

test('a recovery loads the newest copy as a new timeline, and ends the hold', async () => {
  const one = await cluster()
  assert.deepEqual([await one.recover(), one.elapsedMs(), one.waits], [SUMMARY, 0, []])
  const { history, brokers, topicsById } = await one.image()
  assert.deepEqual(
    [history.hold, history.counter, history.terms.map(({ timeline }) => timeline), history.revisionOffset],
    [null, 4, [0, 0, 1], 1_000_103],
  )
  assert.deepEqual([brokers.get(1)!.fenced, topicsById.get(ORDERS_ID)!.partitions.length], [true, 2])
})

test('a broker that was given up leaves each ISR that has another member', async () => {
  const one = await cluster(RESTORED, { 1: NEWEST, 2: NEWEST })
  assert.deepEqual((await one.recover({ without: [3] }))!.brokers[2], { id: 3, state: 'given-up', position: null })
  const restarted = { leader: NO_LEADER, leaderEpoch: 1_048_576, partitionEpoch: 8 }
  assert.deepEqual((await one.image()).topicsById.get(ORDERS_ID)!.partitions, [
    partition({ ...restarted, isr: [1, 2] }),
    partition({ ...restarted, index: 1, isr: [3] }),
  ])
})

test('a recovery deletes what the copy lacks, but nothing of a cluster below its prefix', async () => {
  const nested = (prefix: string, value: string) => ({ [`${prefix}/cluster`]: value, [`${prefix}/brokers/1`]: value })
  const inStore = { 'x/same': '1', 'x/changed': '1', 'x/deleted': '1', ...sessionsOf(1), ...nested('b', 'now') }
  const inCopy = { 'x/same': '1', 'x/changed': '2', 'x/added': '2', ...nested('b', 'old'), ...nested('c', 'old') }
  const copy = copyAfter('a a b', { others: inCopy })
  const { store, recover } = await cluster({ ...RESTORED, ...inStore, 'b/new': 'now' }, { ...REPORTS, 2: copy })
  await recover()
  assert.deepEqual(await store.documents('x/'), { 'x/same': '1', 'x/changed': '2', 'x/added': '2' })
  assert.deepEqual(await store.documents('b/'), { ...nested('b', 'now'), 'b/new': 'now' })
  assert.deepEqual(await store.documents('c/'), {})
  const deletes = store.commits.map((commit) => commit.deletes)
  assert.deepEqual(deletes, [[], ['alive/1', 'x/deleted'], [HOLD_KEY]])
  assert.ok(!store.commits[DOCUMENTS]!.puts.some(({ key }) => key === 'x/same'))
})

test('a recovery of more documents than fit into a commit changes the history only in its last commit', async () => {
  const others = Object.fromEntries(Array.from({ length: 200 }, (_, index) => [`x/${index}`, '1']))
  const { store, recover } = await cluster(
    { [HOLD_KEY]: encodeHold(HOLD) },
    { ...REPORTS, 2: copyAfter('a a b', { others }) },
  )
  assert.equal((await recover())!.store, null)
  const identity = store.commits.map(({ puts }) =>
    puts.map(({ key }) => key).filter((key) => /^(cluster|history)/.test(key)),
  )
  assert.deepEqual(identity, [[HOLD_KEY], [], [], ['cluster', 'history/counter', 'history/terms']])
  assert.deepEqual(await store.documents('x/'), others)
})

test('a recovery continues the revisions that brokers saw, not those of the store', async () => {
  const one = await cluster(documentsAfter('a r1', { hold: HOLD, revisionOffset: 5_000 }), {
    1: null,
    2: null,
    3: null,
  })
  const { revision } = await one.image()
  await one.recover()
  const { history, brokers } = await one.image()
  assert.deepEqual([history.revisionOffset, brokers.get(1)!.epoch], [1_005_000 + revision, 5_001])
})

for (const overtaken of [CLAIM, DOCUMENTS, LAST]) {
  test(`a run that another run overtakes before its commit ${overtaken} changes nothing more`, async () => {
    const { store, recover, defaults } = await cluster()
    let finished: Documents = {}
    store.beforeCommit = async (index) => {
      if (index !== overtaken) return
      await recoverAgain(defaults)
      finished = await store.documents()
    }
    assert.equal(await recover(), null)
    assert.deepEqual(await store.documents(), finished)
  })
}

/** Another operator gives up the newest copy, so this run writes other documents. */
function recoverAgain(options: RecoveryOptions) {
  return recover({ ...options, random: seededRandom('another run'), without: [2] })
}

for (const failing of [CLAIM, DOCUMENTS, LAST]) {
  for (const isApplied of [false, true]) {
    test(`a recovery completes once if its commit ${failing} is ${isApplied ? 'applied' : 'lost'} without a response`, async () => {
      const [undisturbed, { store, recover }] = [await cluster(), await cluster()]
      await undisturbed.recover()
      store.beforeCommit = async (index, request) => {
        if (index !== failing) return
        if (isApplied) await store.apply(request)
        return { type: 'unknown' }
      }
      assert.deepEqual(await recover(), SUMMARY)
      assert.deepEqual(await store.documents(), await undisturbed.store.documents())
    })
  }
}

for (const [source, reports, isOverwritten] of [
  ['a copy', REPORTS, true],
  ['the store', { 1: null, 2: null, 3: null }, false],
] as const) {
  test(`an interrupted recovery from ${source} keeps the hold and the history`, async () => {
    const [{ store, recover }, stop] = [await cluster(RESTORED, reports), new AbortController()]
    const before = await readHistory(store)
    store.beforeCommit = async (index) => void (index === DOCUMENTS && stop.abort())
    await assert.rejects(recover({ signal: stop.signal }), { name: 'AbortError' })
    assert.deepEqual(await readHistory(store), { ...before, hold: { ...HOLD, isOverwritten } })
  })
}

test('a recovery succeeds even if the store fails after the last commit', async (t) => {
  const { store, recover } = await cluster()
  const fail = () => Promise.reject(new StoreUnavailable())
  store.beforeCommit = async (index) => void (index === LAST && t.mock.method(store, 'read', fail))
  assert.deepEqual(await recover(), SUMMARY)
})

const RUNNING = { ...documentsAfter('a a'), ...sessionsOf(1, 2, 3) }

for (const [documents, force, message] of [
  [RESTORED, false, /etcd does not accept the writes/],
  [RUNNING, true, /its metadata keeps changing/],
] as const) {
  test(`${force ? 'a requested hold' : 'a recovery'} fails after five conflicts`, async () => {
    const { store, recover } = await cluster(documents, force ? {} : REPORTS)
    store.beforeCommit = async () => ({ type: 'conflict' })
    await assert.rejects(recover({ force }), rejection(message))
    assert.equal(store.commits.length, 5)
  })
}

const OVERWRITTEN = documentsAfter('a a', { hold: { ...HOLD, isOverwritten: true } })
const NO_REPORT = /no broker has reported a copy of the metadata to the etcd prefix "\/otla"/
const UNCHANGED: [rule: string, Documents, Copies, force: boolean, waits: number[][], outcome: RegExp | null][] = [
  ['a cluster that is not on hold', RUNNING, {}, false, [[]], null],
  [
    'a cluster with unreported brokers',
    RESTORED,
    { 2: NEWEST },
    false,
    [[1, 3]],
    /broker 1, 3 has not reported, and may have .* First check .* outdated.* --without 1,3$/,
  ],
  [
    'an empty store with unreported brokers, whose URL may have a typo',
    { [HOLD_KEY]: encodeHold(HOLD) },
    { 2: NEWEST },
    false,
    [[1, 3]],
    /prefix "\/otla" has no metadata\. First check .* typo.* --without 1,3$/,
  ],
  ['an empty store', {}, {}, false, [[]], NO_REPORT],
  ['an empty store, even by force', {}, {}, true, [[]], NO_REPORT],
  ['a hold without any history', documentsAfter('', { hold: HOLD }), { 1: null }, false, [[]], NO_REPORT],
  ['a partly overwritten store without reports', OVERWRITTEN, {}, false, [[]], NO_REPORT],
  ['a cluster below level 5', documentsAfter(''), {}, true, [[]], /below level 5/],
  ['a running cluster with a broker that is down', { ...RUNNING, 'alive/2': null }, {}, true, [], /--without 2$/],
]

for (const [rule, documents, reports, force, waits, outcome] of UNCHANGED) {
  test(`a recovery does not change ${rule}`, async () => {
    const one = await cluster(documents, reports)
    if (outcome === null) assert.equal(await one.recover({ force }), null)
    else await assert.rejects(one.recover({ force }), rejection(outcome))
    assert.deepEqual([one.store.commits, one.waits, one.elapsedMs()], [[], waits, waits.length * WAIT_MS])
  })
}

test('without its names, a message names the store in general', async () => {
  const { time, defaults } = await cluster({}, {})
  const { names: _, ...options } = defaults
  await assert.rejects(time.until(recover(options)), rejection(/metadata to the metadata store\./))
})

test('a recovery waits for each broker, and starts with the last report', async () => {
  const one = await cluster(RESTORED, { 1: REPORTS[1]! })
  one.time.after(600, () => void one.report({ 3: null }))
  one.time.after(1_100, () => void one.report({ 2: NEWEST }))
  assert.deepEqual([await one.recover(), one.waits, one.elapsedMs()], [SUMMARY, [[2, 3], [2]], 1_250])
})

test('the wait for reports can be aborted, and needs no listener', async () => {
  const [{ time, defaults, elapsedMs }, stop] = [await cluster(RESTORED, {}), new AbortController()]
  const { onWait: _, ...options } = defaults
  time.after(600, () => stop.abort())
  await assert.rejects(time.until(recover({ ...options, signal: stop.signal })), { name: 'AbortError' })
  assert.equal(elapsedMs(), 600)
})

test('force puts a running cluster on hold, and recovers it without the brokers that were given up', async () => {
  const one = await cluster({ ...RUNNING, 'alive/3': null }, {})
  one.time.after(100, () => void one.report({ 1: copyAfter('a a'), 2: copyAfter('a a') }))
  const { source, reason, timeline } = (await one.recover({ force: true, without: [3] }))!
  assert.deepEqual([source, reason, timeline], [null, 'an operator has requested a new timeline', 1])
})

test('a server that was fenced is put on hold, even if a broker is missing, because that one may serve elsewhere', async () => {
  const one = await cluster({ ...RUNNING, 'alive/3': null }, {})
  Object.assign(one.store, { wasFenced: true })
  one.time.after(100, () => void one.report({ 1: copyAfter('a a'), 2: copyAfter('a a') }))
  await assert.rejects(one.recover(), rejection(/broker 3 has not reported/))
  assert.notEqual((await readHistory(one.store)).hold, null)
})

test('force waits for the commit of its hold before it reads the history again', async () => {
  const one = await cluster({ ...RUNNING, 'alive/3': null }, {})
  one.store.beforeCommit = async (index) => void (index === 0 && (await one.time.sleep(50)))
  one.time.after(100, () => void one.report({ 1: copyAfter('a a'), 2: copyAfter('a a') }))
  await one.recover({ force: true, without: [3] })
  assert.equal(
    one.store.commits.filter(({ ifRevision }) =>
      ifRevision.some(({ key, revision }) => key === HOLD_KEY && revision === 0),
    ).length,
    1,
  )
})

test('force places no second hold, and starts no second timeline if another run has ended the hold', async () => {
  const held = await cluster()
  assert.deepEqual([await held.recover({ force: true }), held.store.commits.length], [SUMMARY, 3])
  const { store, recover, defaults } = await cluster()
  store.beforeCommit = async (index) => void (index === CLAIM && (await recoverAgain(defaults)))
  assert.equal(await recover({ force: true }), null)
})

test('a description names the state of each broker, counts the newest copy, and changes nothing', async () => {
  const credential = { salt: 'AA==', storedKey: 'AA==', serverKey: 'AA==', iterations: 4096 }
  const users = [
    { user: 'ann', mechanism: 'SCRAM-SHA-256', ...credential },
    { user: 'ann', mechanism: 'SCRAM-SHA-512', ...credential },
    { user: 'bob', mechanism: 'SCRAM-SHA-512', ...credential },
  ] as const
  const resource = { resourceType: 'topic', patternType: 'literal', resourceName: 'orders' } as const
  const acl = aclKey({ ...resource, principal: 'User:ann', host: '*', operation: 'read', permission: 'allow' })
  const others = {
    ...Object.fromEntries(users.map((one) => [scramKey(one), encodeScramUser(one)])),
    [acl]: encodeAcl(),
  }
  const newest = copyAfter('a r1 s1 s1', { brokers: [1, 2, 3, 10], partitions: [{}, {}], others })
  const reports = { 1: newest, 2: copyAfter('a r1 x1', { partitions: [{ isr: [1] }] }), 4: copyAfter('') }
  const { store, describe } = await cluster(
    { ...documentsAfter('a r1 x1', { hold: HOLD }), ...sessionsOf(10) },
    reports,
  )
  assert.deepEqual(await describe({ without: [3] }), {
    ...SUMMARY,
    source: 1,
    timeline: 2,
    leaderEpochMin: 2_097_152,
    store: at(3, 1),
    brokers: [
      { id: 1, state: 'ready', position: at(4, 1) },
      { id: 2, state: 'stale', position: at(3, 1) },
      { id: 3, state: 'given-up', position: null },
      { id: 4, state: 'ready', position: null },
      { id: 10, state: 'missing', position: null },
    ],
    counts: { topics: 1, partitions: 2, users: 2, acls: 1 },
  })
  assert.deepEqual(store.commits, [])
})

test('a running cluster is described only with force, immediately, and by its sessions', async () => {
  const { store, describe, elapsedMs } = await cluster({ ...RUNNING, 'alive/2': null }, {})
  const { reason, brokers } = (await describe({ force: true }))!
  assert.deepEqual([reason, brokers.map(({ state }) => state), elapsedMs()], [null, ['ready', 'missing', 'ready'], 0])
  assert.deepEqual([await describe(), store.commits], [null, []])
})

const NESTED: [rule: string, keys: string[], prefixes: string[]][] = [
  ['has a cluster id and brokers', ['b/cluster', 'b/brokers/1', 'b/brokers/2', 'b/names/orders'], ['b/']],
  ['can be several levels down', ['eu/west/cluster', 'eu/west/brokers/12'], ['eu/west/']],
  ['is not found after a line break in a name', ['b/cluster', 'configs/group/x\nb/brokers/1'], []],
  ['is not found without a cluster id', ['b/brokers/1', 'b/brokers/1cluster'], []],
  ['is not found without a broker', ['b/cluster', 'b/brokers/1x', 'b/brokers/'], []],
  [
    'is not found in the names of topics and groups',
    ['names/cluster', 'configs/group/cluster', 'configs/group/brokers/1'],
    [],
  ],
]

for (const [rule, keys, prefixes] of NESTED) {
  test(`a cluster below this one ${rule}`, () =>
    assert.deepEqual(nestedPrefixes(new Set(['cluster', 'brokers/1', ...keys])), prefixes))
}
