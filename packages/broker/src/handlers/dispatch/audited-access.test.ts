import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { eachWalk } from '@ottla/base/testing/walk.ts'
import type { MetadataImage } from '@ottla/metadata'
import { type ErrorName, errorCode } from '@ottla/protocol'
import type { RequestContext } from '../request/handler.ts'
import { AuditedAccess } from './audited-access.ts'

const INTERVAL_MS = 10_000
const TOPICS = ['pay', 'pay-in', 'hr', 'hr-2']

function open() {
  const time = new FakeTime()
  const events: string[] = []
  const image = {
    topicsById: new Map(TOPICS.map((name) => [`id of ${name}`, { name }])),
    topicsByName: new Map(TOPICS.map((name) => [name, { name }])),
  } as unknown as MetadataImage
  const access = new AuditedAccess({
    topics: ['pay-*', 'hr'],
    intervalMs: INTERVAL_MS,
    image: () => image,
    clock: time,
    record: ({ principal }, { activity, resource, status }) =>
      events.push(`${principal} ${activity} ${resource.name} ${status}`),
  })
  return { time, events, access }
}

function callOf(principal: string, { brokerId = null as number | null, request = {} } = {}) {
  const authorize = (_: string, __: string, name: string) => name !== 'hr'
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
