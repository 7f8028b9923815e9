/** The balancer weakens no partition, with unequal racks, more replicas than racks, and failures during its moves. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { eachSeed, IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { Producer } from '@ottla/client/producer'
import { isReassigned } from '@ottla/metadata'
import { BalancerFixture, TOPIC } from './fixture.ts'

/** With these, a move takes about a minute. */
const SLOW = { records: 20, settings: { bytesPerSecond: 5_000 } }

/** The first `used` brokers have the topic, and the others join. */
const LAYOUTS = [
  { racks: 'aabbab', used: 4, factor: 4 },
  { racks: 'aabbaaa', used: 4, factor: 4 },
  { racks: 'abcabca', used: 5, factor: 5 },
  { racks: 'abaaab', used: 3, factor: 3 },
  { racks: 'abcaaab', used: 3, factor: 2 },
]

async function grow(seed: number): Promise<void> {
  const random = seededRandom(seed)
  const layout = LAYOUTS[seed % LAYOUTS.length]!
  await using fixture = await BalancerFixture.start({
    seed,
    brokers: layout.racks.length,
    partitions: 6,
    ...layout,
    ...SLOW,
  })
  const { cluster } = fixture
  for (const id of cluster.ids.slice(layout.used)) await cluster.startBroker(id)
  fixture.startBalancer()
  await fixture.until('the first moves', () => fixture.copies.length > 0)
  await fixture.run(random.below(20_000))
  const lost = 1 + random.below(cluster.ids.length)
  cluster.crashBroker(lost, { power: true })
  await fixture.until('the replacement', () => fixture.counts[lost - 1] === 0)
  assert.deepEqual(await fixture.finish(), [], `seed ${seed}`)
  assert.ok(fixture.partitions.every(({ isr }) => isr.length === layout.factor))
}

test('a cluster with unequal racks grows, and loses a broker meanwhile', async () => {
  await eachSeed({ file: import.meta.url, count: IS_NIGHTLY ? 30 : LAYOUTS.length }, grow)
})

for (const factor of [2, 3]) {
  test(`a move of one of ${factor} replicas keeps its new copy when a broker fails that was to stay`, async () => {
    await using fixture = await BalancerFixture.start({
      seed: factor,
      brokers: 4,
      used: 3,
      factor,
      partitions: 6,
      ...SLOW,
    })
    await fixture.cluster.startBroker(4)
    fixture.startBalancer()
    await fixture.until('the first moves', () => fixture.copies.length > 0)
    const { partition, from, to } = fixture.copies[0]!
    const lost = from.find((id) => to.includes(id))!
    fixture.cluster.crashBroker(lost, { power: true })
    fixture.settings = { ...fixture.settings, bytesPerSecond: 1e6 }
    await fixture.until('the new copy', () => fixture.partitions[partition]!.isr.includes(4))
    await fixture.until('the replacement', () => fixture.counts[lost - 1] === 0)
    assert.deepEqual(await fixture.finish(), [])
    const copied = fixture.copies.filter((move) => move.partition === partition && move.reason.startsWith('replaces'))
    assert.deepEqual(
      copied.map((move) => move.replaces),
      [to],
    )
  })
}

test('a broker that returns during its replacement keeps its replicas', async () => {
  await using fixture = await BalancerFixture.start({
    seed: 'return',
    brokers: 4,
    partitions: 4,
    ...SLOW,
    records: 100,
  })
  fixture.startBalancer()
  fixture.cluster.crashBroker(4, { power: true })
  await fixture.until('the first moves', () => fixture.copies.length > 0)
  await fixture.cluster.startBroker(4)
  await fixture.until('their end', () => !fixture.partitions.some(isReassigned))
  assert.deepEqual([fixture.counts, await fixture.finish(), fixture.copies.length], [[3, 3, 3, 3], [], 3])
})

test('the replicas on a failed disk are recreated after the failure time, and only if that is set', async () => {
  await using fixture = await BalancerFixture.start({ seed: 'disk', brokers: 4, partitions: 4 })
  const { cluster } = fixture
  fixture.startBalancer()
  cluster.disk(4).readOnly = true
  const producer = new Producer(fixture.client)
  await cluster.time.until(
    Promise.all(fixture.partitions.map(({ index: partition }) => producer.send(TOPIC, { partition, value: 'x' }))),
  )
  await cluster.time.until(producer[Symbol.asyncDispose]())
  await fixture.run(60_000)
  assert.equal(fixture.copies.length, 0)
  fixture.settings = { ...fixture.settings, diskFailureMs: 150_000 }
  await fixture.run(40_000)
  assert.match(fixture.status!.message, /^Replicas on broker 4 are offline\. .* in \d+ s$/)
  assert.equal(fixture.copies.length, 0)
  await fixture.until('the replacement', () => fixture.counts[3] === 0)
  assert.deepEqual([await fixture.finish(), fixture.counts], [[], [4, 4, 4, 0]])
  assert.equal(fixture.copies[0]!.reason, 'replaces an unusable disk of broker 4')
})
