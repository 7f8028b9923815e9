/**
 * The brokers that the rows beside Kafka share, because a JVM needs minutes of load until it is warm. Each is started on first use, gets
 * the backlog, and is warmed up. It runs only during its own rounds, and is otherwise paused with SIGSTOP.
 */
import { systemTimers } from '@ottla/base/time'
import { consumerTest, producerTest } from '../loads/kafka-tools.ts'
import { producePaced } from '../loads/paced.ts'
import { fillBacklog, prepareProduce, readBacklog, SMALL_BATCH } from '../loads/replay.ts'
import { COMPILERS, type Contender, type Sample } from '../row.ts'
import { sampleText } from '../tables.ts'
import { type Warmed, warmUp } from '../warm-up.ts'
import type { Workbench } from '../workbench.ts'
import type { LiveBroker, System } from './system.ts'
import { temporaryTopic } from './topics.ts'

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

  constructor(bench: Workbench, options: SharedBrokersOptions) {
    this.#bench = bench
    this.#options = options
  }

  /** Returns a contender for each system, which runs each round on that system's broker. */
  contenders(systems: readonly System[], round: (broker: LiveBroker) => Promise<Sample>): Contender[] {
    return systems.map((system) => ({
      name: system.name,
      install: system.install,
      open: async () => {
        const broker = await this.#bench.once(`shared ${system.name}`, () => this.#start(system))
        return () => whileResumed(broker, () => round(broker))
      },
    }))
  }

  async #start(system: System): Promise<LiveBroker> {
    const { warmUpRoundsMax, progress, noteWarmUp } = this.#options
    const broker = this.#bench.stack.use(await system.start({ isComplete: true }))
    const round = async (): Promise<Sample> => {
      const sample = await warmUpRound(this.#bench, broker)
      progress(`${system.name}, first warm-up: ${sampleText(sample)}`)
      return sample
    }
    await whileResumed(broker, async () => {
      await fillBacklog(this.#bench, broker)
      noteWarmUp(system.name, await warmUp(round, { until: 'flat', roundsMax: warmUpRoundsMax }))
    })
    return broker
  }
}

async function whileResumed<T>(broker: LiveBroker, work: () => Promise<T>): Promise<T> {
  const exitOutput = broker.exitOutput()
  if (exitOutput !== null) throw new Error(`The broker has exited. ${exitOutput}`)
  broker.signal('SIGCONT')
  try {
    await systemTimers.sleep(RESUME_MS)
    return await work()
  } finally {
    broker.signal('SIGSTOP')
  }
}

/** Sends small requests on the paths that the rows use: waiting fetches, both tools, each codec, and the backlog with and without TLS. */
async function warmUpRound(bench: Workbench, broker: LiveBroker): Promise<Sample> {
  const [topic, { bootstrap }] = [bench.newName(), broker]
  await using _topic = await temporaryTopic(broker, topic, { partitions: PARTITIONS, durability: 'default' })
  const tiny = { bootstrap, topic, records: TINY_RECORDS, valueBytes: 100 }
  const prebuilt = { partitions: 1, records: 2, valueBytes: 100, connections: 4, requests: 600 }
  const read = { readers: 2, records: 600 * PARTITIONS * SMALL_BATCH.records }
  const { 'CPU µs/request': microseconds, [COMPILERS]: share } = await bench.meter(broker.pids, async () => {
    await producePaced(bench, { bootstrap, topic, perSecond: 5000, records: 2000 })
    await producerTest(bench, { ...tiny, options: ['--command-property', `batch.size=${TINY_BYTES}`] })
    await consumerTest(bench, { ...tiny, records: TINY_RECORDS, options: ['--fetch-size', TINY_BYTES] })
    for (const codec of ['none', 'lz4', 'zstd'] as const)
      await prepareProduce(bench, { address: bootstrap, topic }, { ...prebuilt, codec })()
    for (const bytes of FETCH_BYTES) {
      for (const usesTls of [false, true])
        await readBacklog(bench, broker, { ...read, usesTls, options: ['-m', bytes] })
    }
    // The unit is the whole round.
    return { requests: 1 }
  })
  return { 'CPU s': microseconds! / 1e6, ...(share === undefined ? {} : { [COMPILERS]: share }) }
}
