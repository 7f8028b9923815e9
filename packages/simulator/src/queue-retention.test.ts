/** Tests that all replicas and tiers of a queue's topic keep its unfinished jobs, and delete the finished ones. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '@ottla/base/time'
import { formats } from '@ottla/client'
import { Kafka } from '@ottla/client/kafka'
import { TOPIC, tieredFixture } from './testing/tiered-fixture.ts'

const SETTINGS = { 'offsets.topic.num.partitions': '1', 'share.coordinator.state.topic.num.partitions': '1' }

for (const [name, configs] of [
  ['a topic', { 'remote.storage.enable': 'false' }],
  ['a tiered topic', {}],
] as const) {
  test(`${name} keeps only the unfinished jobs, without a worker and across leaders`, async () => {
    await using w = await tieredFixture({ replicas: [1, 2], configs, settings: SETTINGS })
    const { cluster } = w
    const { time } = cluster
    const done: string[] = []
    const open = async () => {
      const kafka = new Kafka({ brokers: cluster.bootstrap, ports: (await cluster.client({ isSteady: true })).ports })
      const queue = kafka.queue(TOPIC, { value: formats.text })
      return { kafka, queue, work: () => void queue.work(({ value }) => void done.push(value.trim())) }
    }
    const pass = async (days: number) => {
      time.jumpWall(days * DAY_MS)
      await time.run(10_000)
    }
    const starts = () => [1, 2].map((id) => w.held(id).logStartOffset)
    const first = await open()
    for (const job of ['a', 'yearly', 'b', 'c'])
      await time.until(first.queue.add(job.padEnd(600), { delayMs: job === 'yearly' ? 365 * DAY_MS : 0 }))
    first.work()
    await time.untilTrue(() => done.length === 3)
    await time.until(first.kafka.close())
    await pass(6)
    assert.deepEqual(starts(), [0, 0])
    await pass(2)
    assert.deepEqual(starts(), [4, 4])
    await w.put(1, 'waiting')
    await pass(400)
    await cluster.stopBroker(1)
    await cluster.startBroker(1)
    await pass(0)
    assert.deepEqual(await w.read(), ['yearly', 'waiting0'])
    const second = await open()
    second.work()
    await pass(0)
    await time.until(second.kafka.close())
    assert.deepEqual([done.length, done[3], starts()], [5, 'yearly', [6, 6]])
  })
}
