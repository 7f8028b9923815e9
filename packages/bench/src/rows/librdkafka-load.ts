/** Runs the librdkafka load generator, and converts its output into a benchmark result. */
import { CommandError, numberOf, runGenerator } from '../child.ts'
import { programOf } from '../generators.ts'
import type { Outcome, RowRun } from '../row.ts'
import type { Durability } from '../systems/system-under-test.ts'
import { supplyWarmPages } from '../warm-pages.ts'

export interface Size {
  readonly name: string
  readonly bytes: number
  /** The unit in which throughput is reported. */
  readonly figure: 'messages/s' | 'MB/s'
  /** The maximum number of messages in a full run, so that the data fits on a disk of modest size. */
  readonly messagesMax: number
}

export const SMALL: Size = { name: '100 B', bytes: 100, figure: 'messages/s', messagesMax: 16_000_000 }
export const LARGE: Size = { name: '1 KB', bytes: 1024, figure: 'MB/s', messagesMax: 3_000_000 }

/** A combination of acks and durability. With acks=1 both durability levels behave the same, so the cheaper one is used. */
export interface Acknowledged {
  readonly acks: '1' | 'all'
  readonly durability: Durability
}

export const ACKS_1: Acknowledged = { acks: '1', durability: 'cached' }
export const ACKS_ALL: Acknowledged = { acks: 'all', durability: 'cached' }
export const ACKS_ALL_SYNCED: Acknowledged = { acks: 'all', durability: 'synced' }

export interface ProduceLoad {
  readonly size: Size
  readonly acks: '1' | 'all'
  readonly partitions: number
  /** The number of producers, each of which is a separate librdkafka instance. Default: 1. */
  readonly producers?: number
  /** The producer's `linger.ms`. Default: 5. */
  readonly lingerMs?: number
  /** The compression codec. Default: none. */
  readonly codec?: 'lz4' | 'zstd'
  /** The number of messages. Default: as many as can be produced in the available time. */
  readonly messages?: number
  /** Additional librdkafka properties. */
  readonly properties?: Readonly<Record<string, string>>
}

const SECONDS = { full: 3, quick: 1 }
const LINGER_MS = 5
const RUN_MS_MAX = 120_000
/**
 * The total queue size of all producers. As in librdkafka's own rdkafka_performance, it is large enough not to limit the
 * rate.
 */
const QUEUE_MESSAGES_MAX = 500_000
/** The byte limit of a quick run, which is more than any broker can write during such a run. */
const QUICK_BYTES_MAX = 1.5e9
const MEGABYTE = 1e6

/** Produces until the given time has elapsed, or until the given number of messages is sent. */
export async function produce(run: RowRun, load: ProduceLoad): Promise<Outcome> {
  const { bytes, messagesMax } = load.size
  const { partitions, messages = messagesMax } = load
  const seconds = load.messages !== undefined ? RUN_MS_MAX / 1000 : run.quick ? SECONDS.quick : SECONDS.full
  const numbers = ['-p', partitions, '-n', messages, '-s', bytes, '-T', seconds, '-P', load.producers ?? 1]
  const bytesMax = run.quick ? Math.min(messages * bytes, QUICK_BYTES_MAX) : messages * bytes
  await using _pages = load.size === LARGE ? await supplyWarmPages(run, bytesMax) : null
  const outcome = await runLibrdkafka(run, [...numbers.map(String), ...propertiesOf(load)])
  if (load.messages === undefined || outcome.messages === messages) return outcome
  throw new CommandError(`Only ${outcome.messages} of ${messages} messages were produced in ${seconds} s`)
}

/** Reads all partitions from their beginning. */
export async function consume(
  run: RowRun,
  { partitions, messages, properties = {} }: Pick<ProduceLoad, 'partitions' | 'properties'> & { messages: number },
): Promise<Outcome> {
  return await runLibrdkafka(run, ['-C', '-p', `${partitions}`, '-n', `${messages}`, ...propertyArgs(properties)])
}

export function propertiesOf({
  acks,
  producers = 1,
  lingerMs = LINGER_MS,
  codec,
  properties = {},
}: Omit<ProduceLoad, 'size' | 'partitions'>): string[] {
  return propertyArgs({
    acks,
    'linger.ms': lingerMs,
    'queue.buffering.max.messages': QUEUE_MESSAGES_MAX / producers,
    ...(codec === undefined ? {} : { 'compression.codec': codec }),
    ...properties,
  })
}

export function propertyArgs(properties: Readonly<Record<string, string | number>>): string[] {
  return Object.entries(properties).flatMap(([name, value]) => ['-X', `${name}=${value}`])
}

export function partitionsText(partitions: number): string {
  return partitions === 1 ? '1 partition' : `${partitions} partitions`
}

async function runLibrdkafka(run: RowRun, argv: readonly string[]): Promise<Outcome> {
  const where = ['-b', run.bootstrap, '-t', run.topic]
  const program = programOf(run.generators, 'librdkafka')
  const result = await runGenerator(program, [...where, ...argv], { timeoutMs: RUN_MS_MAX })
  const messages = numberOf(result, 'messages')
  const bytes = numberOf(result, 'bytes')
  const seconds = numberOf(result, 'seconds')
  return {
    metrics: { 'messages/s': messages / seconds, 'MB/s': bytes / seconds / MEGABYTE },
    messages,
    bytes,
    loadCpuPerMillion: (numberOf(result, 'cpuSeconds') / messages) * 1e6,
  }
}
