/**
 * The brokers that the rows beside Kafka share, because a JVM needs minutes of load until it is warm. Each is started
 * on first use, and is warmed up. The layout `one broker` also gets the backlog, and lasts for the whole run. The others
 * serve only consecutive rows. A single broker is paused with SIGSTOP outside its own rounds. A cluster would take a
 * pause for a failure, so it idles instead.
 */
import { systemTimers } from '@ottla/base/time'
import { consumerTest, producerTest, type ToolLoad } from '../loads/kafka-tools.ts'
import { fillBacklog, prepareProduce, readBacklog, SMALL_BATCH } from '../loads/replay.ts'
import { produceSteadily } from '../loads/steady.ts'
import { COMPILERS, type Contender, type Purpose, type Sample } from '../row.ts'
import { sampleText } from '../tables.ts'
import { type FileSystem, Volume } from '../volume.ts'
import { type Warmed, warmUp } from '../warm-up.ts'
import type { Workbench } from '../workbench.ts'
import { checkBroker, type LiveBroker, type System } from './system.ts'
import { type Endpoint, tlsEndpoint } from './tls.ts'
import { temporaryTopic } from './topics.ts'

interface Shape {
  readonly brokers: number
  readonly replicatesOverTls?: boolean
  /** The file system of a volume that the brokers share. Default: they use the run's directory. */
  readonly fileSystem?: FileSystem
}

const LAYOUTS = {
  'one broker': { brokers: 1 },
  'three brokers': { brokers: 3 },
  'three brokers with TLS': { brokers: 3, replicatesOverTls: true },
  'one broker on XFS': { brokers: 1, fileSystem: 'XFS' },
  'one broker on ext4': { brokers: 1, fileSystem: 'ext4' },
  'three brokers on XFS': { brokers: 3, fileSystem: 'XFS' },
  'three brokers on ext4': { brokers: 3, fileSystem: 'ext4' },
} as const satisfies Readonly<Record<string, Shape>>

export type Layout = keyof typeof LAYOUTS

export interface SharedBroker extends LiveBroker {
  /** Clients use it. It has TLS if the brokers replicate over TLS. */
  readonly endpoint: Endpoint
  /** Null unless the layout names a file system. */
  readonly volume: Volume | null
}

export interface SharedBrokersOptions {
  readonly warmUpRoundsMax: number
  readonly progress: (line: string) => void
  readonly noteWarmUp: (system: string, warmed: Warmed) => void
}

/** The time for the timers that became due during a pause. */
const RESUME_MS = 50
/** A JVM compiles a method after some thousands of calls, so many cheap requests warm it fastest. */
const TINY_BYTES = 300
const TINY_RECORDS = 15_000
const PARTITIONS = 6
/** One batch for each partition, and three. Ottla sends only the larger size as a range of a file. */
const FETCH_BYTES = [17_000, 50_000]

export class SharedBrokers {
  readonly #bench: Workbench
  readonly #options: SharedBrokersOptions
  #temporary = new AsyncDisposableStack()

  constructor(bench: Workbench, options: SharedBrokersOptions) {
    this.#bench = bench
    this.#options = options
    bench.stack.defer(() => this.stopTemporary())
  }

  /** Returns a contender for each system, which runs each round on that system's brokers. The stack is the row's. */
  contenders(
    systems: readonly System[],
    round: (broker: SharedBroker, purpose: Purpose, stack: AsyncDisposableStack) => Promise<Sample>,
    { layout = 'one broker' }: { layout?: Layout } = {},
  ): Contender[] {
    return systems.map((system) => ({
      name: system.name,
      install: system.install,
      layout,
      open: async (stack) => {
        const name = layout === 'one broker' ? system.name : `${system.name} (${layout})`
        const broker = await this.#bench.once(`shared ${name}`, () => this.#start(system, { name, layout }))
        return (purpose) => whileResumed(broker, () => round(broker, purpose, stack)).finally(() => checkBroker(broker))
      },
    }))
  }

