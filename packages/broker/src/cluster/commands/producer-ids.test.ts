import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ProtocolError } from '@ottla/protocol'
import { ProducerIds } from './producer-ids.ts'

function start() {
  const controller = {
    state: 'up' as 'up' | 'down' | 'hung',
    calls: 0,
    async allocateProducerIds() {
      const first = ++this.calls * 10_000
      if (this.state === 'hung') await Promise.withResolvers().promise
      return this.state === 'up' ? { first, count: 1000 } : new ProtocolError('REQUEST_TIMED_OUT')
    },
  }
  const ids = new ProducerIds(controller)
  const take = async (count: number): Promise<number[]> => {
    const taken: number[] = []
    while (taken.length < count) taken.push(await ids.next())
    return taken
  }
  return { controller, ids, take }
}

test('500 producers get an id during an outage, whenever it begins', async () => {
  for (const state of ['down', 'hung'] as const) {
    for (const before of [0, 500, 501, 999, 1000, 1500]) {
      const { controller, ids, take } = start()
      await ids.prefetch()
      const taken = await take(before)
      controller.state = state
      assert.equal(new Set([...taken, ...(await take(500))]).size, before + 500)
    }
  }
})

test('concurrent producers share the allocations, and use each id of each block once', async () => {
  const { controller, ids } = start()
  const taken = await Promise.all(Array.from({ length: 1500 }, () => ids.next()))
  const expected = taken.map((_, index) => (index < 1000 ? 10_000 : 19_000) + index)
  assert.deepEqual([taken.toSorted((a, b) => a - b), controller.calls], [expected, 2])
})

test('after a failed prefetch, a producer gets a retriable error until the controller is back', async () => {
  const { controller, ids } = start()
  controller.state = 'down'
  await ids.prefetch()
  await assert.rejects(ids.next(), { error: 'COORDINATOR_LOAD_IN_PROGRESS' })
  controller.state = 'up'
  assert.equal(await ids.next(), 30_000)
})
