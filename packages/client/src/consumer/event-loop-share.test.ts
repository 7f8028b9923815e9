import assert from 'node:assert/strict'
import { test } from 'node:test'
import { settled } from '../testing/fake-broker.ts'
import { classicFixture, END } from '../testing/group-fixture.ts'
import { AssignedConsumer } from './assigned-consumer.ts'
import type { GroupConsumer } from './group-consumer.ts'

type Fixture = Awaited<ReturnType<typeof classicFixture>>

const CONSUMERS: Record<string, (fixture: Fixture) => Promise<GroupConsumer | AssignedConsumer>> = {
  'a member': async (fixture) => await fixture.join(),
  'an assigned consumer': async ({ time, client }) => {
    const range = { topic: 't', from: 'beginning', until: END } as const
    const assignments = [0, 1, 2].map((partition) => ({ ...range, partition }))
    return await settled(time, AssignedConsumer.open(client, { assignments }))
  },
}

for (const [name, open] of Object.entries(CONSUMERS)) {
  for (const way of ['forEach', 'forEachBatch', 'records', 'batches'] as const) {
    test(`${name} yields to the event loop between slow synchronous handlers (${way})`, async () => {
      const fixture = await classicFixture()
      const consumer = await open(fixture)
      const happened: string[] = []
      const handle = (): void => {
        fixture.time.stall(1000)
        if (happened.push('handled') === 1) fixture.time.endOfTurn(() => happened.push('other work'))
      }
      const read = async (): Promise<void> => {
        if (way === 'forEach' || way === 'forEachBatch') return await consumer[way](handle)
        for await (const _ of consumer[way]()) handle()
      }
      const reading = read().catch(() => {})
      await fixture.time.run(2000)
      assert.deepEqual(happened.slice(0, 3), ['handled', 'other work', 'handled'])
      await settled(fixture.time, consumer[Symbol.asyncDispose](), 1000)
      await reading
    })
  }
}

test('a member yields to the event loop before it reports the error of a slow synchronous handler', async () => {
  const { time, join } = await classicFixture()
  const consumer = await join()
  const happened: string[] = []
  const reading = consumer.forEach(() => {
    time.stall(30)
    time.endOfTurn(() => happened.push('other work'))
    throw new Error('rejected')
  })
  await time.until(reading.catch((error: Error) => happened.push(error.message)))
  assert.deepEqual(happened, ['other work', 'rejected'])
})
