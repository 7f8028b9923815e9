/** Each step of even-traffic.ts alone. even-traffic.test.ts tests them in whole plans. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BalancedPartition } from './cluster-state.ts'
import { evenTrafficByCopies, evenTrafficByLeaders } from './even-traffic.ts'
import { Placement } from './placement.ts'
import { changesBy, smallCluster } from './testing/small-clusters.ts'

/** The replicas, one digit each, and the MB per second that consumers read. */
type Row = readonly [replicas: string, readMb: number, more?: Partial<BalancedPartition>]

const FIXED = { isMoving: true }
const BROKERS = [1, 2, 3]

function after(rows: readonly Row[], step: (placement: Placement) => void): string {
  const partitions = rows.map(([digits, readMb, more], partition) => {
    const replicas = Array.from(digits, Number)
    const traffic = { bytesIn: 0, bytesOut: readMb * 1e6, requests: 0 }
    return { topic: 't', partition, replicas, leader: replicas[0]!, bytes: 1e9, isMoving: false, traffic, ...more }
  })
  const placement = new Placement({ brokers: BROKERS.map((id) => ({ id, rack: null })), partitions })
  step(placement)
  return rows.map((_, index) => placement.replicasOf(index).join('')).join(' ')
}

const BY_LEADERS: readonly (readonly [rule: string, readonly Row[], replicas: string])[] = [
  [
    'the busiest partition goes first',
    [
      ['12', 1],
      ['12', 3],
      ['12', 2],
    ],
    '12 21 12',
  ],
  [
    'of equal partitions the first goes',
    [
      ['12', 1],
      ['12', 1],
    ],
    '21 12',
  ],
  [
    'a moving partition stays',
    [
      ['12', 1, FIXED],
      ['12', 1],
    ],
    '12 21',
  ],
  [
    'the least loaded replica leads',
    [
      ['123', 2],
      ['1', 4],
      ['2', 1],
    ],
    '321 1 2',
  ],
  [
    'a later pass uses the room that an earlier one has made',
    [
      ['12', 3],
      ['1', 2],
      ['23', 2],
      ['2', 0.5],
    ],
    '21 1 32 2',
  ],
  [
    'a partition without a running replica is left out',
    [
      ['89', 5, { leader: -1 }],
      ['12', 1],
      ['12', 1],
    ],
    '89 21 12',
  ],
]

for (const [rule, rows, replicas] of BY_LEADERS)
  test(`leaders: ${rule}`, () => assert.equal(after(rows, evenTrafficByLeaders), replicas))

const BY_COPIES: readonly (readonly [rule: string, readonly Row[], replicas: string])[] = [
  [
    'the most load for each byte goes to the least loaded broker',
    [
      ['1', 1],
      ['1', 1, { bytes: 1e8 }],
      ['2', 0.2],
    ],
    '1 3 2',
  ],
  [
    'only an overloaded broker gives a replica',
    [
      ['1', 0.95],
      ['1', 0.1],
      ['2', 1.05],
      ['3', 0.8],
    ],
    '1 1 2 3',
  ],
  [
    'a pinned partition stays',
    [
      ['1', 1, { isPinned: true }],
      ['1', 1],
      ['2', 1],
    ],
    '1 3 2',
  ],
  [
    'no broker gets a second replica',
    [
      ['13', 1],
      ['1', 1, FIXED],
      ['2', 1],
    ],
    '13 1 2',
  ],
]

for (const [rule, rows, replicas] of BY_COPIES)
  test(`copies: ${rule}`, () => assert.equal(after(rows, evenTrafficByCopies), replicas))

for (const [rule, brokers, rows, changes] of [
  ['of two brokers with room, the less loaded takes the replica', '123', '1 5MB/s, 1 5GB 2MB/s, 2 1MB/s', '0:3'],
  ['a light load is not worth a copy', '12', '1 3MB/s, 1 0GB 0.05MB/s', ''],
  ['a replica is exchanged for one with half of its load', '12', '2x 1 2MB/s, 2 1MB/s, 2 pinned', '0:2 2:1'],
  ['a replica is not exchanged for a busier one', '12', '2x 1 2MB/s, 2 1.1MB/s, 2 pinned', ''],
] as const)
  test(`copies: ${rule}`, () => assert.equal(changesBy(evenTrafficByCopies, smallCluster(brokers, rows)), changes))
