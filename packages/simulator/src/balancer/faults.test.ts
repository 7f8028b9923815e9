/**
 * A cluster grows and loses a broker under load, while brokers, the store, the network and the balancers themselves
 * fail.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { eachSeed, IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { listOffsets } from '@ottla/client'
import { incrementalAlterConfigs } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { BalancerFixture, TOPIC } from './fixture.ts'

const PARTITIONS = 14
const RECORDS = 10
const FAULTS = 14
const FAULT_MS_MAX = 20_000
const LOST = 1
const CORDONED = 7

/** Each function starts a fault of a broker, and returns the function that ends it. */
function faultsOf({ cluster }: BalancerFixture): ((id: number) => () => unknown)[] {
  const until = (begin: (id: number) => void, end: (id: number) => unknown) => (id: number) => {
    begin(id)
    return () => end(id)
  }
  const restart = (id: number) => cluster.startBroker(id)
  return [
    until((id) => cluster.crashBroker(id, { power: false }), restart),
    until((id) => cluster.crashBroker(id, { power: true }), restart),
    until(
      (id) => cluster.pauseBroker(id),
      (id) => cluster.continueBroker(id),
    ),
    until(
      (id) => cluster.partitionFromStore(id),
      (id) => cluster.healToStore(id),
    ),
    until(
      () => cluster.storeIsDown(true),
      () => cluster.storeIsDown(false),
    ),
    until(
      (id) => cluster.loseLease(id),
      () => {},
    ),
  ]
}

async function live(seed: number): Promise<void> {
  const random = seededRandom(seed)
  const layout = { seed, brokers: 7, used: 4, partitions: PARTITIONS, records: RECORDS }
  await using fixture = await BalancerFixture.start({ ...layout, settings: { bytesPerSecond: 10_000 } })
  const { cluster, client } = fixture
  const { time } = cluster
  for (const id of [5, 6, 7]) await cluster.startBroker(id)
  await fixture.run(1_000)
  await time.until(client.metadata.refresh({}))
  const changes = [{ name: 'cordoned.log.dirs', operation: 'set', value: '*' }] as const
  await time.until(incrementalAlterConfigs(client, [{ resource: { type: 'broker', name: `${CORDONED}` }, changes }]))
  fixture.checker.cordoned.add(CORDONED)

  const producer = new Producer(client)
  const ends = Array.from({ length: PARTITIONS }, () => RECORDS)
  let isOver = false
  const write = async (): Promise<void> => {
    while (!isOver) {
      const partition = random.below(PARTITIONS)
      const sent = await producer.send(TOPIC, { partition, value: 'x' }).catch(() => null)
      if (sent !== null) {
        assert.ok(sent.offset >= ends[partition]!, `seed ${seed}: an acknowledged offset was used again`)
        ends[partition] = sent.offset + 1
      }
      await time.sleep(500)
    }
  }
  const writing = write()

  const kills = [fixture.startBalancer()]
  const faults = faultsOf(fixture)
  for (let count = 0; count < FAULTS; count++) {
    if (count === FAULTS / 2) cluster.crashBroker(LOST, { power: true })
    await fixture.run(10_000 + random.below(25_000))
    // A balancer is killed at any moment, or a second one runs for a while.
    if (random.below(4) === 0) kills.push(fixture.startBalancer())
    const end = faults[random.below(faults.length)]!(2 + (count % 6))
    await fixture.run(random.below(FAULT_MS_MAX))
    if (kills.length > 1 && random.below(2) === 0) kills.shift()!()
    await end()
  }
  isOver = true
  await time.until(writing)
  await fixture.until('the replacement', () => fixture.counts[LOST - 1] === 0)
  assert.deepEqual(await fixture.finish(), [], `seed ${seed}`)
  const open = fixture.counts.slice(1, -1)
  assert.ok(Math.max(...open) - Math.min(...open) <= 3, `seed ${seed}: ${fixture.counts}`)
  assert.ok(fixture.partitions.every(({ isr }) => isr.length === 3))
  const queries = ends.map((_, partition) => ({ topic: TOPIC, partition, at: 'end' as const }))
  for (const { partition, offset } of await time.until(listOffsets(client, queries)))
    assert.ok(offset >= ends[partition]!, `seed ${seed}: partition ${partition} has lost records`)
  await time.until(producer[Symbol.asyncDispose]())
}

test('the invariants hold under faults, and the cluster ends up even and fully replicated', async () => {
  await eachSeed({ file: import.meta.url, count: IS_NIGHTLY ? 20 : 2 }, live)
})
