import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withProperty } from '@ottla/base/testing/with-property.ts'
import { systemClock } from '@ottla/base/time'
import { Broker } from '@ottla/broker'
import { openClient } from '@ottla/client'
import { alterGroupOffsets, createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { ClusterMemory } from '../cluster-memory.ts'
import { ReadableTopics } from '../records/readable-topics.ts'
import { CommitHistory } from './commit-history.ts'
import { isHealthKnown, summaries } from './describe-groups.ts'
import { groupsOfTopic } from './groups-of-topic.ts'
import { pastTimes } from './lag-history.ts'
import { RecordTimes } from './record-times.ts'

const HOUR_MS = 3_600_000

/** Two partitions with five records each, the oldest an hour old. */
async function open() {
  const stack = new AsyncDisposableStack()
  const { bootstrap } = stack.use(await Broker.start({ storage: 'memory', port: 0 }))
  const client = stack.use(await openClient({ bootstrap }))
  await createTopics(client, [{ name: 'orders', partitions: 2 }])
  const producer = stack.use(new Producer(client))
  const nowMs = systemClock.wallMs()
  for (const partition of [0, 1]) {
    for (let i = 0; i < 5; i++) {
      await producer.send('orders', { partition, value: `${i}`, timestampMs: nowMs - HOUR_MS + i * 60_000 })
    }
  }
  return { client, nowMs, [Symbol.asyncDispose]: () => stack.disposeAsync() }
}

const at = (partition: number, offset: number) => ({ topic: 'orders', partition, offset })

test('a group with an unresponsive coordinator is not reported as caught up', async () => {
  await using opened = await open()
  const { client } = opened
  for (const name of ['billing', 'silent']) await alterGroupOffsets(client, name, { offsets: [at(0, 5), at(1, 5)] })
  const memory = new ClusterMemory()
  assert.equal((await memory.groups.laggingGroups({ client, memory })).counted, 2)
  const connections = withProperty(client.connections, 'any', () => {
    throw new Error('planted')
  })
  const unresponsive = { client: withProperty(client, 'connections', connections), memory }
  await memory.groups.refresh(unresponsive, { first: ['silent'], count: 1 })
  const listed = (await summaries({ client: unresponsive.client, memory: new ClusterMemory() })).map(
    ({ name, lag }) => [name, lag],
  )
  assert.deepEqual(listed, [
    ['billing', null],
    ['silent', null],
  ])
  assert.deepEqual(
    await groupsOfTopic(unresponsive, 'orders'),
    ['billing', 'silent'].map((name) => ({ name, lag: null, unconfirmed: true })),
  )
  assert.deepEqual(
    memory.groups.all.filter(isHealthKnown).map(({ name }) => name),
    ['billing'],
  )
})

test('only a group with an old waiting record costs a read of its commits', async (t) => {
  await using opened = await open()
  const { client } = opened
  await using producer = new Producer(client)
  for (const partition of [0, 1]) await producer.send('orders', { partition, value: 'new' })
  await alterGroupOffsets(client, 'busy', { offsets: [at(0, 5), at(1, 5)] })
  await alterGroupOffsets(client, 'late', { offsets: [at(0, 5), at(1, 4)] })
  const memory = new ClusterMemory()
  const { mock } = t.mock.method(memory.commits, 'commitsOf')
  const judged = (await summaries({ client, memory })).map(({ name, lag, verdict }) => `${name} ${lag} ${verdict}`)
  assert.deepEqual(judged, ['busy 2 fine', 'late 3 stopped'])
  assert.deepEqual(
    mock.calls.flatMap((call) => call.arguments[1]),
    ['late'],
  )
})

test('the lag history uses a coarser resolution for thousands of partitions', () => {
  const minuteMs = 60_000
  const nowMs = 754.9 * minuteMs
  const times = (partitions: number) => pastTimes({ nowMs, minutes: 60, partitions }).map((ms) => ms / minuteMs)
  const every = times(1)
  assert.deepEqual([every.length, every[0], every.at(-1)], [60, 695, 754])
  assert.deepEqual(times(5_000), [700, 710, 720, 730, 740, 750])
  assert.deepEqual(times(1_000_000), [720])
})

test('the time lag lookup stops reading at the first unconsumed record', async () => {
  await using opened = await open()
  const { client, nowMs } = opened
  await using producer = new Producer(client, { transactionalId: 'payments' })
  await producer.transaction(async (transaction) => {
    await transaction.send('orders', { partition: 1, value: 'last' })
  })
  const timestampMs = nowMs - HOUR_MS
  const many = Array.from({ length: 100 }, () => ({ partition: 0, value: Buffer.alloc(100_000), timestampMs }))
  await using plain = new Producer(client)
  await Promise.all(many.map((record) => plain.send('orders', record)))
  let fetches = 0
  const connections = withProperty(
    client.connections,
    'to',
    async (...target: Parameters<typeof client.connections.to>) => {
      const connection = await client.connections.to(...target)
      const request = (...sent: Parameters<typeof connection.request>) => {
        if (sent[0].name === 'Fetch') fetches++
        return connection.request(...sent)
      }
      return withProperty(connection, 'request', request)
    },
  )
  const times = new RecordTimes(new ReadableTopics())
  const places = [
    { topic: 'orders', partition: 0, offset: 5, end: 105 },
    { topic: 'orders', partition: 1, offset: 6, end: 7 },
  ]
  assert.deepEqual(await times.timesOf(withProperty(client, 'connections', connections), places), [timestampMs, 'none'])
  assert.ok(fetches > 0 && fetches < 10, `${fetches} fetches`)
})

test('retries a failed read of committed offsets on the next request', async () => {
  await using opened = await open()
  const { client } = opened
  await alterGroupOffsets(client, 'billing', { offsets: [at(0, 2)] })
  const history = new CommitHistory()
  const connections = withProperty(client.connections, 'newLane', () => {
    throw new Error('planted')
  })
  await assert.rejects(history.commitsOf(withProperty(client, 'connections', connections), ['billing']), /planted/)
  const commits = (await history.commitsOf(client, ['billing']))!.get('billing')!
  assert.deepEqual(
    commits.get('0 orders')?.map(({ offset }) => offset),
    [2],
  )
})

test('after a long pause, the history has only what the offsets topic still yields', async () => {
  await using opened = await open()
  const { client, nowMs } = opened
  await alterGroupOffsets(client, 'billing', { offsets: [at(0, 2)] })
  const history = new CommitHistory()
  const countAfter = async (ms: number) => {
    const clock = withProperty(client.ports.clock, 'wallMs', () => nowMs + ms)
    const later = withProperty(client, 'ports', { ...client.ports, clock })
    return (await history.commitsOf(later, ['billing']))!.get('billing')!.get('0 orders')?.length
  }
  assert.deepEqual(
    [await countAfter(0), await countAfter(HOUR_MS / 2), await countAfter(2 * HOUR_MS)],
    [1, 1, undefined],
  )
})
