import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { eachWalk } from '@ottla/base/testing/walk.ts'
import type { MetadataImage } from '@ottla/metadata'
import { type ErrorName, errorCode } from '@ottla/protocol'
import type { Action } from '../../audit/events.ts'
import type { RequestContext } from '../request/handler.ts'
import { AuditedAccess } from './audited-access.ts'

const INTERVAL_MS = 10_000
const TOPICS = ['pay', 'payroll', 'pay-in', 'hr', 'hr-2']

function open(topics = ['pay-*', 'hr', 'other*']) {
  const time = new FakeTime()
  const events: string[] = []
  const actions: Action[] = []
  const image = {
    topicsById: new Map(TOPICS.map((name) => [`id of ${name}`, { name }])),
    topicsByName: new Map(TOPICS.map((name) => [name, { name }])),
  } as unknown as MetadataImage
  const access = new AuditedAccess({
    topics,
    intervalMs: INTERVAL_MS,
    image: () => image,
    clock: time,
    record: ({ principal }, action) => {
      actions.push(action)
      events.push(`${principal} ${action.activity} ${action.resource.name} ${action.status}`)
    },
  })
  return { time, events, actions, access }
}

function callOf(principal: string, { brokerId = null as number | null, request = {} } = {}) {
  const authorize = (operation: string, type: string, name: string) =>
    operation === 'write' && type === 'topic' && name !== 'hr'
  return { context: { principal, brokerId, authorize } as unknown as RequestContext, request }
}

const produced = (name: string, ...errors: ErrorName[]) => ({
  responses: [{ name, partitionResponses: errors.map((error) => ({ errorCode: errorCode(error) })) }],
})

test('every access has an event that is younger than the interval, and no two events are closer', async () => {
  await eachWalk({ file: import.meta.url, count: 5 }, async (walk) => {
    const { time, events, access } = open()
    const lastMs = new Map<string, number>()
    for (let step = 0; step < 300; step++) {
      await time.run(250 * walk.random.below(3))
      time.jumpWall(walk.pick([-INTERVAL_MS, 0, INTERVAL_MS]))
      const [user, topic] = [walk.pick(['ann', 'bob', 'broker']), walk.pick(TOPICS)]
      const [api, hasRecords] = [walk.pick(['Produce', 'Fetch', 'ShareFetch']), walk.pick([true, true, false])]
      const named = walk.pick([{ topic }, { topic: '', topicId: `id of ${topic}` }])
      const partitions = [{ records: [] }, { records: hasRecords ? [Buffer.alloc(1)] : [] }]
      const written = produced(topic, 'CORRUPT_MESSAGE', hasRecords ? 'NONE' : 'TOPIC_AUTHORIZATION_FAILED')
      const call = callOf(user, { brokerId: user === 'broker' ? 2 : null })
      access.answered(api, call, api === 'Produce' ? written : { responses: [{ ...named, partitions }] })
      const line = `${user} ${api === 'Produce' ? 'write' : 'read'} ${topic} success`
      const isCovered = time.monotonicMs() - (lastMs.get(line) ?? -Infinity) < INTERVAL_MS
      const isDue = hasRecords && user !== 'broker' && ['pay-in', 'hr'].includes(topic) && !isCovered
      assert.deepEqual(events.splice(0), isDue ? [line] : [])
      if (isDue) lastMs.set(line, time.monotonicMs())
    }
  })
})

test('a write that may have been stored is recorded, and does not hide a later success', () => {
  const { events, access } = open()
  for (const error of ['REQUEST_TIMED_OUT', 'REQUEST_TIMED_OUT', 'NONE', 'REQUEST_TIMED_OUT', 'NONE'] as const)
    access.answered('Produce', callOf('ann'), produced('hr', error))
  const topicData = ['pay-in', 'hr', 'pay-unknown'].map((name) => ({ name }))
  access.closed('Produce', callOf('bob', { request: { topicData } }))
  assert.deepEqual(events, ['ann write hr unknown', 'ann write hr success', 'bob write pay-in unknown'])
})

test('an event names its API and its topic, and the error that has left the outcome unknown', () => {
  const { actions, access } = open()
  const request = { topicData: [{ name: 'pay' }, { name: '', topicId: 'id of pay-in' }] }
  const partitions = [{}, { records: null }, { records: Buffer.alloc(1) }]
  access.answered('ShareFetch', callOf('ann'), { responses: [{ topicId: 'id of pay-in', partitions }] })
  access.answered('Produce', callOf('ann'), produced('pay-in', 'CORRUPT_MESSAGE', 'REQUEST_TIMED_OUT'))
  access.closed('Produce', callOf('bob', { request }))
  access.answered('Produce', callOf('bob', { request }), null)
  const resource = { type: 'topic', name: 'pay-in' }
  const write = { operation: 'Produce', activity: 'write', resource }
  assert.deepEqual(actions, [
    { operation: 'ShareFetch', activity: 'read', resource, status: 'success' },
    { ...write, status: 'unknown', code: 'REQUEST_TIMED_OUT' },
    { ...write, status: 'unknown', code: 'CONNECTION_CLOSED' },
    { ...write, status: 'success' },
  ])
})

test('an unknown topic, another API and the writes of a broker leave no event, even if all topics are audited', () => {
  const { events, access } = open(['*'])
  const request = { topicData: [{ name: 'pay' }] }
  const partitions = [{ records: Buffer.alloc(1) }]
  access.answered('Fetch', callOf('ann'), { responses: [{ topicId: 'id of nothing', partitions }, { partitions }] })
  access.answered('Metadata', callOf('ann', { request }), { topics: [] })
  access.closed('Metadata', callOf('ann', { request }))
  access.closed('Produce', callOf('broker', { brokerId: 2, request }))
  assert.deepEqual(events, [])
  access.closed('Produce', callOf('ann', { request }))
  assert.deepEqual(events, ['ann write pay unknown'])
})
