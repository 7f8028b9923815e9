/** Tests which jobs the topics of a queue retain. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import { errorCode } from '@ottla/protocol'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { describeConfigs } from '../admin/configs.ts'
import { createTopics } from '../admin/topics.ts'
import { formats } from '../formats.ts'
import { setError } from '../testing/intercepts.ts'
import { runApplication } from '../testing/queue-fixture.ts'
import { onTwoBrokers } from '../testing/two-brokers.ts'
import { setUpQueue } from './queue-setup.ts'

const MONTH_MS = 30 * DAY_MS
const GROUP = 'retention.share.group'

test(
  'a queue keeps its unfinished jobs, unless its retention was set by hand',
  onTwoBrokers(async ({ client }) => {
    const cases = [
      ['new', null, 'q', Number.POSITIVE_INFINITY],
      ['earlier-release', { 'retention.ms': `${MONTH_MS}` }, 'q', Number.POSITIVE_INFINITY],
      ['created-beforehand', {}, 'q', Number.POSITIVE_INFINITY],
      ['shortened', { 'retention.ms': '1000', [GROUP]: 'q' }, 'q', Number.POSITIVE_INFINITY],
      ['by-hand', { 'retention.ms': `${DAY_MS}` }, '', DAY_MS],
      ['switched-off', { 'retention.ms': `${MONTH_MS}`, [GROUP]: '' }, '', MONTH_MS],
      ['another-group', { 'retention.ms': `${MONTH_MS}`, [GROUP]: 'r' }, 'r', MONTH_MS],
    ] as const
    for (const [name, configs, group, retentionMs] of cases) {
      if (configs !== null) await createTopics(client, [{ name, configs }])
      assert.equal((await setUpQueue(client, { queue: 'q', name })).retentionMs, retentionMs, name)
      const [described] = await describeConfigs(client, [{ type: 'topic', name }], { names: [GROUP] })
      assert.equal(described!.entries[0]!.value, group, name)
    }
  }),
)

test(
  'on a broker that lacks the setting, jobs are retained for 30 days',
  onTwoBrokers(async ({ client, faults }) => {
    faults.on(CreateTopics, async (request, send) => {
      const [{ name, configs }] = request.topics as [(typeof request.topics)[0]]
      if (!configs.some((one) => one.name === GROUP)) return await send()
      return { topics: [{ name, errorCode: errorCode('INVALID_CONFIG'), errorMessage: 'Unknown', configs: [] }] }
    })
    faults.on(DescribeConfigs, async (_, send) => {
      const { results } = await send()
      return { results: results.map((one) => ({ ...one, configs: one.configs.filter(({ name }) => name !== GROUP) })) }
    })
    assert.equal((await setUpQueue(client, { queue: 'q', name: 'q' })).retentionMs, MONTH_MS)
  }),
)

for (const [error, reports] of [
  ['TOPIC_AUTHORIZATION_FAILED', 1],
  ['INVALID_CONFIG', 0],
] as const) {
  test(
    `a queue whose topic cannot be changed because of ${error} still works`,
    onTwoBrokers(async ({ client, faults }) => {
      await setUpQueue(client, { queue: 'q', name: 'q' })
      await createTopics(client, [{ name: 'old', configs: { 'retention.ms': `${MONTH_MS}` } }])
      faults.on(IncrementalAlterConfigs, async (request, send) => {
        const response = await send({ ...request, validateOnly: true })
        setError(response.responses[0], error)
        return response
      })
      const events: string[] = []
      Object.assign(client.events, { emit: ({ type }: { type: string }) => events.push(type) })
      assert.equal((await setUpQueue(client, { queue: 'q', name: 'old' })).retentionMs, MONTH_MS)
      assert.equal(events.filter((type) => type === 'queue-failed').length, reports)
    }),
  )
}

test('a job that is due in a year runs once, and retains no finished jobs', () =>
  runApplication(async ({ open, time, records, failures }) => {
    const done: string[] = []
    const start = () => {
      const kafka = open()
      const queue = kafka.queue('renewals', { value: formats.text })
      const work = () =>
        void queue.work(({ value, offset, attempt }) => void done.push(`${value}@${offset}#${attempt}`))
      return { kafka, queue, work }
    }
    const stored = async () => (await records('renewals')).map(({ value }) => `${value}`)
    const pass = async (days: number) => {
      time.jumpWall(days * DAY_MS)
      await time.sleep(310_000)
    }
    const first = start()
    await first.queue.add('a')
    await first.queue.add('yearly', { delayMs: 365 * DAY_MS })
    await first.queue.add('b')
    first.work()
    await time.sleep(1_000)
    await first.kafka.close()
    await pass(31)
    assert.deepEqual(await stored(), ['yearly'])
    const second = start()
    await second.queue.add('waiting')
    await pass(340)
    assert.deepEqual(await stored(), ['yearly', 'waiting'])
    second.work()
    await pass(0)
    assert.deepEqual([done, await stored(), failures], [['a@0#1', 'b@2#1', 'yearly@1#1', 'waiting@4#1'], [], []])
  }))
