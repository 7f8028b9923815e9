import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '@ottla/broker'
import { TestCluster } from '@ottla/testing'
import { peakShaving } from './peak-shaving.ts'
import { schemas } from './schemas.ts'
import { threeServices } from './three-services.ts'

const SETTINGS = { 'group.initial.rebalance.delay.ms': '0' }
const CHANGES = 48

test('each service consumes every product change once, and per-product ordering is preserved', async () => {
  await using broker = await Broker.start({ storage: 'memory', port: 0, settings: SETTINGS })
  const handled = await threeServices({ bootstrap: broker.bootstrap, changes: CHANGES, rate: 1000, print: () => {} })
  assert.deepEqual([...handled.keys()], ['search', 'product-page', 'merchant'])
  for (const changes of handled.values()) {
    assert.equal(changes.length, CHANGES)
    for (const ofProduct of Map.groupBy(changes, ({ product }) => product).values())
      assert.deepEqual(
        ofProduct.map(({ change }) => change),
        ofProduct.map((_, index) => index),
      )
  }
})

test('a burst of records is buffered in the log until the service has consumed it', async () => {
  await using broker = await Broker.start({ storage: 'memory', port: 0, settings: SETTINGS })
  const lines: string[] = []
  const print = (line: string): void => void lines.push(line)
  const { produced, handled } = await peakShaving({ bootstrap: broker.bootstrap, rate: 100, seconds: 0.3, print })
  assert.equal(handled, produced)
  assert.ok(lines.some((line) => /lag \d+/.test(line)))
})

test('one consumer reads orders written with two different schemas, and skips an invalid record', async () => {
  await using cluster = await TestCluster.start()
  const lines: string[] = []
  const orders = await schemas({ bootstrap: cluster.bootstrap, print: (line) => void lines.push(line) })
  assert.deepEqual(orders, [
    { book: 'Emma', count: 2, gift: false },
    { book: 'Persuasion', count: 1, gift: true },
  ])
  assert.match(lines[1]!, /Cannot decode the value .* does not begin with the magic byte/)
})
