import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { ShareGroupHeartbeat } from '@ottla/protocol/apis/76-share-group-heartbeat.ts'
import { fakeCluster } from '../../testing/fake-broker.ts'
import { ShareConsumer } from '../share-consumer.ts'

test('a member is confirmed for 45 seconds after a heartbeat, and not after it has left', async () => {
  const { time, broker, open } = await fakeCluster()
  broker.on(FindCoordinator, ({ coordinatorKeys }) => ({
    coordinators: coordinatorKeys.map((key) => ({ key, nodeId: 1, host: 'broker', port: 9092, errorCode: 0 })),
  }))
  const coordinator = { isUp: false, respondedMs: 0 }
  broker.on(ShareGroupHeartbeat, ({ memberId }) => {
    if (!coordinator.isUp) return 'hang-up'
    coordinator.respondedMs = time.monotonicMs()
    return { errorCode: 0, memberId, memberEpoch: 1, heartbeatIntervalMs: 5_000, assignment: null }
  })
  const consumer = ShareConsumer.joinAsWorker(await open(), { group: 'g', topics: ['t'] })
  const confirmedAfter = async (waitMs: number) => await time.run(waitMs).then(() => consumer.isConfirmed)
  assert.equal(await confirmedAfter(1000), false)
  coordinator.isUp = true
  assert.equal(await confirmedAfter(10_000), true)
  coordinator.isUp = false
  assert.equal(await confirmedAfter(coordinator.respondedMs + 44_999 - time.monotonicMs()), true)
  assert.equal(await confirmedAfter(1), false)
  coordinator.isUp = true
  assert.equal(await confirmedAfter(10_000), true)
  await time.until(consumer.leave())
  assert.equal(consumer.isConfirmed, false)
})
