import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MetadataImage, PartitionImage } from '@ottla/metadata'
import { Liveness, RECOVERY_MS_MAX } from './liveness.ts'

function imageWith(partition: Partial<PartitionImage>): Pick<MetadataImage, 'topicsByName'> {
  const whole = { index: 0, replicas: [1, 2], isr: [1, 2], leader: 1, leaderEpoch: 0, partitionEpoch: 0 }
  const topic = { name: 't', id: 'id', partitions: [{ ...whole, ...partition }] }
  return { topicsByName: new Map([['t', topic]]) } as unknown as Pick<MetadataImage, 'topicsByName'>
}

test('reports a single anomaly if a partition does not recover in time after the last fault', () => {
  for (const [partition, problem] of [
    [{ leader: -1 }, 'has no leader'],
    [{ isr: [1] }, 'is not in sync on broker 2'],
    [{ addingReplicas: [2] }, 'is still being moved'],
  ] as const) {
    const anomalies: string[] = []
    const liveness = new Liveness(anomalies)
    liveness.update(imageWith(partition), 0)
    liveness.inspect(100, 100 + RECOVERY_MS_MAX)
    assert.deepEqual([liveness.isWhole, anomalies], [false, []])
    liveness.inspect(100, 101 + RECOVERY_MS_MAX)
    liveness.inspect(100, 102 + RECOVERY_MS_MAX)
    assert.deepEqual(anomalies, [`no recovery: t-0 ${problem}, ${RECOVERY_MS_MAX} ms after everything has healed`])
  }
})

test('does not report an unhealthy partition during a fault, before the deadline, or after it has recovered', () => {
  const anomalies: string[] = []
  const liveness = new Liveness(anomalies)
  liveness.update(imageWith({ isr: [1] }), 0)
  liveness.inspect(null, 10 * RECOVERY_MS_MAX)
  liveness.update(imageWith({}), 10 * RECOVERY_MS_MAX)
  assert.equal(liveness.isWhole, true)
  liveness.inspect(0, 11 * RECOVERY_MS_MAX)
  liveness.update(imageWith({ isr: [1] }), 11 * RECOVERY_MS_MAX)
  liveness.inspect(0, 12 * RECOVERY_MS_MAX)
  assert.deepEqual(anomalies, [])
})
