import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { withProperty } from '@ottla/base/testing/with-property.ts'
import type { Timers } from '@ottla/base/time'
import { Broker } from '@ottla/broker'
import { openClient } from '@ottla/client'
import { alterGroupOffsets, createTopics } from '@ottla/client/admin'
import { ConnectionClosedError, RequestTimeoutError } from '@ottla/client/errors'
import { Producer } from '@ottla/client/producer'
import { FIRST, onTwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { errorCode, type RequestOf, type ResponseOf } from '@ottla/protocol'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { offsetsOfGroups } from './offsets-of-groups.ts'

const GROUPS = { first: [0], second: [0], third: [1], both: [0, 1] }

/** Wraps each request. `listed` has the partitions of a ListOffsets request. */
type Around = (
  request: { api: string; value: unknown; listed: number[] },
  send: () => Promise<ResponseOf<typeof ListOffsets>>,
) => Promise<unknown>

function lagText(rows: readonly { lag: number }[] | Error): string {
  return rows instanceof Error
    ? rows.message
    : rows
        .map(({ lag }) => lag)
        .sort()
        .join()
}

/** Each group has read the one record of its partitions. */
async function open(t: TestContext, around: Around) {
  const stack = new AsyncDisposableStack()
  t.after(() => stack.disposeAsync())
  const { bootstrap } = stack.use(await Broker.start({ storage: 'memory', port: 0 }))
  const client = stack.use(await openClient({ bootstrap }))
  await createTopics(client, [{ name: 'orders', partitions: 2 }])
  const producer = stack.use(new Producer(client))
  const append = (partition: number) => producer.send('orders', { partition, value: 'x' })
  for (const partition of [0, 1]) await append(partition)
  for (const [name, partitions] of Object.entries(GROUPS)) {
    const offsets = partitions.map((partition) => ({ topic: 'orders', partition, offset: 1 }))
    await alterGroupOffsets(client, name, { offsets })
  }
  const to = client.connections.to.bind(client.connections)
  t.mock.method(client.connections, 'to', async (...target: Parameters<typeof to>) => {
    const connection = await to(...target)
    const request = (api: typeof ListOffsets, value: RequestOf<typeof api>, options?: { signal?: AbortSignal }) => {
      const listed = api.name === 'ListOffsets' ? value.topics[0]!.partitions.map((one) => one.partitionIndex) : []
      return around({ api: api.name, value, listed }, () => connection.request(api, value, options))
    }
    return withProperty(connection, 'request', request)
  })
  const lags = async (timers: Timers = new FakeTime()) => {
    const timed = withProperty(client, 'ports', { ...client.ports, timers })
    const found = await offsetsOfGroups(timed, Object.keys(GROUPS), { timeoutMs: 5_000 })
    return found.map(lagText)
  }
  return { lags, append, timers: client.ports.timers }
}

test('groups share one request for end offsets, and its retry after a leader has moved', async (t) => {
  const asked: number[][] = []
  const { lags } = await open(t, async ({ listed }, send) => {
    const response = await send()
    if (listed.length > 0 && asked.push(listed.toSorted()) === 1)
      Object.assign(response.topics[0]!.partitions[listed.indexOf(1)]!, { errorCode: errorCode('FENCED_LEADER_EPOCH') })
    return response
  })
  assert.deepEqual(await lags(), ['0', '0', '0', '0,0'])
  assert.deepEqual(asked, [[0, 1], [1]])
})

test('a partition that fails affects only the groups that read it', async (t) => {
  const { lags } = await open(t, ({ listed }, send) =>
    listed.includes(1) ? Promise.reject(new Error('planted')) : send(),
  )
  assert.deepEqual(await lags(), ['0', '0', 'planted', 'planted'])
})

test(
  'a slow leader delays the lags only by its own time, and is asked again after a lost connection',
  onTwoBrokers(async ({ time, client, fill, commit, faults }) => {
    await fill('a')
    const groups = { first: 'a0=3', second: 'a1=4', both: 'a0=2 a1=4' }
    for (const [name, offsets] of Object.entries(groups)) await commit(name, offsets)
    for (const [failure, expected] of [
      [null, ['1', '0', '0,2']],
      [new ConnectionClosedError('planted'), ['1', '0', '0,2']],
      [new RequestTimeoutError('planted'), ['1', 'planted', 'planted']],
    ] as const) {
      faults.on(ListOffsets, async (_, send, address) => {
        if (address === FIRST) return await send()
        await time.sleep(6_000)
        if (failure instanceof ConnectionClosedError) faults.clear()
        return await (failure === null ? send() : Promise.reject(failure))
      })
      const startMs = time.monotonicMs()
      const found = await offsetsOfGroups(client, Object.keys(groups), { timeoutMs: 5_000 })
      assert.deepEqual([found.map(lagText), Math.round((time.monotonicMs() - startMs) / 1_000)], [expected, 6])
    }
  }),
)

test('records that arrive while one coordinator is slow are no lag of the other groups', async (t) => {
  const listedFirst = Promise.withResolvers<void>()
  const { lags, append, timers } = await open(t, async ({ api, value, listed }, send) => {
    if (api === 'OffsetFetch' && !JSON.stringify(value).includes('first')) await appended
    const response = await send()
    if (listed.length > 0) listedFirst.resolve()
    return response
  })
  const appended: Promise<unknown> = listedFirst.promise.then(() => append(0))
  assert.deepEqual(await lags(timers), ['0', '1', '0', '0,1'])
})
