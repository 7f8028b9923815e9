import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { type Cluster, clusterImage } from '../../testing/plan-image.ts'
import { ClockExchange } from './clock-exchange.ts'

function fixture(cluster: Cluster, answerMs: number | null) {
  const [clock, logger, image] = [new FakeTime({ isAlone: true }), new MemoryLogger(), clusterImage([], cluster)]
  const asked: number[] = []
  const ask = async (id: number) => {
    asked.push(id)
    return answerMs === null ? null : { timeMs: answerMs, witnessed: [], stepsBackMs: [] }
  }
  const exchange = new ClockExchange({ brokerId: 1, listener: 'PLAINTEXT', image: () => image, ask, clock, logger })
  return { exchange, asked, clock, events: () => logger.lines.map(({ fields }) => fields['event']) }
}

// biome-ignore format: a table
const CASES: [name: string, cluster: Cluster, answerMs: number | null, beforeRound: boolean, afterRound: boolean][] = [
  ['a broker waits to be reached by those that answer it', {}, 5, true, true],
  ['it does not wait for an earlier release, which neither answers nor asks', {}, null, true, false],
  ['nor for the other brokers of its host', { hosts: 'aba', sessions: [1, 3] }, null, false, false],
  ['nor for a broker that is down', { sessions: [1] }, 5, false, false],
]

for (const [name, cluster, answerMs, ...expected] of CASES) {
  test(name, async () => {
    const { exchange } = fixture(cluster, answerMs)
    const waits = (hasAsked: boolean) => exchange.problem({ hasAsked }) !== null
    const before = waits(false)
    await exchange.timeOf(2)
    assert.deepEqual([before, waits(true)], expected)
    exchange.reached()
    assert.deepEqual([waits(false), waits(true)], [false, false])
  })
}

test('a broker that is asked asks each new process in return, once', async () => {
  const { exchange, asked } = fixture({}, 5)
  await exchange.timeOf(2)
  exchange.reached()
  exchange.reached()
  assert.deepEqual(asked, [2, 3])
})

test('a lasting silence is logged once, and so is its end', async () => {
  const { exchange, clock, events } = fixture({}, 5)
  const counts: number[] = []
  for (let round = 0; round < 4; round++) {
    await exchange.timeOf(2)
    counts.push(events().length)
    clock.advance(10_000)
  }
  exchange.reached()
  exchange.reached()
  assert.deepEqual(
    [counts, events()],
    [
      [0, 0, 1, 1],
      ['listener.unreached', 'listener.reached'],
    ],
  )
})

test('the brokers of a host do not ask each other, unless the whole cluster is on that host', () => {
  const peersOn = (hosts: string) => {
    const { exchange, asked } = fixture({ brokers: [1, 2, 3, 4], hosts }, 5)
    exchange.reached()
    return [asked, exchange.peers().map(({ domain }) => domain)]
  }
  assert.deepEqual(peersOn('aabb'), [
    [3, 4],
    ['b', 'b'],
  ])
  assert.deepEqual(peersOn('aaaa'), [
    [2, 3, 4],
    [2, 3, 4],
  ])
})
