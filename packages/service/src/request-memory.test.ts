import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { RequestMemory, VALUES_WAIT_MS_MAX } from './request-memory.ts'

const MIB = 1024 * 1024
const BUSY = { status: 503 }

test('the bodies of one caller take half of the budget, and small requests pass when it is full', () => {
  const memory = new RequestMemory('test', { timers: new FakeTime() })
  const [ann, bob, eve] = [memory.shareOf('ann'), memory.shareOf('bob'), memory.shareOf('eve')]
  ann.addBody(32 * MIB)
  assert.throws(() => memory.shareOf('ann').addBody(MIB), BUSY)
  bob.addBody(32 * MIB)
  eve.addBody(64 * 1024)
  assert.throws(() => eve.addBody(1), BUSY)
  for (const share of [ann, bob, eve]) share[Symbol.dispose]()
  assert.throws(() => ann.addBody(1), /has ended/)
  assert.equal(memory.usedBytes, 0)
  memory.shareOf('ann').addBody(32 * MIB)
})

test('a request that times out or ends while it waits for memory keeps none', async () => {
  const time = new FakeTime()
  const memory = new RequestMemory('test', { timers: time })
  const [ann, bob, ended] = [memory.shareOf('ann'), memory.shareOf('bob'), memory.shareOf('eve')]
  for (const share of [ann, bob]) await share.reserveValues(32 * MIB)
  const timedOut = assert.rejects(memory.shareOf('eve').reserveValues(32 * MIB), BUSY)
  await time.run(VALUES_WAIT_MS_MAX)
  await time.until(timedOut)
  const waiting = assert.rejects(ended.reserveValues(32 * MIB), /has ended/)
  for (const share of [ended, ann]) share[Symbol.dispose]()
  await time.until(waiting)
  bob.keepValues(MIB)
  assert.equal(memory.usedBytes, MIB)
})

test('a large response is charged until its caller has read it', () => {
  const memory = new RequestMemory('test', { timers: new FakeTime() })
  const [first, second] = [new AbortController(), new AbortController()]
  const large = { length: 40 * MIB } as Uint8Array
  memory.admitResponse(large, AbortSignal.abort())
  memory.admitResponse(large, first.signal)
  assert.throws(() => memory.admitResponse(large, second.signal), BUSY)
  first.abort()
  memory.admitResponse(large, second.signal)
})
