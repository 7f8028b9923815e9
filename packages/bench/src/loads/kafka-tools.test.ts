import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseConsumerOutput, parseProducerOutput } from './kafka-tools.ts'

const PROGRESS = '48859 records sent, 9764.0 records/sec (9.54 MB/sec), 1637.0 ms avg latency, 2290.0 ms max latency.'
const SUMMARY =
  '100000 records sent, 12500.000000 records/sec (12.21 MB/sec), 1324.70 ms avg latency, 2290.00 ms max latency, 1313 ms 50th, 2189 ms 95th, 2264 ms 99th, 2280 ms 99.9th.'
const HEADINGS =
  'start.time, end.time, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec'
const FIGURES = '2026-01-01 10:00:00:000, 2026-01-01 10:00:01:000, 9.7, 9.7, 10000, 10000.0, 200, 800, 12.2, 12500.0'

test('the result of the producer test is its last line, not a line of progress', () => {
  assert.deepEqual(parseProducerOutput(`${PROGRESS}\n${SUMMARY}\n`), { records: 100_000, seconds: 8 })
  assert.equal(parseProducerOutput(`${PROGRESS}\n`), null)
})

test('the time of the consumer test excludes joining the group', () => {
  assert.deepEqual(parseConsumerOutput(`${HEADINGS}\n${FIGURES}\n`), { records: 10_000, seconds: 0.8 })
  assert.equal(parseConsumerOutput(`${HEADINGS}\nWARNING: Exiting before consuming the expected number\n`), null)
  assert.equal(parseConsumerOutput(''), null)
})
