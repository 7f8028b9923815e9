/** Apache Kafka as a single node, with the JVM options from its standard start script. */
import {
  ApacheKafka,
  type ApacheKafkaOptions,
  KAFKA_VERSION,
  SERVER_JVM,
} from '../../../../tests/support/apache-kafka.ts'
import { CommandError, runCommand } from '../child.ts'
import type { LiveBroker, StartOptions, SystemUnderTest } from './system-under-test.ts'

type KafkaOptions = Pick<ApacheKafkaOptions, 'settings' | 'moreListener'>

interface KafkaBroker {
  readonly broker: LiveBroker
  /** The port of the additional listener (`moreListener`). */
  readonly morePort: number
}

const VERSION_MS_MAX = 10_000

const SETTINGS = {
  // This broker is suspended for minutes while other brokers are measured, and must not be fenced in the meantime.
  'broker.session.timeout.ms': '3600000',
  // Remove deleted files immediately. Otherwise the kernel would write back their dirty pages during the next workload.
  'log.segment.delete.delay.ms': '100',
}

export const KAFKA: SystemUnderTest = {
  name: 'kafka',
  describe: async () => `Apache Kafka ${KAFKA_VERSION}, ${await javaVersion()}, ${SERVER_JVM.join(' ')}`,
  settings: ['one node, broker and controller', ...Object.entries(SETTINGS).map(([name, value]) => `${name}=${value}`)],
  topicConfigs: { synced: { 'flush.messages': '1' }, cached: {} },
  warmUpSeconds: { full: 30, quick: 12 },
  start: startKafka,
}

/** Returns the Java version. Uses `--version`, because `-version` prints to standard error. */
async function javaVersion(): Promise<string> {
  const output = await runCommand('java', ['--version'], { timeoutMs: VERSION_MS_MAX })
  return output.split('\n')[1]?.trim() ?? 'unknown Java'
}

/** Starts the brokers of one cluster, each with its own directory. The first is also the controller. Disposing the stack stops them. */
export async function startKafkaCluster(
  ids: readonly number[],
  { stack, settings, moreListener, ...options }: StartOptions & KafkaOptions & { readonly stack: AsyncDisposableStack },
): Promise<KafkaBroker[]> {
  const brokers: KafkaBroker[] = []
  const more = moreListener === undefined ? {} : { moreListener }
  let controller: ApacheKafkaOptions['controller']
  for (const id of ids) {
    const startOptions = { ...options, dataDirectory: `${options.dataDirectory}-${id}` }
    const kafka = await startProcess(startOptions, {
      settings: { ...SETTINGS, ...settings, 'node.id': `${id}` },
      controller,
      ...more,
    })
    controller ??= { id, port: kafka.controllerPort }
    brokers.push({ broker: stack.use(live(kafka, startOptions)), morePort: kafka.morePort })
  }
  return brokers
}

async function startKafka(options: StartOptions): Promise<LiveBroker> {
  return (await startKafkaWith(options, {})).broker
}

export async function startKafkaWith(
  options: StartOptions,
  { settings, moreListener }: KafkaOptions,
): Promise<KafkaBroker> {
  const more = moreListener === undefined ? {} : { moreListener }
  const kafka = await startProcess(options, { settings: { ...SETTINGS, ...settings }, ...more })
  return { broker: live(kafka, options), morePort: kafka.morePort }
}

async function startProcess(
  { dataDirectory, disk }: StartOptions,
  options: Omit<ApacheKafkaOptions, 'directory'>,
): Promise<ApacheKafka> {
  disk.makeDirectory(dataDirectory)
  try {
    return await ApacheKafka.start({ ...options, directory: dataDirectory })
  } catch (error) {
    await disk.removeTree(dataDirectory)
    throw new CommandError(error instanceof Error ? error.message : String(error), { cause: error })
  }
}

function live(kafka: ApacheKafka, { dataDirectory, disk, keepsData = false }: StartOptions): LiveBroker {
  return {
    pid: kafka.pid,
    bootstrap: kafka.bootstrap,
    readyMs: kafka.readyMs,
    logDirectory: kafka.dataDirectory,
    get obituary() {
      return kafka.isRunning ? null : `Kafka has exited. ${kafka.output}`
    },
    signal: (name) => kafka.signal(name),
    // Kafka has no event loop. Its GC pauses and scheduling delays appear in the latency results.
    loopReading: async () => null,
    [Symbol.asyncDispose]: async () => {
      if (keepsData) return await kafka.stop()
      await kafka.kill()
      await disk.removeTree(dataDirectory)
    },
  }
}
