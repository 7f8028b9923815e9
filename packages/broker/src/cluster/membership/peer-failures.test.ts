import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TaskHealth } from '@ottla/base/logging'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { type Cluster, clusterImage } from '../../testing/plan-image.ts'
import { PeerFailures } from './peer-failures.ts'

function fixture(cluster: Cluster = {}, brokerId = 2) {
  const clock = new FakeTime({ isAlone: true })
  const health = new TaskHealth(clock)
  const logger = new MemoryLogger()
  const state = { image: clusterImage([], cluster) }
  const failures = new PeerFailures({ brokerId, image: () => state.image, clock, logger: health.observing(logger) })
  const peer = (id: number) => state.image.brokers.get(id)!
  const failAfter = (ms: number, ...ids: number[]) => {
    clock.advance(ms)
    for (const id of ids) failures.failed(peer(id), new Error(`refused by ${id}`))
  }
  const shown = () => {
    failures.check()
    return health.failures().map(({ task, subject }) => `${task} ${subject}`)
  }
  return { failures, state, peer, failAfter, shown, health, logger }
}

test('each running broker is reported once when connections have failed for 15 s, until one succeeds', () => {
  const w = fixture()
  w.failAfter(0, 1, 3)
  w.failAfter(14_999, 1, 3)
  assert.deepEqual(w.shown(), [])
  w.failAfter(1, 1, 3)
  assert.deepEqual(w.shown(), ['peer-connection broker 1', 'peer-connection broker 3'])
  assert.match(w.health.failures()[1]!.message, /^Cannot connect to broker 3, .*refused by 3\. Check/)
  w.failures.connected(w.peer(1))
  w.failAfter(1, 1)
  assert.deepEqual([w.shown(), w.shown(), w.logger.lines.length], [...Array(2).fill(['peer-connection broker 3']), 3])
  w.failAfter(15_000, 1)
  assert.equal(w.shown().length, 2)
})

test('a single failure is not reported, and one that no attempt confirms is forgotten', () => {
  const w = fixture()
  w.failAfter(0, 1)
  w.failAfter(60_000)
  assert.deepEqual(w.shown(), [])
  w.failAfter(30_000, 1)
  assert.deepEqual(w.shown(), [])
  w.failAfter(20_000, 1)
  w.failAfter(89_999)
  assert.equal(w.shown().length, 1)
  w.failAfter(1)
  assert.deepEqual(w.shown(), [])
})

const NOT_SERVING: Cluster[] = [
  { sessions: [2, 3] },
  { stopping: [1] },
  { fenced: [1], sessions: [1, 2, 3] },
  { brokers: [2, 3] },
]
for (const cluster of NOT_SERVING) {
  test(`a broker that does not serve is no problem: ${JSON.stringify(cluster)}`, () => {
    const w = fixture()
    w.failAfter(0, 1)
    w.failAfter(20_000, 1)
    assert.equal(w.shown().length, 1)
    w.state.image = clusterImage([], cluster)
    assert.deepEqual([w.failures.problem(), w.shown()], [null, []])
  })
}

test("the failures of a broker's earlier process do not count", () => {
  const w = fixture()
  w.failures.failed({ id: 1, incarnation: 'earlier' }, new Error('refused'))
  assert.equal(w.failures.problem(), null)
  w.failAfter(20_000, 1)
  assert.deepEqual(w.shown(), [])
})

test('a rolling restart waits until the broker has connected to another host, but not for a younger broker', () => {
  const w = fixture({ brokers: [1, 2, 3, 4], hosts: 'abbc' })
  w.failAfter(0, 4)
  assert.equal(w.failures.problem(), null)
  w.failAfter(0, 1)
  w.failures.connected(w.peer(3))
  assert.match(w.failures.problem()!, /not connected to any other broker: refused by 1/)
  w.failures.connected(w.peer(4))
  assert.equal(w.failures.problem(), null)
})
