/** Tests a power failure at each disk operation while a lagging tiered follower restarts its log after the uploaded segments. */
import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { Producer } from '@ottla/client/producer'
import { TOPIC, tieredFixture } from './testing/tiered-fixture.ts'

/** Returns false if the restart has fewer disk operations. */
async function crashAt(operation: number): Promise<boolean> {
  await using w = await tieredFixture({ replicas: [1, 2] })
  const { cluster } = w
  const { time } = cluster
  await w.put(1)
  const changes = Object.getPrototypeOf(w.held(1).log.changes)
  await cluster.stopBroker(1)
  const producer = new Producer(w.client)
  await time.until(producer.send(TOPIC, { partition: 0, value: 'idle '.padEnd(600) }))
  await time.until(producer.close())
  await w.put(3)
  await time.run(4000)
  let hasCrashed = false
  const restart = changes.truncateFullyAndStartAt
  async function crashingRestart(this: unknown, ...args: unknown[]): Promise<void> {
    cluster.losePowerAt(1, operation, () => {
      hasCrashed = true
    })
    await restart.apply(this, args)
    cluster.keepPower(1)
  }
  const mocked = mock.method(changes, 'truncateFullyAndStartAt', crashingRestart, { times: 1 })
  cluster.launchBroker(1).catch(() => undefined)
  await time.run(2000).finally(() => mocked.mock.restore())
  if (hasCrashed) await cluster.startBroker(1)
  await time.untilTrue(() => w.state().isr.length === 2)
  const [follower, leader] = [1, 2].map((id) => [
    w.held(id).log.producers.count,
    w.held(id).log.leaderEpochs.epochAt(0),
  ])
  assert.deepEqual(follower, leader, `power failure at operation ${operation}`)
  return hasCrashed
}

test('a follower that crashes during a log restart joins the ISR with the uploaded producer state and leader epochs', async () => {
  let operation = 1
  while (await crashAt(operation)) operation++
  assert.ok(operation > 10)
})
