import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { COMMIT_BYTES_MAX, type CommitRequest, type Lease } from '@ottla/metadata'
import { clusterImage } from '../../testing/plan-image.ts'
import { OfflineReplicas, PUBLISHED_REPLICAS_MAX } from './offline-replicas.ts'

function fixture(count: number, { epochLag = 0, isLive = true } = {}) {
  const image = clusterImage([])
  const [commits, logger] = [[] as CommitRequest[], new MemoryLogger()]
  const replicas = new OfflineReplicas({
    brokerId: 1,
    store: {
      commit: async (request) => {
        commits.push(request)
        throw new Error('The disk is full')
      },
    },
    image: () => image,
    session: { epoch: image.brokers.get(1)!.epoch - epochLag, lease: { isLive: () => isLive } as Lease },
    impaired: () =>
      Array.from({ length: count }, (_, i) => [String(i).padStart(22, 'A'), 2 ** 31 - 1, 'offline'] as const),
    logger,
  })
  return { replicas, commits, logger }
}

test('has one write in flight, and retries a failed one', async () => {
  const { replicas, commits } = fixture(1)
  await Promise.all([replicas.publish(), replicas.publish()])
  await replicas.publish()
  assert.equal(commits.length, 2)
})

test('writes nothing without offline replicas, without a lease, or for a replaced process', async () => {
  for (const { replicas, commits } of [fixture(0), fixture(1, { isLive: false }), fixture(1, { epochLag: 1 })]) {
    await replicas.publish()
    assert.deepEqual(commits, [])
  }
})

test('truncates a list that is too long for a commit, and logs that', async () => {
  const { replicas, commits, logger } = fixture(4 * PUBLISHED_REPLICAS_MAX)
  await replicas.publish()
  const { value } = commits[0]!.puts[0]!
  assert.equal(Object.keys(JSON.parse(value).replicas).length, PUBLISHED_REPLICAS_MAX)
  assert.ok(value.length < COMMIT_BYTES_MAX)
  assert.match(JSON.stringify(logger.lines), /log\.offline-list-truncated/)
})
