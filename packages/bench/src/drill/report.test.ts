import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DrillRun } from './drill.ts'
import { drillText, violationsOf } from './report.ts'
import { shapeOf } from './shape.ts'

const figures = {
  unwritableMs: 1240,
  unwritableWithoutQueueMs: 400,
  slowestAttempts: [],
  recoveredMs: 60_000,
  expiredBrokers: 0,
  expiredMembers: 3,
  longestTurnMs: 80.4,
  peakMegabytes: 1200,
  warnings: {},
}
const audit = { acknowledged: 5000, lost: 0, repeated: 0, lostCommits: 0 }
const good: DrillRun = { system: 'Ottla', shape: shapeOf(10_000), events: { 'kill a leader': figures }, audit }

test('a run misses a requirement by a loss or a failure, and not by its times', () => {
  assert.deepEqual(violationsOf(good), [])
  const events = { 'all reconnect': { ...figures, expiredBrokers: 4 } }
  assert.deepEqual(violationsOf({ ...good, events, audit: { ...audit, lost: 1, repeated: 2, lostCommits: 3 } }), [
    'acknowledged records lost: 1',
    'records repeated or out of order: 2',
    'acknowledged commits lost: 3',
    'sessions of healthy brokers lost in "all reconnect": 4',
  ])
})

test('a long run misses a requirement by growth in its last third, by a wrong copy, or without background work', () => {
  const third = (p99Ms: number, megabytes: number, descriptors: number) => ({
    ...figures,
    p50Ms: 1,
    p99Ms,
    usage: [
      { megabytes, descriptors: 500 },
      { megabytes: 200, descriptors },
    ],
  })
  const harmless = { lost: 0, repeated: 0, staleKeys: 0, deleted: 9, compacted: 9 }
  const pipeline = { ...harmless, acknowledged: 10, transactions: 2, members: 2 }
  const earlier = [third(1, 100, 100), third(10, 200, 500)]
  assert.deepEqual(violationsOf({ ...good, thirds: [...earlier, third(12, 240, 600)], pipeline }), [])
  const thirds = [...earlier, { ...third(13, 250, 1000), expiredBrokers: 4 }]
  const harmed = { ...pipeline, lost: 1, repeated: 2, staleKeys: 3, deleted: 0, compacted: 0 }
  assert.deepEqual(violationsOf({ ...good, thirds, pipeline: harmed }), [
    'copies lost: 1',
    'copies repeated or out of order: 2',
    'compacted keys without their latest value: 3',
    'sessions of healthy brokers lost in "last third": 4',
    'retention has deleted nothing',
    'compaction has removed nothing',
    'the p99 grew by 30% in the last third',
    'the memory of broker 1 grew by 25% in the last third',
    'the file descriptors of broker 2 grew by 100% in the last third',
  ])
})

test('the table has a column for each run, and names a run that did not finish', () => {
  const events = { 'kill a leader': { ...figures, longestTurnMs: null } }
  const failed = { system: 'Kafka', shape: shapeOf(10_000), events, failure: 'Broker 1 exited' }
  assert.equal(
    drillText([failed, good]),
    `| event | figure | Ottla, 10,000 partitions | Kafka, 10,000 partitions |
| --- | --- | --- | --- |
| kill a leader | unwritable s | 1.2 | 1.2 |
|  | unwritable s, lower bound | 0.4 | 0.4 |
|  | recovered after s | 60.0 | 60.0 |
|  | expired brokers, members | 0, 3 | 0, 3 |
|  | longest turn ms | 80 |  |
|  | peak MB | 1,200 | 1,200 |
| whole run | connections, groups | 5,500, 500 | 5,500, 500 |
|  | acknowledged records | 5,000 |  |
|  | lost, repeated | 0, 0 |  |
|  | lost commits | 0 |  |

Kafka, 10,000 partitions: did not finish: Broker 1 exited.
`,
  )
})
