/**
 * Tests the transactions of third-party clients: `npm run interop -- transactions [NAME…] [--transcript FILE]`. A NAME
 * selects the parts whose names contain it. See tests/README.md for their requirements.
 */
import { parseArgs } from 'node:util'
import { ApacheKafka, KAFKA_VERSION } from '../../support/apache-kafka.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { PYTHON } from '../../support/processes.ts'
import { runParts } from '../../support/run-parts.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import type { Step } from '../../support/transcript.ts'
import { type Command, javaProgram, jvmProgram, pythonProgram } from '../foreign/toolchains.ts'
import { CONFLUENT, runBasics, type TrialPlace } from './basics.ts'
import { writeLines } from './connect.ts'
import { copyOnce } from './copying.ts'
import { countWords, type WordsOptions } from './words.ts'

/** Broker settings. The timeouts of streams groups are set here because members cannot configure them. */
const SETTINGS: Readonly<Record<string, string>> = {
  'group.initial.rebalance.delay.ms': '0',
  'group.streams.min.session.timeout.ms': '6000',
  'group.streams.session.timeout.ms': '6000',
  'group.streams.min.heartbeat.interval.ms': '500',
  'group.streams.heartbeat.interval.ms': '500',
  'group.streams.num.standby.replicas': '1',
}
const ARGS = Object.entries(SETTINGS).flatMap(([name, value]) => ['--set', `${name}=${value}`])

/** A cluster for the clients. Each part starts a new, empty cluster. */
interface Place {
  readonly name: string
  readonly replicas: number
  readonly start: (directory: string) => Promise<AsyncDisposable & { readonly bootstrap: string }>
}

const PLACES: readonly Place[] = [
  { name: 'one broker', replicas: 1, start: (dataDir) => BrokerProcess.start({ dataDir, args: ARGS }) },
  {
    name: 'three brokers',
    replicas: 3,
    start: (dataDir) => BrokerProcess.start({ dataDir, args: ['--brokers', '3', ...ARGS] }),
  },
  {
    name: 'Apache Kafka',
    replicas: 1,
    start: (directory) => ApacheKafka.start({ directory, settings: SETTINGS, jvm: ['-Xmx512M'] }),
  },
]

interface Trial {
  readonly name: string
  readonly run: (place: TrialPlace, steps: Step[]) => Promise<string>
}

const TRIALS: readonly Trial[] = [
  basics('java kafka-clients', () => javaProgram('../transactions/Basics.java')),
  basics('python confluent-kafka', async (steps) => [(await pythonProgram('confluent.py', steps))[0], CONFLUENT]),
  basics("python Debian's confluent-kafka", async () => [PYTHON, CONFLUENT]),
  words('Kafka Streams', { protocol: 'classic', kafkaVersion: KAFKA_VERSION }),
  words('Kafka Streams 4.2 as a streams group', { protocol: 'streams', kafkaVersion: '4.2.1' }),
  words('Kafka Streams 4.4 as a streams group', { protocol: 'streams', kafkaVersion: KAFKA_VERSION }),
  words('Kafka Streams 4.4 with static members', { protocol: 'streams', kafkaVersion: KAFKA_VERSION, isStatic: true }),
  { name: 'Kafka Connect', run: writeLines },
  { name: 'Spring Kafka', run: async (place, steps) => await copyOnce(await jvmProgram('SpringCopy', steps), place) },
]

function basics(name: string, ready: (steps: Step[]) => Promise<Command>): Trial {
  return { name, run: async (place, steps) => await runBasics(await ready(steps), place, steps) }
}

function words(name: string, options: WordsOptions): Trial {
  return { name, run: async (place, steps) => await countWords(place, steps, options) }
}

const { values, positionals } = parseArgs({ allowPositionals: true, options: { transcript: { type: 'string' } } })

const all = TRIALS.flatMap((trial) =>
  PLACES.map((place) => ({
    name: `${trial.name} on ${place.name}`,
    run: async (steps: Step[]) => {
      using directory = new TempDirectory('transactions')
      await using server = await place.start(directory.path)
      return await trial.run({ bootstrap: server.bootstrap, replicas: place.replicas }, steps)
    },
  })),
)

await runParts(all, {
  wanted: positionals,
  transcript: {
    path: values.transcript,
    title: 'Transactions of third-party clients',
    facts: ['Records are copied in transactions of which a third is aborted; then older producers are fenced'],
  },
})
