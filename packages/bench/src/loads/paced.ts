/**
 * The load of load/latency.c: single records of 1 KB at a steady rate with acks=all, which another connection fetches
 * as they arrive.
 */
import { type GeneratorResult, numberOf } from '../child.ts'
import { fetchErrorAt, fetchFrame, fetchOffsetAt, fetchRecordsAt, produceErrorAt, produceFrame } from '../frames.ts'
import { type Sample, SENT_LATE } from '../row.ts'
import type { Workbench } from '../workbench.ts'
import { VALUE_BYTES } from './replay.ts'

export interface Paced {
  readonly bootstrap: string
  /** Its first partition must be empty. */
  readonly topic: string
  readonly perSecond: number
  readonly records: number
}

/** The latencies of a new connection's first records are not counted. */
const UNCOUNTED_SECONDS = 0.1

export function secondsOf(bench: Workbench, { perSecond, records }: Paced): number {
  return UNCOUNTED_SECONDS + bench.count(records) / perSecond
}

export async function producePaced(bench: Workbench, load: Paced): Promise<{ requests: number; more: Sample }> {
  const { bootstrap, topic, perSecond, records } = load
  const record = { topic, partition: 0, recordCount: 1, valueBytes: VALUE_BYTES, timestampMs: Date.now() }
  const result = await bench.generate('latency', [
    ...['-b', bootstrap, '-p', bench.write(produceFrame({ ...record, acks: -1 })), '-e', produceErrorAt(topic)],
    ...['-f', bench.write(fetchFrame(topic)), '-o', fetchOffsetAt(topic)],
    ...['-E', fetchErrorAt(topic), '-R', fetchRecordsAt(topic)],
    ...['-r', perSecond, '-w', UNCOUNTED_SECONDS, '-t', bench.count(records) / perSecond],
  ])
  return { requests: secondsOf(bench, load) * perSecond, more: latenciesOf(result) }
}

/**
 * Returns the latencies that load/latency.c or load/steady.c has printed: to the acknowledgement, and to the consumer.
 */
export function latenciesOf(result: GeneratorResult): Sample {
  return {
    'p50 ms': numberOf(result, 'acknowledged.p50'),
    'p99 ms': numberOf(result, 'acknowledged.p99'),
    'p99.9 ms': numberOf(result, 'acknowledged.p999'),
    'consumer p50 ms': numberOf(result, 'fetched.p50'),
    'consumer p99 ms': numberOf(result, 'fetched.p99'),
    'consumer p99.9 ms': numberOf(result, 'fetched.p999'),
    [SENT_LATE]: numberOf(result, 'late.p99'),
  }
}
