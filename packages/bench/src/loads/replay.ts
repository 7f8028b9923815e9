/** The loads of load/replay.c: prebuilt Produce requests, and readers of a backlog. */
import { type Argv, numberOf, runCommand } from '../child.ts'
import { type Batches, batchesFrame } from '../frames.ts'
import type { Durability, LiveBroker } from '../systems/system.ts'
import { createTopic, temporaryTopic } from '../systems/topics.ts'
import { RUN_MS_MAX, type Workbench } from '../workbench.ts'

export interface Produce extends Batches {
  readonly connections: number
  /** The number of requests in flight on each connection. Default: 5, as in Kafka's Java producer. */
  readonly depth?: number
  /** The number of requests of each connection. */
  readonly requests: number
  readonly usesTls?: boolean
}

export interface Read {
  readonly readers: number
  /** The number of records that each reader receives. */
  readonly records: number
  readonly usesTls?: boolean
  /** Additional options of replay.c. */
  readonly options?: Argv
}

export const VALUE_BYTES = 1024
/** The records of 1 KB that fit into the Java producer's default batch of 16 KB, and into one of 1 MB. */
export const SMALL_BATCH = { records: 15, valueBytes: VALUE_BYTES }
export const LARGE_BATCH = { records: 960, valueBytes: VALUE_BYTES }
export const BACKLOG = { topic: 'backlog', partitions: 6, records: 630_000 }
/** Writing this much afterwards evicts the backlog from Ottla's cache of recent batches. */
const EVICTING: Produce = { ...LARGE_BATCH, partitions: 1, connections: 1, requests: 300 }
const PRIMING: Produce = { partitions: 2, records: 2, valueBytes: 100, connections: 4, requests: 2500 }

export function bytesOf({ connections, requests, partitions, records, valueBytes }: Produce): number {
  return connections * requests * partitions * records * valueBytes
}

/** Builds the request, and returns the function that sends it, so that only the sending is measured. */
export function prepareProduce(
  bench: Workbench,
  { address, topic }: { address: string; topic: string },
  load: Produce,
) {
  const { connections, depth = 5 } = load
  const requests = bench.count(load.requests)
  const argv = [
    '-b',
    address,
    '-f',
    bench.write(batchesFrame(topic, load)),
    '-c',
    connections,
    '-d',
    depth,
    '-n',
    requests,
    ...(load.usesTls === true ? ['-s'] : []),
  ]
  return async (): Promise<{ requests: number; seconds: number }> => {
    const result = await bench.generate('replay', argv)
    return { requests: numberOf(result, 'count'), seconds: numberOf(result, 'seconds') }
  }
}

/** Like `prepareProduce`, but the work is counted in bytes. */
export function prepareProduceBytes(bench: Workbench, target: { address: string; topic: string }, load: Produce) {
  const produce = prepareProduce(bench, target, load)
  return async (): Promise<{ bytes: number; seconds: number }> => {
    const { requests, seconds } = await produce()
    return { bytes: bytesOf({ ...load, connections: 1, requests }), seconds }
  }
}

/**
 * Sends many small requests to a new process of Ottla, because a row's large requests are too few for V8 to optimize
 * their path.
 */
export async function prime(bench: Workbench, broker: LiveBroker, durability: Durability): Promise<void> {
  const topic = bench.newName()
  await using _topic = await temporaryTopic(broker, topic, { partitions: PRIMING.partitions, durability })
  await prepareProduce(bench, { address: broker.bootstrap, topic }, PRIMING)()
}

/**
 * Creates the backlog, in batches of 16 KB. Afterwards it is on the disk and in the page cache, but not in the broker's
 * memory.
 */
export async function fillBacklog(bench: Workbench, broker: LiveBroker): Promise<void> {
  const { topic, partitions, records } = BACKLOG
  const address = broker.bootstrap
  await createTopic(broker, topic, { partitions, durability: 'cached' })
  const requests = records / partitions / SMALL_BATCH.records
  await prepareProduce(bench, { address, topic }, { ...SMALL_BATCH, partitions, connections: 1, requests })()
  await bench.sync()
  const other = bench.newName()
  await using _topic = await temporaryTopic(broker, other, { partitions: 1, durability: 'cached' })
  await prepareProduce(bench, { address, topic: other }, EVICTING)()
}

/** Reads the backlog's files, because some virtual machines drop idle pages from the page cache. */
export async function cacheBacklog({ logDirectory }: LiveBroker): Promise<void> {
  const script = `cat "$0"/${BACKLOG.topic}-*/*.log > /dev/null`
  await runCommand('sh', ['-c', script, logDirectory], { timeoutMs: RUN_MS_MAX })
}

export async function readBacklog(bench: Workbench, broker: LiveBroker, read: Read) {
  const { readers, records, usesTls = false, options = [] } = read
  const where = usesTls ? ['-b', broker.tlsAddress!, '-s'] : ['-b', broker.bootstrap]
  const what = ['-t', BACKLOG.topic, '-p', BACKLOG.partitions, '-c', readers, '-n', bench.count(records)]
  const result = await bench.generate('replay', [...where, ...what, ...options])
  return { bytes: numberOf(result, 'count') * VALUE_BYTES, seconds: numberOf(result, 'seconds') }
}
