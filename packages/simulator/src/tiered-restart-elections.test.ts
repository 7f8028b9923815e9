/**
 * Tests a leader change at each directory fsync while a lagging tiered follower restarts its log after the uploaded
 * segments.
 */
import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { deferred } from '@ottla/base'
import { TOPIC, tieredFixture } from './testing/tiered-fixture.ts'

/** Returns false if the restart has fewer fsyncs. */
async function stopLeaderAt(fsync: number, replicas: number[]): Promise<boolean> {
  await using w = await tieredFixture({ replicas, configs: { 'unclean.leader.election.enable': 'true' } })
  const { cluster } = w
  const { time } = cluster
  await time.run(1000)
  await cluster.stopBroker(1)
  await w.put(4)
  await time.run(4000)
  const epoch = w.held(2).log.leaderEpochs.epochAt(0)
  const disk = cluster.disk(1)
  const syncNames = disk.syncNames.bind(disk)
  const elected = deferred<void>()
  let count = 0
  mock.method(disk, 'syncNames', async (path: string) => {
    await syncNames(path)
    if (path.endsWith(`${TOPIC}-0`) && w.held(1)?.log.changes.isTruncating && ++count === fsync) await elected.promise
  })
  // The test can inspect only a broker that has started, so the follower must not fetch earlier.
  cluster.network.cut('broker-1')
  await cluster.startBroker(1)
  cluster.network.heal('broker-1')
  await time.run(2000)
  if (count < fsync) return false
  await cluster.stopBroker(2)
  await time.untilTrue(() => ![-1, 2].includes(w.held(1).image.leader))
  elected.resolve()
  await cluster.startBroker(2)
  await time.run(3000)
  assert.equal(w.held(1).log.leaderEpochs.epochAt(0), epoch, `leader change at fsync ${fsync}`)
  assert.equal(w.state().isr.length, replicas.length)
  return true
}

for (const [event, replicas] of [
  ['is elected', [1, 2]],
  ['gets a new leader', [1, 2, 3]],
] as const) {
  test(`a follower that ${event} during a log restart keeps the uploaded leader epochs`, async () => {
    let fsync = 1
    while (await stopLeaderAt(fsync, [...replicas])) fsync++
    assert.ok(fsync > 3)
  })
}
