import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JudgedLag } from './judged-health.ts'
import { TopicMetrics, type TopicMetricsOptions } from './topic-metrics.ts'

/** The lag samples of a group that has committed offset 7 in each of these partitions of one topic. */
function lagSamples(
  replicas: readonly { readonly isInIsr: boolean; readonly highWatermark: number }[],
  judged?: JudgedLag,
): string[] {
  const held = replicas.map((one, index) => ({ topicName: 't', index, logStartOffset: 0, traffic: {}, ...one }))
  const offsets = new Map([['t', new Map(held.map(({ index }) => [index, { offset: 7 }]))]])
  let nowMs = 0
  const metrics = new TopicMetrics({
    partitions: { all: () => held },
    groups: { progress: () => [{ groupId: 'g', members: 0, subscribed: [], offsets }] },
    image: () => ({ topicsByName: new Map() }),
    clock: { wallMs: () => nowMs },
    byPartition: () => false,
  } as unknown as TopicMetricsOptions)
  const scrape = (): string => [...metrics.parts(judged && new Map([['g', judged]]))].join('')
  scrape()
  nowMs = 15_000
  for (const partition of held) if (partition.highWatermark > 7) partition.highWatermark++
  return scrape().match(/^\w+lag.*/gm) ?? []
}

const REMOTE = 'ottla_group_unknown_lag_partitions{consumergroup="g",topic="t",reason="remote"} 1'
const OUT_OF_SYNC = { isInIsr: false, highWatermark: 5 }

test('a replica outside the ISR gives no lag, because its high watermark may be old', () => {
  assert.deepEqual(lagSamples([{ isInIsr: true, highWatermark: 5 }]), [
    'kafka_consumergroup_lag_sum{consumergroup="g",topic="t"} 0',
    'ottla_group_lag_seconds{consumergroup="g"} 0',
  ])
  assert.deepEqual(lagSamples([OUT_OF_SYNC]), [REMOTE])
})

test('beside a partition whose lag is unknown, a lag in seconds is reported only if it is above 0', () => {
  assert.deepEqual(lagSamples([OUT_OF_SYNC, { isInIsr: true, highWatermark: 7 }]).slice(1), [REMOTE])
  assert.deepEqual(lagSamples([OUT_OF_SYNC, { isInIsr: true, highWatermark: 8 }]).slice(1), [
    'ottla_group_lag_seconds{consumergroup="g"} 15',
    REMOTE,
  ])
})

test("a judgement replaces the estimate, and gives the lag of other brokers' partitions", () => {
  const judged = { lagSeconds: 600, lags: { '0 t': 40, '1 t': 99 } }
  assert.deepEqual(lagSamples([OUT_OF_SYNC, { isInIsr: true, highWatermark: 8 }], judged), [
    'kafka_consumergroup_lag_sum{consumergroup="g",topic="t"} 42',
    'ottla_group_lag_seconds{consumergroup="g"} 600',
  ])
})

test('before its first judgement, only a group without lag has an age', () => {
  const ages = (highWatermark: number) =>
    lagSamples([{ isInIsr: true, highWatermark }], { lagSeconds: null, lags: {} }).slice(1)
  assert.deepEqual([ages(7), ages(8)], [['ottla_group_lag_seconds{consumergroup="g"} 0'], []])
})
