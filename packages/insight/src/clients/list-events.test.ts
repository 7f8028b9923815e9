import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectionClosedError } from '@ottla/client/errors'
import { FIRST, onTwoBrokers, type TwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { errorCode } from '@ottla/protocol'
import { DescribeEvents } from '@ottla/protocol/apis/10071-describe-events.ts'
import { type EventQuery, listEvents } from './list-events.ts'

const PAGE = {
  errorCode: 0,
  retentionMs: 60_000,
  uptimeMs: 60_000,
  evictedAgeMs: -1,
  removedBrokerId: -1,
  removedAgeMs: -1,
  hasHiddenTopics: false,
  events: [],
}
const DETAILS = {
  cause: 'offsets-reset',
  count: 2,
  isSummary: false,
  principal: 'User:ann',
  clients: [{ clientId: 'tool', address: '::1' }],
  hasMoreClients: false,
  other: null,
  instanceId: null,
  reason: null,
  partitionCount: 2,
  offsets: 0,
}
const ROW = { ...DETAILS, nameIndex: 0, firstAgeMs: 9_000, lastAgeMs: 0, errorCode: 0, timeoutMs: -1, partitions: [] }

/** Lists the events of `g` with the given pages of the two brokers. Times become ages in seconds. */
async function listWith({ faults, client, time }: TwoBrokers, [first, second]: object[], query?: EventQuery) {
  const asked: string[] = []
  faults.clear()
  faults.on(DescribeEvents, async ({ isTransactional, names }, _, address) => {
    asked.push(`${isTransactional ? 'transactional id' : 'group'} ${names}`)
    return { ...PAGE, ...(address === FIRST ? first : second) }
  })
  const list = await listEvents(client, 'g', query)
  const age = (atMs: number) => Math.round((time.wallMs() - atMs) / 1000)
  const events = list.events.map(({ firstMs, lastMs, ...rest }) => ({ ...rest, ages: [age(firstMs), age(lastMs)] }))
  return { ...list, events, asked }
}

test(
  'lists the events of all brokers, the most recent first, and names the brokers that may have lost some',
  onTwoBrokers(async (cluster) => {
    const aged = (...ages: number[]) => ({ events: ages.map((lastAgeMs) => ({ ...ROW, lastAgeMs })) })
    const { events, gaps, asked } = await listWith(cluster, [
      aged(2_000, 4_000),
      { ...aged(1_000, 3_000), uptimeMs: 0 },
    ])
    assert.deepEqual(
      events.map(({ ages }) => ages.join(' to ')),
      ['9 to 1', '9 to 2', '9 to 3', '9 to 4'],
    )
    assert.deepEqual(
      gaps.map(({ broker, reason }) => `${broker} ${reason}`),
      ['2 started'],
    )
    assert.deepEqual(asked, ['group g', 'group g'])
    const ofProducer = await listWith(cluster, [{}, {}], { isTransactional: true })
    assert.deepEqual(ofProducer.asked, ['transactional id g', 'transactional id g'])
  }),
)

test(
  'an error has its name, and a number that the broker does not know is null, but zero is not',
  onTwoBrokers(async (cluster) => {
    const at = (value: number | null) => ({ topic: 't', partition: value, fromOffset: value, toOffset: value })
    const rows = [
      { ...ROW, lastAgeMs: 1_000, partitions: [at(-1)] },
      { ...ROW, lastAgeMs: 2_000, errorCode: errorCode('UNKNOWN_MEMBER_ID'), timeoutMs: 0, partitions: [at(0), at(7)] },
    ]
    assert.deepEqual((await listWith(cluster, [{ events: rows }, {}])).events, [
      { ...DETAILS, ages: [9, 1], error: null, timeoutMs: null, partitions: [at(null)] },
      { ...DETAILS, ages: [9, 2], error: 'UNKNOWN_MEMBER_ID', timeoutMs: 0, partitions: [at(0), at(7)] },
    ])
  }),
)

test(
  'a denial is an error, and an abort ends the requests at once',
  onTwoBrokers(async (cluster) => {
    const { client, faults } = cluster
    const denied = { errorCode: errorCode('GROUP_AUTHORIZATION_FAILED') }
    await assert.rejects(listWith(cluster, [{}, denied]), /list the events of "g": .*GROUP_AUTHORIZATION_FAILED/)
    const stop = new AbortController()
    let answerCount = 0
    faults.clear()
    faults.on(DescribeEvents, async (_, send) => {
      stop.abort(new Error('stopped'))
      const response = await send()
      answerCount++
      return response
    })
    await assert.rejects(listEvents(client, 'g', { signal: stop.signal }), /stopped/)
    assert.equal(answerCount, 0)
  }),
)

test(
  'a broker is asked again after a lost connection',
  onTwoBrokers(async ({ client, faults }) => {
    let attemptCount = 0
    faults.on(DescribeEvents, async () => {
      if (attemptCount++ === 0) throw new ConnectionClosedError('lost')
      return PAGE
    })
    assert.deepEqual((await listEvents(client, 'g')).gaps, [])
  }),
)
