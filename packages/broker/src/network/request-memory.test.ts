import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteBudget } from '@ottla/base'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { RequestMemory } from './request-memory.ts'

/** Requests memory, and records the given name when the memory is granted. */
function requester(memory: RequestMemory): {
  got: string[]
  take: (client: string, bytes: number, name: string) => () => void
} {
  const got: string[] = []
  return {
    got,
    take: (client, bytes, name) => {
      const share = memory.of(client)
      let isTaken = false
      const admitted = (): void => {
        isTaken = true
        got.push(name)
      }
      const withdraw = share.take(bytes, admitted)
      if (withdraw === null) admitted()
      return () => (isTaken ? share.give(bytes) : withdraw!())
    },
  }
}

test('a client that has exhausted its own memory budget does not block other clients', () => {
  const all = new ByteBudget('requests', 800)
  const memory = new RequestMemory(all)
  const { got, take } = requester(memory)
  const end = take('a', 600, 'a1')
  const endSecond = take('a', 600, 'a2')
  take('b', 100, 'b1')()
  assert.deepEqual([got, memory.areRequestsWaiting, all.waiting], [['a1', 'b1'], true, 0])
  end()
  assert.deepEqual([got, memory.areRequestsWaiting], [['a1', 'b1', 'a2'], false])
  endSecond()
  assert.equal(all.usedBytes, 0)
})

test('a request that is larger than the whole pool still leaves some memory for other clients', () => {
  const memory = new RequestMemory(new ByteBudget('requests', 800))
  const { got, take } = requester(memory)
  take('a', 5000, 'large')
  take('b', 100, 'small')
  assert.deepEqual(got, ['large', 'small'])
})

test('under random load, every memory request is eventually granted and no memory leaks', async () => {
  const step = fc.record({ client: fc.constantFrom('a', 'b', 'c'), bytes: fc.integer({ min: 1, max: 1200 }) })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), fc.nat(5), (steps, nextMax) => {
      const all = new ByteBudget('requests', 800)
      const memory = new RequestMemory(all)
      const { got: holding, take } = requester(memory)
      const ends = steps.map(({ client, bytes }, i) => take(client, bytes, `${i}`))
      let ended = 0
      while (holding.length > 0) {
        const [name] = holding.splice(Math.min(nextMax, holding.length - 1), 1)
        ends[Number(name)]!()
        ended++
      }
      assert.deepEqual([ended, all.usedBytes, memory.areRequestsWaiting], [steps.length, 0, false])
    }),
  )
})

test('cancelling a memory request unblocks the next waiter', () => {
  const memory = new RequestMemory(new ByteBudget('requests', 800))
  const { got, take } = requester(memory)
  const end = take('a', 700, 'a1')
  const [leaveOwn, leaveAll] = [take('a', 700, 'a2'), take('b', 200, 'b1')]
  take('b', 100, 'b2')
  assert.deepEqual(got, ['a1'])
  leaveAll()
  assert.deepEqual(got, ['a1', 'b2'])
  leaveOwn()
  end()
  assert.equal(memory.areRequestsWaiting, false)
})
