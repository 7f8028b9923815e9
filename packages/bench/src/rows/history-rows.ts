/**
 * The benchmark that reads historical data while a producer writes. A topic is filled, read from the disk, and read again from memory.
 * During both reads a producer writes at a steady rate, and its acknowledgement latency is measured.
 */
import { numberOf, runGenerator } from '../child.ts'
import { diskSpaceProblem } from '../disk-space.ts'
import { programOf } from '../generators.ts'
import type { Group, Outcome, Row, RowRun } from '../row.ts'
import { LARGE, produce } from './librdkafka-load.ts'
import { type MixedResult, runMixed } from './mixed-load.ts'

export interface HistoryOptions {
  /** The amount of historical data in a full run. If it does not fit in memory, the second read also uses the disk. */
  readonly gigabytes: number
}

const PARTITIONS = 6
const QUICK_GIGABYTES_MAX = 0.3
const PRODUCED_MEGABYTES_PER_SECOND = 20
const MESSAGES_PER_SECOND = Math.round((PRODUCED_MEGABYTES_PER_SECOND * 1e6) / LARGE.bytes)
/** The timeout for one pass over the historical data. */
const SECONDS_MAX = 300
const DROP_MS_MAX = 120_000
/** The fraction of the historical data that may stay in the page cache after the kernel was asked to drop it. */
const RESIDENT_SHARE_MAX = 0.01
const GIGABYTE = 1e9
/** The required throughput ratio. It is below 1 to allow for noise, because the producer's rate limit caps all brokers equally. */
const PACED_REQUIRED = 0.95

export function historyGroup({ gigabytes }: HistoryOptions): Group {
  const row: Row = {
    name: `history of ${gigabytes} GB of 1 KB read beside ${PRODUCED_MEGABYTES_PER_SECOND} MB/s, acks=1, ${PARTITIONS} partitions`,
    metrics: [
      { name: 'cold MB/s' },
      { name: 'warm MB/s' },
      { name: 'cold produced MB/s', required: PACED_REQUIRED },
      { name: 'warm produced MB/s', required: PACED_REQUIRED },
      { name: 'cold acknowledged p99 ms' },
      { name: 'warm acknowledged p99 ms' },
    ],
    durability: 'cached',
    partitions: PARTITIONS,
    needs: 'mixed',
    quick: true,
    obstacle: (surroundings) => diskSpaceProblem(surroundings, bytesOf(surroundings, gigabytes)),
    prepare: async (run) => {
      const messages = messagesOf(run, gigabytes)
      await produce(run, { size: LARGE, acks: '1', partitions: PARTITIONS, messages })
    },
    run: async (run) => await readTwice(run, messagesOf(run, gigabytes)),
  }
  return { name: 'history', hasBroker: true, rows: [row] }
}

async function readTwice(run: RowRun, messages: number): Promise<Outcome> {
  await dropCache(run, messages * LARGE.bytes)
  const cold = await read(run, messages)
  const warm = await read(run, messages)
  const all = cold.messages + warm.messages
  return {
    metrics: {
      'cold MB/s': cold.consumedMegabytesPerSecond,
      'warm MB/s': warm.consumedMegabytesPerSecond,
      'cold produced MB/s': cold.producedMegabytesPerSecond,
      'warm produced MB/s': warm.producedMegabytesPerSecond,
      'cold acknowledged p99 ms': cold.acknowledgedP99Ms,
      'warm acknowledged p99 ms': warm.acknowledgedP99Ms,
    },
    messages: all,
    bytes: all * LARGE.bytes,
    loadCpuPerMillion: ((cold.cpuSeconds + warm.cpuSeconds) / all) * 1e6,
  }
}

async function read(run: RowRun, messages: number): Promise<MixedResult> {
  return await runMixed(run, {
    partitions: PARTITIONS,
    bytes: LARGE.bytes,
    acks: '1',
    consumers: 1,
    messagesPerSecond: MESSAGES_PER_SECOND,
    consumed: messages,
    secondsMax: SECONDS_MAX,
  })
}

/** Removes the topic's files from the page cache. Throws if they were not found, or are still cached. */
async function dropCache(run: RowRun, bytes: number): Promise<void> {
  const program = programOf(run.generators, 'drop-cache')
  const result = await runGenerator(program, [run.directory, run.topic], { timeoutMs: DROP_MS_MAX })
  if (numberOf(result, 'bytes') < bytes) throw new Error(`Cannot find the files of "${run.topic}" in ${run.directory}`)
  const resident = numberOf(result, 'residentBytes')
  if (resident > bytes * RESIDENT_SHARE_MAX)
    throw new Error(`Cannot read from the disk: ${resident} bytes are still in memory`)
}

function messagesOf(run: Pick<RowRun, 'quick'>, gigabytes: number): number {
  return Math.round(bytesOf(run, gigabytes) / LARGE.bytes)
}

function bytesOf({ quick }: Pick<RowRun, 'quick'>, gigabytes: number): number {
  return (quick ? Math.min(gigabytes, QUICK_GIGABYTES_MAX) : gigabytes) * GIGABYTE
}
