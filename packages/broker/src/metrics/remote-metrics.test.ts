import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Counter } from '@ottla/base'
import { disklessMetrics } from './remote-metrics.ts'

test('diskless object metrics are reported by outcome, and only on brokers with diskless topics', () => {
  const traffic = { objects: new Counter(), failedObjects: new Counter(), bytes: new Counter() }
  traffic.objects.add(3)
  traffic.failedObjects.add()
  traffic.bytes.add(900)
  const sweep = { quarantinedObjects: 2, quarantinedBytes: 50, blockingPartitions: 1 }
  const lines = disklessMetrics({
    throttled: { delayed: new Counter(), rejected: new Counter() },
    writer: { traffic, heldBytes: 7 },
    sweep,
  }).split('\n')
  assert.deepEqual(
    lines.filter((line) => line !== '' && !line.startsWith('#')),
    [
      'ottla_diskless_objects_total{outcome="stored"} 3',
      'ottla_diskless_objects_total{outcome="failed"} 1',
      'ottla_diskless_bytes_total 900',
      'ottla_diskless_waiting_bytes 7',
      'ottla_diskless_throttled_batches_total{outcome="delayed"} 0',
      'ottla_diskless_throttled_batches_total{outcome="rejected"} 0',
      'ottla_diskless_quarantined_objects 2',
      'ottla_diskless_quarantined_bytes 50',
      'ottla_diskless_sweep_blocking_partitions 1',
    ],
  )
  assert.equal(disklessMetrics(null), '')
})
