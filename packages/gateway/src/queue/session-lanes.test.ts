import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { NodeNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { Client } from '@ottla/client'
import { EXCLUSIVE_LANES_MAX, ExclusiveLanes, SessionLanes } from './session-lanes.ts'

test('closes a connection only after the last lock acquired on it has expired', async (t) => {
  const time = new FakeTime()
  await using client = new Client(
    {},
    { network: new NodeNetwork(), clock: time, timers: time, random: seededRandom('lanes') },
  )
  const { mock } = t.mock.method(client.connections, 'closeLane')
  const closed = (): unknown[] => mock.calls.map(({ arguments: [lane] }) => lane)
  const lanes = new SessionLanes(client)
  const first = lanes.current()
  first.holdFor(60_000)
  await time.run(20_000)
  const second = lanes.current()
  await time.run(45_000)
  assert.deepEqual(closed(), [second.lane])
  await time.run(10_000)
  assert.deepEqual(closed(), [second.lane, first.lane])
})

test('a share session holds a dedicated connection from a bounded pool until its job is acknowledged or the job’s lock expires', async (t) => {
  const time = new FakeTime()
  await using client = new Client(
    {},
    { network: new NodeNetwork(), clock: time, timers: time, random: seededRandom('lanes') },
  )
  const { mock } = t.mock.method(client.connections, 'closeLane')
  const lanes = new ExclusiveLanes(client)
  const all = Array.from({ length: EXCLUSIVE_LANES_MAX }, (_, i) => lanes.of(`${i}`)!)
  assert.equal(new Set(all.map(({ lane }) => lane)).size, EXCLUSIVE_LANES_MAX)
  assert.deepEqual([lanes.of('0'), lanes.of('next')], [all[0], null])
  lanes.close('1')
  lanes.of('next')!.holdFor(60_000)
  await time.run(60_000)
  assert.equal(mock.callCount(), EXCLUSIVE_LANES_MAX)
  assert.notEqual(lanes.of('0'), all[0])
})
