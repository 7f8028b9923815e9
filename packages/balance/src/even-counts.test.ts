import assert from 'node:assert/strict'
import { test } from 'node:test'
import { evenReplicas, moveLeaders } from './even-counts.ts'
import { changesBy, smallCluster } from './testing/small-clusters.ts'

for (const [rule, step, brokers, rows, changes] of [
  ['small partitions move alone', evenReplicas, '12', '4x 1 0GB', '2:2 3:2'],
  [
    'several replicas are exchanged for one of their total size',
    evenReplicas,
    '12',
    '4x 1 3GB, 2x 2 6GB',
    '2:2 3:2 5:1',
  ],
  ['nothing is taken if no replicas add up to its size', evenReplicas, '12', '6x 1 5GB, 2 2GB, 2 28GB', ''],
  ['a small leader moves to a broker without any', moveLeaders, '123', '2x 1 0GB', '1:3'],
  ['a leader is exchanged for a follower', moveLeaders, '123', '31 4GB, 2x 23 4GB', '0:32 2:13'],
  [
    'no leader moves alone that would make the bytes uneven',
    moveLeaders,
    '1234',
    '132, 43, 5x 423',
    '0:134 1:23 6:123',
  ],
] as const)
  test(rule, () =>
    assert.equal(
      changesBy((placement) => step(placement, { isThorough: true }), smallCluster(brokers, rows)),
      changes,
    ),
  )
