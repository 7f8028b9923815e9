/** A cut link is no failure of the leader, so it must not cost the records that only the leader has acknowledged. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { SimulatedCluster } from '../cluster.ts'
import { committedLog } from '../final-checks.ts'

const PARTITIONS = [0, 1, 2, 3]

/** Brokers 1 and 2 each lead two partitions of `t`, which has no other replicas. Broker 1 is the controller. */
async function startPair(brokers: number, minimum: number) {
  const cluster = await SimulatedCluster.start({ seed: 1, brokers })
  const { time } = cluster
  const assignments = PARTITIONS.map((partition) => (partition % 2 === 0 ? [1, 2] : [2, 1]))
  const configs = { 'min.insync.replicas': `${minimum}` }
  const client = await cluster.client({ isSteady: true })
  await time.until(createTopics(client, [{ name: 't', assignments, configs }]))
  const producer = new Producer(client, { acks: 1 })
  const acknowledged = PARTITIONS.map((): string[] => [])
  const leaders = () => cluster.image.topicsByName.get('t')!.partitions.map(({ leader }) => leader)
  return {
    cluster,
    leaders,
    acknowledged,
    async send(partition: number): Promise<void> {
      const value = `${time.monotonicMs()}`
      await producer.send('t', { partition, value })
      acknowledged[partition]!.push(value)
    },
    async lostAfterHealing(): Promise<string[]> {
      cluster.network.heal('broker-2', 'broker-1')
      await time.run(10_000)
      return leaders().flatMap((leader, partition) => {
        const stored = committedLog(cluster, { topic: 't', partition }, leader).records.map(({ value }) => value)
        return acknowledged[partition]!.filter((value) => !stored.includes(value))
      })
    },
  }
}

for (const [what, fault, brokers, minimum] of [
  ['the only two brokers lose each other', 'cut', 2, 1],
  ['one of two brokers cannot connect to the other', 'block', 2, 1],
  ['one of three brokers cannot connect to a leader that needs it', 'block', 3, 2],
] as const) {
  test(`only the partitions without recent acks=1 records move when ${what}`, async () => {
    const { cluster, leaders, send, acknowledged, lostAfterHealing } = await startPair(brokers, minimum)
    const { time } = cluster
    await time.until(Promise.all(PARTITIONS.map(send)))
    await time.run(2_000)
    cluster.network[fault]('broker-2', 'broker-1')
    for (let second = 0; second < 15; second++) await time.until(Promise.all([send(0), send(1), time.sleep(1_000)]))
    const [first, second, third, fourth] = leaders()
    assert.deepEqual([first, second, third, acknowledged[0]!.length], [1, 2, fourth, 16])
    assert.deepEqual(await lostAfterHealing(), [])
    await cluster[Symbol.asyncDispose]()
  })
}

test('a leader that has yielded acknowledges no record that its successor lacks', async () => {
  const { cluster, leaders, send, acknowledged, lostAfterHealing } = await startPair(2, 1)
  const { time } = cluster
  await time.run(2_000)
  cluster.network.block('broker-2', 'broker-1')
  await time.untilTrue(() => cluster.image.sessions.get(1)!.yielded !== undefined)
  await time.until(Promise.all([send(0), send(2)]))
  await time.run(3_000)
  assert.deepEqual([leaders(), acknowledged.flat().length], [[2, 2, 2, 2], 2])
  assert.equal(cluster.image.sessions.get(1)!.yielded, undefined)
  assert.deepEqual(await lostAfterHealing(), [])
  await cluster[Symbol.asyncDispose]()
})
