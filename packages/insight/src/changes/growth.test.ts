import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Coordinator } from '@ottla/client'
import {
  alterGroupOffsets,
  createPartitions,
  createTopics,
  deleteRecords,
  deleteTopics,
  describeTopics,
  incrementalAlterConfigs,
} from '@ottla/client/admin'
import { commitOnce, GroupConsumer, ShareConsumer } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { offsetsOf, onTwoBrokers, SECOND, type TwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { type ErrorName, errorCode } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { DescribeGroups } from '@ottla/protocol/apis/15-describe-groups.ts'
import { ListGroups } from '@ottla/protocol/apis/16-list-groups.ts'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { CreatePartitions } from '@ottla/protocol/apis/37-create-partitions.ts'
import { ClusterMemory } from '../cluster-memory.ts'
import type { DependentGroup, KeyOrder } from '../views.ts'
import { executeGrowth, type Growth, needsGrowth, QUIET_MS } from './growth.ts'
import { planGrowth, verdictOf } from './growth-plan.ts'

const GROUPS: Readonly<Record<string, Pick<DependentGroup, 'kind' | 'keepsState'>>> = {
  c: { kind: 'consumer', keepsState: false },
  q: { kind: 'share', keepsState: false },
  s: { kind: 'streams', keepsState: false },
  S: { kind: 'streams', keepsState: true },
  '?': { kind: 'consumer', keepsState: null },
}

/** Records, compaction, the groups, whether some group is unchecked, and the verdict. */
const VERDICTS = [
  [false, false, '', false, 'empty'],
  [false, true, 'cs', false, 'empty'],
  [false, null, 'c', false, 'empty'],
  [false, false, '', true, 'choose'],
  [false, false, 'cS', false, 'feeds-state'],
  [false, false, 'c?', false, 'state-unknown'],
  [true, false, '', false, 'unread'],
  [true, false, 'qq', false, 'unread'],
  [true, false, 'q', true, 'choose'],
  [true, false, 'qc', false, 'choose'],
  [true, false, 's', false, 'choose'],
  [true, true, '', false, 'compacted'],
  [true, true, '?', true, 'compacted'],
  [true, true, '?S', true, 'feeds-state'],
  [true, null, '', true, 'settings-unknown'],
  [true, null, '?', false, 'state-unknown'],
] as const

test('the verdict on a growth follows from the records, the compaction and the groups', () => {
  for (const row of VERDICTS) {
    const [hasRecords, isCompacted, letters, isUnchecked, expected] = row
    const groups = Array.from(letters, (name) => ({ name, isRunning: true, ...GROUPS[name]! }))
    const unchecked = isUnchecked ? [{ group: null, reason: 'unavailable' } as const] : []
    assert.equal(verdictOf({ hasRecords, isCompacted, groups, unchecked }), expected, JSON.stringify(row))
  }
})

const TIMEOUT_MS = 40_000
const REQUEST = { topic: 'a', total: 3, words: { keep: 'KEEP', ignore: 'IGNORE' }, timeoutMs: TIMEOUT_MS }

/** Grows `a`, and returns its partition count with the outcome. */
async function grow({ client, time }: TwoBrokers, order?: KeyOrder, more: Partial<Growth> = {}): Promise<string> {
  const access = { client, memory: new ClusterMemory(time) }
  const growth = { ...REQUEST, order, ...more }
  const outcome = await executeGrowth(access, await planGrowth(access, growth), growth).then(
    (hasWaited) => (hasWaited ? 'waited' : 'at once'),
    (error) => `${error.code ?? error.name} ${error.message}`,
  )
  return `${(await describeTopics(client, ['a']))[0]!.partitions.length} ${outcome}`
}

function setPolicy({ client }: TwoBrokers, value: string) {
  const changes = [{ name: 'cleanup.policy', operation: 'set', value } as const]
  return incrementalAlterConfigs(client, [{ resource: { type: 'topic', name: 'a' }, changes }])
}

function empty({ client }: TwoBrokers, partitions = [0, 1]) {
  return deleteRecords(
    client,
    partitions.map((partition) => ({ topic: 'a', partition, beforeOffset: 4 })),
  )
}

/** Writes one record to partition 1, at offset 4. An open transaction is committed at the end of the test. */
async function transact({ client }: TwoBrokers, stack: AsyncDisposableStack, end?: 'commit' | 'abort'): Promise<void> {
  const [sent, released] = [Promise.withResolvers<unknown>(), Promise.withResolvers<void>()]
  const ended = stack.use(new Producer(client, { transactionalId: 'x' })).transaction(async (transaction) => {
    sent.resolve(await transaction.send('a', { partition: 1, value: 'x' }))
    if (end === undefined) await released.promise
    if (end === 'abort') throw new Error('aborted')
  })
  const settled = ended.catch(() => {})
  stack.defer(async () => {
    released.resolve()
    await settled
  })
  await (end === undefined ? sent.promise : settled)
}

function storeStart({ client }: TwoBrokers, metadata: string) {
  const offsets = [0, 1].map((partition) => ({ topic: 'a', partition, offset: -1, metadata }))
  return commitOnce(new Coordinator(client, 'g'), { offsets, identity: null })
}

/** A group subscribes and stops. The topic `a` is created afterwards, and gets a record. */
async function createAfter({ client }: TwoBrokers, subscription: { topics: string[] } | { pattern: string }) {
  await deleteTopics(client, ['a'])
  await (await GroupConsumer.join(client, { group: 'g', ...subscription })).close()
  await createTopics(client, [{ name: 'a', partitions: 2 }])
  await using producer = new Producer(client)
  await producer.send('a', { partition: 1, value: 'x' })
}

/** Makes the brokers describe each classic group with these changes. */
function describedAs({ faults }: TwoBrokers, change: (group: never) => object): void {
  faults.on(DescribeGroups, async (_, send) => {
    const response = await send()
    return { ...response, groups: response.groups.map((group) => ({ ...group, ...change(group as never) })) }
  })
}

function failSettings({ faults }: TwoBrokers, error: ErrorName): void {
  faults.on(DescribeConfigs, async (_, send) => {
    const { results } = await send()
    return { results: results.map((result) => ({ ...result, errorCode: errorCode(error), configs: [] })) }
  })
}

const rebalancing = ({ members }: { members: object[] }) => ({
  groupState: 'PreparingRebalance',
  protocolData: '',
  members: members.map((one) => ({ ...one, memberMetadata: Buffer.alloc(0), memberAssignment: Buffer.alloc(0) })),
})

async function joinClassic({ client }: TwoBrokers, stack: AsyncDisposableStack, topics: string[]): Promise<void> {
  const options = { group: 'g', topics, protocol: 'classic', autoCommit: false, from: 'beginning' } as const
  await stack.use(await GroupConsumer.join(client, options)).ready()
}

const AT_ONCE = /^3 at once$/
const WAITED = /^3 waited$/
const NEEDED = /^2 ORDER_NEEDED .*use KEEP.*use IGNORE/s
const timedOut = (text: string): RegExp => new RegExp(`^2 ORDER_TIMED_OUT .*"a": ${text}$`)
const RESET =
  ' \\(if it has auto.offset.reset=latest, stop it and run: ottla group reset-offsets g --topic a:0,1 --to latest --execute\\)'
const STOPPED = ', but is not reading: start it, or delete its offsets'
const UNKNOWN_STATE = /^2 GROWTH_REFUSED .*the group "g" may be a stream application/

type Prepare = (cluster: TwoBrokers, stack: AsyncDisposableStack) => Promise<unknown>

/**
 * The topics `a` and `b` have two partitions with four records each. A row has the outcomes without a choice and with
 * `keep`. With `ignore`, each grows at once.
 */
const CASES: [name: string, Prepare, none: RegExp, keep: RegExp][] = [
  ['only another topic has a group', (one) => one.commit('g', 'b0=1'), AT_ONCE, AT_ONCE],
  ['only another topic has a member', (one) => one.join('g', 'b'), AT_ONCE, AT_ONCE],
  ['its records are gone', (one) => one.commit('g', 'a0=1').then(() => empty(one)), AT_ONCE, AT_ONCE],
  ['it is compacted, but empty', (one) => empty(one).then(() => setPolicy(one, 'compact')), AT_ONCE, AT_ONCE],
  [
    'a share group has a backlog',
    async ({ client }) => await alterGroupOffsets(client, 'q', { offsets: offsetsOf('a0=0 a1=0'), share: true }),
    AT_ONCE,
    AT_ONCE,
  ],
  [
    'a share group is running',
    async ({ client, time }, stack) => {
      stack.use(await ShareConsumer.join(client, { group: 'q', topics: ['a'] }))
      await time.sleep(6_000)
    },
    AT_ONCE,
    AT_ONCE,
  ],
  ['a stopped group has caught up', (one) => one.commit('g', 'a0=4 a1=4 b0=0'), NEEDED, WAITED],
  [
    'one of two stopped groups lags',
    (one) => one.commit('f', 'a0=4 a1=4').then(() => one.commit('g', 'a0=3 a1=2')),
    NEEDED,
    timedOut(`group "g" has a lag of 3${STOPPED}`),
  ],
  [
    'a group has no commit in one partition',
    (one) => one.commit('g', 'a0=4'),
    NEEDED,
    timedOut(`group "g" has a lag of 4, and no commit in partition 1${STOPPED}`),
  ],
  [
    'a group has no commit in an empty partition',
    (one) => empty(one, [1]).then(() => one.commit('g', 'a0=4')),
    NEEDED,
    WAITED,
  ],
  ['the lag of a group is deleted', (one) => empty(one, [1]).then(() => one.commit('g', 'a0=4 a1=1')), NEEDED, WAITED],
  ['a commit is beyond the end', (one) => one.commit('g', 'a0=4 a1=9'), NEEDED, timedOut('group "g" has a lag of 4.*')],
  [
    'a member never commits',
    (one, stack) => joinClassic(one, stack, ['b', 'a']),
    NEEDED,
    timedOut(`group "g" has a lag of 8, and no commit in partition 0, 1${RESET}`),
  ],
  [
    'a member subscribes by a pattern, beside a stopped group',
    async ({ client, commit }, stack) => {
      await commit('f', 'a0=4 a1=3')
      const options = { group: 'g', pattern: 'a|b', autoCommit: false, from: 'beginning' } as const
      await stack.use(await GroupConsumer.join(client, options)).ready()
    },
    NEEDED,
    timedOut(`group "f" has a lag of 1${STOPPED}; group "g" has a lag of 8, and no commit in partition 0, 1${RESET}`),
  ],
  [
    'a running group has left the topic',
    (one) => one.commit('g', 'a0=4 a1=3').then(() => one.join('g', 'b')),
    NEEDED,
    timedOut(`group "g" has a lag of 1${STOPPED}`),
  ],
  [
    'a stopped group has been waiting for its name',
    (one) => createAfter(one, { topics: ['a'] }),
    NEEDED,
    timedOut(`group "g" has a lag of 1, and no commit in partition 1${STOPPED}`),
  ],
  [
    'a stopped group has been waiting for it with a pattern',
    (one) => createAfter(one, { pattern: 'a|b' }),
    NEEDED,
    timedOut(`group "g" has a lag of 1, and no commit in partition 1${STOPPED}`),
  ],
  ['a stopped group waits for another name', (one) => createAfter(one, { topics: ['c'] }), AT_ONCE, AT_ONCE],
  ['a stopped group waits with another pattern', (one) => createAfter(one, { pattern: 'b|c' }), AT_ONCE, AT_ONCE],
  ['a group has stored the end as its start', (one) => storeStart(one, 'ottla-start-offset=4'), NEEDED, WAITED],
  [
    'a group has stored an earlier start',
    (one) => storeStart(one, 'ottla-start-offset=3'),
    NEEDED,
    timedOut(`group "g" has a lag of 2${STOPPED}`),
  ],
  [
    'a group has stored a time as its start',
    (one) => storeStart(one, 'ottla-start-time=3'),
    NEEDED,
    timedOut('group "g" has a lag of 8, and no commit.*'),
  ],
  [
    'only a commit marker is left',
    async (one, stack) => {
      await transact(one, stack, 'commit')
      await one.commit('g', 'a0=4 a1=5')
    },
    NEEDED,
    WAITED,
  ],
  [
    'only an aborted transaction is left',
    async (one, stack) => {
      await transact(one, stack, 'abort')
      await one.commit('g', 'a0=4 a1=4')
    },
    NEEDED,
    WAITED,
  ],
  [
    'a transaction is open, although a group has read it',
    (one, stack) => transact(one, stack).then(() => one.commit('g', 'a0=4 a1=5')),
    NEEDED,
    timedOut('a transaction is open'),
  ],
  [
    'a transaction is open before a group',
    (one, stack) => transact(one, stack).then(() => one.commit('g', 'a0=3 a1=4')),
    NEEDED,
    timedOut(`a transaction is open; group "g" has a lag of 2${STOPPED}`),
  ],
  [
    'the user may not read the lag',
    (one) => one.commit('g', 'a0=4 a1=3').then(() => one.deny('read topic a')),
    NEEDED,
    timedOut('group "g" has a lag of 1 .*you need Read on the topic.*'),
  ],
  [
    'the lag cannot be fetched',
    async (one) => {
      await one.commit('g', 'a0=4 a1=3')
      one.faults.on(Fetch, (_, send) => one.time.sleep(6_000).then(() => send()))
    },
    NEEDED,
    timedOut('group "g" has a lag of 1 .*transaction markers.*'),
  ],
  [
    'the user may not read, and there is no lag',
    (one) => one.commit('g', 'a0=4 a1=4').then(() => one.deny('read topic a')),
    NEEDED,
    WAITED,
  ],
  [
    'the user may not describe a group',
    (one) => one.commit('g', 'b0=1').then(() => one.deny('describe group g')),
    /^2 GROWTH_DENIED .*Describe on that group.*use IGNORE/s,
    /^2 GROWTH_DENIED .*"g"/,
  ],
  [
    'the user may not list all groups',
    (one) => one.deny('describe cluster'),
    /^2 GROWTH_DENIED .*Describe on the cluster/,
    /^2 GROWTH_DENIED /,
  ],
  [
    'a coordinator fails',
    (one) => one.commit('g', 'b0=1').then(() => one.faults.reject(OffsetFetch)),
    NEEDED,
    timedOut('group "g" may read the topic, but its coordinator does not respond'),
  ],
  [
    'a group cannot be described',
    async (one, stack) => {
      await joinClassic(one, stack, ['b'])
      one.faults.reject(DescribeGroups)
    },
    NEEDED,
    timedOut('group "g" may read the topic, but its coordinator does not respond'),
  ],
  [
    'a broker does not list its groups',
    async (one) => one.faults.reject(ListGroups, (_, at) => at === SECOND),
    NEEDED,
    timedOut('some groups may be missing.*'),
  ],
  [
    'a group without commits rebalances',
    (one, stack) => joinClassic(one, stack, ['b']).then(() => describedAs(one, rebalancing)),
    NEEDED,
    timedOut('group "g" may read the topic, but is rebalancing'),
  ],
  [
    'a group of another topic rebalances',
    async (one, stack) => {
      await one.commit('g', 'b0=1')
      await joinClassic(one, stack, ['b']).then(() => describedAs(one, rebalancing))
    },
    AT_ONCE,
    AT_ONCE,
  ],
  [
    'a lagging group rebalances',
    async (one, stack) => {
      await one.commit('g', 'a0=4 a1=3')
      await joinClassic(one, stack, ['a']).then(() => describedAs(one, rebalancing))
    },
    NEEDED,
    timedOut('group "g" has a lag of 1'),
  ],
  [
    'a leader does not list offsets',
    (one) => one.commit('g', 'a0=4 a1=4').then(() => one.faults.reject(ListOffsets, (_, at) => at === SECOND)),
    NEEDED,
    timedOut('a partition is unavailable'),
  ],
]

/** These refuse whatever the choice. */
const REFUSALS: [name: string, Prepare, RegExp][] = [
  [
    'it is compacted',
    (one) => setPolicy(one, 'delete,compact'),
    /^2 GROWTH_REFUSED .*compacted.*\n {2}ottla topic create a-v2 --partitions 3 --set cleanup.policy=delete,compact\n {2}ottla consume a --json \| ottla produce a-v2 --json --repartition\n/s,
  ],
  [
    'the user may not see its settings',
    (one) => one.deny('describeConfigs topic a'),
    /^2 GROWTH_DENIED .*DescribeConfigs/,
  ],
  ['Kafka hides its settings', async (one) => failSettings(one, 'TOPIC_AUTHORIZATION_FAILED'), /^2 GROWTH_DENIED /],
  [
    'a stopped group has a changelog of its size',
    (one) => one.fill('g-counts-changelog').then(() => one.commit('g', 'a0=4 a1=4')),
    UNKNOWN_STATE,
  ],
  [
    'a stopped group has the metadata of an application, and topics are hidden',
    async (one) => {
      await alterGroupOffsets(one.client, 'g', { offsets: [{ topic: 'a', partition: 0, offset: 4, metadata: 'AgAA' }] })
      await one.deny('describe topic b')
    },
    UNKNOWN_STATE,
  ],
  ...(['a', 'a b'] as const).map((inputs): [string, Prepare, RegExp] => [
    `Kafka Streams reads ${inputs} into a changelog`,
    async (one, stack) => {
      await one.fill('g-counts-changelog')
      await one.commit('f', 'a0=0')
      await joinClassic(one, stack, inputs.split(' ')).then(() => describedAs(one, () => ({ protocolData: 'stream' })))
    },
    inputs === 'a' ? /^2 GROWTH_REFUSED .*application "g" keeps state.*under a new id/s : UNKNOWN_STATE,
  ]),
]

/** Nothing about these groups proves or suggests state. */
const LOOKALIKES: [name: string, Prepare][] = [
  ['another group has a changelog', (one) => one.fill('gg-counts-changelog', 'g-changelog-copy')],
  ['its changelog has another size', ({ client }) => createTopics(client, [{ name: 'g-x-changelog', partitions: 3 }])],
  ['topics are hidden', (one) => one.deny('describe topic b')],
  ['it runs as a classic group', (one, stack) => one.fill('g-x-changelog').then(() => joinClassic(one, stack, ['a']))],
  ['it runs as a consumer group', (one) => one.fill('g-x-changelog').then(() => one.join('g', 'a'))],
  [
    'it is Kafka Streams without internal topics',
    (one, stack) => joinClassic(one, stack, ['a']).then(() => describedAs(one, () => ({ protocolData: 'stream' }))),
  ],
]

function prepared(prepare: Prepare, check: (cluster: TwoBrokers) => Promise<void>) {
  return onTwoBrokers(async (cluster) => {
    await using stack = new AsyncDisposableStack()
    await cluster.fill('a', 'b')
    await prepare(cluster, stack)
    await cluster.time.sleep(100)
    await check(cluster).finally(() => cluster.faults.clear())
  })
}

for (const [name, prepare, none, keep] of CASES) {
  const outcomes = [[undefined, none] as const, ['keep', keep] as const, ['ignore', AT_ONCE] as const]
  test(
    `the growth of a topic if ${name}`,
    prepared(prepare, async (cluster) => {
      // Each success adds a partition, which the next attempt does not count.
      let added = 0
      for (const [order, expected] of outcomes) {
        const outcome = await grow(cluster, order, { total: 3 + added })
        const count = Number(outcome[0]) - added
        assert.match(`${count}${outcome.slice(1)}`, expected, order)
        if (count === 3) added++
      }
    }),
  )
}

for (const [name, prepare, expected] of REFUSALS) {
  test(
    `a topic does not grow if ${name}`,
    prepared(prepare, async (cluster) => {
      for (const order of [undefined, 'keep', 'ignore'] as const) assert.match(await grow(cluster, order), expected)
    }),
  )
}

for (const [name, prepare] of LOOKALIKES) {
  test(
    `a group is not taken for an application with state if ${name}`,
    prepared(
      (one, stack) => one.commit('g', 'a0=4 a1=4').then(() => prepare(one, stack)),
      async (cluster) => assert.match(await grow(cluster, 'keep'), WAITED),
    ),
  )
}

const caughtUp: Prepare = (one) => one.commit('g', 'a0=4 a1=4')

/** What happens five seconds into the wait of a topic whose group has caught up, and the outcome. */
const EVENTS: [name: string, (cluster: TwoBrokers) => Promise<unknown>, RegExp][] = [
  ['a record arrives', (one) => one.append('a', [5_000]), timedOut(`group "g" has a lag of 2${STOPPED}`)],
  ['a group appears', (one) => one.commit('h', 'a0=1 a1=4'), timedOut(`group "h" has a lag of 3${STOPPED}`)],
  ['the topic becomes compacted', (one) => setPolicy(one, 'compact'), /^2 GROWTH_REFUSED .*compacted/],
  ['the topic is recreated', (one) => one.recreate('a'), /^2 (StalePlanError|.*"a".*exist)/],
  ['the topic grows', ({ client }) => createPartitions(client, [{ name: 'a', total: 4 }]), /^4 StalePlanError/],
  ['the group may have become an application', (one) => one.fill('g-x-changelog'), timedOut('group "g" is stopped.*')],
  [
    'a record arrives with the growth',
    async (one) => one.faults.before(CreatePartitions, () => one.append('a', [5_000])),
    /^3 ORDER_NOT_KEPT .*now has 3 partitions.*partition 0, 1 got records/,
  ],
  [
    'the offsets cannot be read after the growth',
    async ({ faults }) => faults.before(CreatePartitions, async () => faults.reject(ListOffsets)),
    /^3 ORDER_NOT_KEPT .*could not be read/,
  ],
  ['the settings are unavailable', async (one) => failSettings(one, 'NOT_CONTROLLER'), timedOut('.*NOT_CONTROLLER.*')],
  ['the settings are invalid', async (one) => failSettings(one, 'INVALID_REQUEST'), /^2 (?!ORDER).*INVALID_REQUEST/],
  ['the topic is deleted', ({ client }) => deleteTopics(client, ['a']), /^0 (?!ORDER).*UNKNOWN_TOPIC_OR_PARTITION/],
  ['the response is lost', async ({ faults }) => faults.loseResponse(CreatePartitions), WAITED],
  [
    'another command wins the race',
    async ({ faults, client }) =>
      faults.before(CreatePartitions, () => createPartitions(client, [{ name: 'a', total: 3 }])),
    WAITED,
  ],
  ['the permission is revoked', (one) => one.deny('alter topic a'), /^2 .*TOPIC_AUTHORIZATION_FAILED/],
]

for (const [name, act, expected] of EVENTS) {
  test(
    `keeping the order if ${name} during the wait`,
    prepared(caughtUp, async (cluster) => {
      const [outcome] = await Promise.all([grow(cluster, 'keep'), cluster.time.sleep(5_000).then(() => act(cluster))])
      assert.match(outcome, expected)
    }),
  )
}

test(
  'a slow writer delays the growth until it has stopped, although its group keeps up',
  prepared(caughtUp, async (cluster) => {
    const { time } = cluster
    const reports = new Set<string>()
    const growing = grow(cluster, 'keep', { timeoutMs: 90_000, onWaiting: (all) => void reports.add(all.join()) })
    for (let end = 5; end < 10; end++) {
      await time.sleep(QUIET_MS - 2_000)
      await cluster.append('a', [5_000])
      await cluster.commit('g', `a0=${end} a1=${end}`)
    }
    const stoppedMs = time.monotonicMs()
    assert.match(await growing, WAITED)
    const waitedMs = time.monotonicMs() - stoppedMs
    assert.ok(waitedMs >= QUIET_MS && waitedMs < QUIET_MS + 4_000, String(waitedMs))
    assert.deepEqual([...reports], ['the topic must get no record for 10 s', 'records still arrive: stop the writers'])
  }),
)

test(
  'one list that lacks a lagging group does not end the wait',
  prepared(
    (one) => one.commit('g', 'a0=4 a1=3'),
    async (cluster) => {
      const omit = async () => cluster.faults.on(ListGroups, async () => ({ errorCode: 0, groups: [] }))
      let checks = 0
      const onWaiting = () => void (++checks % 2 === 0 ? omit() : cluster.faults.clear())
      assert.match(await grow(cluster, 'keep', { onWaiting }), /^2 ORDER_TIMED_OUT/)
    },
  ),
)

test(
  'an interruption ends the wait and changes nothing, but does not hide the outcome of a growth',
  prepared(caughtUp, async (cluster) => {
    const [early, late] = [new AbortController(), new AbortController()]
    cluster.time.after(5_000, () => early.abort(new Error('interrupted')))
    assert.equal(await grow(cluster, 'keep', { signal: early.signal }), '2 Error interrupted')
    cluster.faults.before(CreatePartitions, () => cluster.append('a', [5_000]).then(() => late.abort()))
    assert.match(await grow(cluster, 'keep', { signal: late.signal }), /^3 ORDER_NOT_KEPT/)
  }),
)

test(
  'a record that arrives while an empty topic grows breaks the order only for a group that has one',
  onTwoBrokers(async (cluster) => {
    const { client, faults } = cluster
    await cluster.fill('a')
    await alterGroupOffsets(client, 'q', { offsets: offsetsOf('a0=0'), share: true })
    for (const [total, order, expected] of [
      [3, 'keep', /^3 at once/],
      [4, 'keep', /^4 ORDER_NOT_KEPT/],
      [5, 'ignore', /^5 at once/],
    ] as const) {
      await deleteRecords(
        client,
        [0, 1].map((partition) => ({ topic: 'a', partition, beforeOffset: total + 1 })),
      )
      faults.before(CreatePartitions, () => cluster.append('a', [1]))
      assert.match(await grow(cluster, order, { total }), expected)
      await cluster.commit('g', 'a0=0')
    }
  }),
)

test(
  'only the present count needs no growth, and a lower one is an error',
  prepared(caughtUp, async ({ client }) => {
    assert.deepEqual(await Promise.all([2, 3, 2].map((total) => needsGrowth(client, { topic: 'a', total }))), [
      false,
      true,
      false,
    ])
    await assert.rejects(needsGrowth(client, { topic: 'a', total: 1 }), { error: 'INVALID_PARTITIONS' })
    await assert.rejects(needsGrowth(client, { topic: 'c', total: 1 }), { error: 'UNKNOWN_TOPIC_OR_PARTITION' })
  }),
)

test(
  'the copy gets the settings of the topic, but not those that name brokers',
  onTwoBrokers(async ({ client, time }) => {
    const configs = { 'cleanup.policy': 'compact', 'leader.replication.throttled.replicas': '*', 'segment.ms': '60000' }
    await createTopics(client, [{ name: '-c', configs }])
    await using producer = new Producer(client)
    await producer.send('-c', { key: 'k', value: 'v' })
    const request = { topic: '-c', total: 2, cleanupPolicy: 'compact, delete' }
    assert.deepEqual((await planGrowth({ client, memory: new ClusterMemory(time) }, request)).recipe, [
      "ottla topic create --partitions 2 --set 'cleanup.policy=compact, delete' --set segment.ms=60000 -- -c-v2",
      'ottla consume --json -- -c | ottla produce --json --repartition -- -c-v2',
    ])
    const topic = 'x'.repeat(249)
    await createTopics(client, [{ name: topic }])
    await producer.send(topic, { value: 'v' })
    const { recipe } = await planGrowth({ client, memory: new ClusterMemory(time) }, { ...request, topic })
    assert.match(recipe[0]!, /create x{246}-v2 /)
  }),
)
