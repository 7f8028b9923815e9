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