  /** Called after a row, unless the next one has the same layout. */
  async stopTemporary(): Promise<void> {
    await this.#temporary.disposeAsync()
    this.#temporary = new AsyncDisposableStack()
  }

  async #start(system: System, { name, layout }: { name: string; layout: Layout }): Promise<SharedBroker> {
    const [bench, { warmUpRoundsMax, progress, noteWarmUp }] = [this.#bench, this.#options]
    const { brokers, replicatesOverTls = false, fileSystem }: Shape = LAYOUTS[layout]
    const hasBacklog = layout === 'one broker'
    const owner = hasBacklog ? bench.stack : this.#temporary
    const volume = fileSystem === undefined ? null : owner.use(await Volume.mount(bench, fileSystem))
    const place = volume === null ? {} : { directory: `${volume.directory}/data` }
    const isComplete = hasBacklog || replicatesOverTls
    const started = owner.use(await system.start({ brokers, replicatesOverTls, isComplete, ...place }))
    const endpoint = replicatesOverTls
      ? await tlsEndpoint(bench, started.tlsAddress!)
      : { bootstrap: started.bootstrap }
    const broker = { ...started, endpoint, volume }
    const round = async (): Promise<Sample> => {
      const sample = await warmUpRound(bench, broker, { hasBacklog })
      progress(`${name}, first warm-up: ${sampleText(sample)}`)
      return sample
    }
    await whileResumed(broker, async () => {
      if (hasBacklog) await fillBacklog(bench, broker)
      noteWarmUp(name, await warmUp(round, { until: 'flat', roundsMax: warmUpRoundsMax }))
    })
    return broker
  }
}

async function whileResumed<T>(broker: LiveBroker, work: () => Promise<T>): Promise<T> {
  checkBroker(broker)
  if (broker.pids.length > 1) return await work()
  broker.signal('SIGCONT')
  try {
    await systemTimers.sleep(RESUME_MS)
    return await work()
  } finally {
    broker.signal('SIGSTOP')
  }
}

/** Sends small requests on the paths that the rows use. */
async function warmUpRound(
  bench: Workbench,
  broker: SharedBroker,
  { hasBacklog }: { hasBacklog: boolean },
): Promise<Sample> {
  const [topic, { endpoint }] = [bench.newName(), broker]
  await using _topic = await temporaryTopic(broker, topic, { partitions: PARTITIONS, durability: 'default' })
  const tiny = { ...endpoint, topic, partitions: PARTITIONS, records: TINY_RECORDS, valueBytes: 100 }
  const { 'CPU µs/request': microseconds, [COMPILERS]: share } = await bench.meter(broker.pids, async () => {
    await produceSteadily(bench, { ...tiny, topics: [topic], perSecond: 5000, seconds: bench.count(5000) / 5000 })
    await producerTest(bench, { ...tiny, settings: [`batch.size=${TINY_BYTES}`] })
    if (hasBacklog) await warmUpSingle(bench, broker, tiny)
    // The unit is the whole round.
    return { requests: 1 }
  })
  return { 'CPU s': microseconds! / 1e6, ...(share === undefined ? {} : { [COMPILERS]: share }) }
}

/** Only the rows of `one broker` use the consumer test, compression, and the backlog with and without TLS. */
async function warmUpSingle(bench: Workbench, broker: LiveBroker, written: ToolLoad): Promise<void> {
  const target = { address: broker.bootstrap, topic: written.topic }
  const prebuilt = { partitions: 1, records: 2, valueBytes: 100, connections: 4, requests: 600 }
  const read = { readers: 2, records: 600 * PARTITIONS * SMALL_BATCH.records }
  await consumerTest(bench, { ...written, options: ['--fetch-size', TINY_BYTES] })
  for (const codec of ['none', 'zstd'] as const) await prepareProduce(bench, target, { ...prebuilt, codec })()
  for (const bytes of FETCH_BYTES) {
    for (const usesTls of [false, true]) await readBacklog(bench, broker, { ...read, usesTls, options: ['-m', bytes] })
  }
}
