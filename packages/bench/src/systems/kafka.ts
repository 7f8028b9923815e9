/**
 * Runs Apache Kafka with the JVM options of its standard start script. The first broker is also the only controller.
 */
import { mkdirSync, rmSync } from 'node:fs'
import { ApacheKafka, KAFKA_VERSION, kafkaJars, reserveKafkaPorts } from '../../../../tests/support/apache-kafka.ts'
import { runCommand } from '../child.ts'
import { KAFKA } from '../row.ts'
import { RUN_MS_MAX, type Workbench } from '../workbench.ts'
import { COMMON_SETTINGS, type LiveBroker, type StartOptions, type System } from './system.ts'
import { interBrokerTlsSettings, tlsSettings } from './tls.ts'

// The broker is paused for minutes while other brokers are measured, and must not be fenced in the meantime.
const SETTINGS = { ...COMMON_SETTINGS, 'broker.session.timeout.ms': '3600000' }
/** These are Kafka's defaults, which `ApacheKafka` lowers for a single node. */
const CLUSTER_SETTINGS = {
  'offsets.topic.replication.factor': '3',
  'transaction.state.log.replication.factor': '3',
  'transaction.state.log.min.isr': '2',
}

export function kafkaSystem(bench: Workbench): System {
  const system: System = {
    name: KAFKA,
    topicSettings: { default: {}, synced: { 'flush.messages': '1' }, cached: {} },
    install: () => bench.once(KAFKA, () => install(bench)),
    start: (options = {}) => start(bench, system, options),
  }
  return system
}

async function install(bench: Workbench): Promise<void> {
  await kafkaJars()
  const [, java] = (await runCommand('java', ['--version'], { timeoutMs: RUN_MS_MAX })).split(' ')
  bench.noteVersion(KAFKA, `${KAFKA_VERSION} on Java ${java}`)
}

async function start(bench: Workbench, system: System, options: StartOptions): Promise<LiveBroker> {
  const { directory = bench.newPath(), keepsData = false, isComplete = false, brokers = 1 } = options
  const settings = {
    ...SETTINGS,
    ...(brokers >= 3 ? CLUSTER_SETTINGS : {}),
    ...(isComplete ? await tlsSettings(bench) : {}),
    ...(options.replicatesOverTls === true ? await interBrokerTlsSettings(bench) : {}),
    ...options.settings,
  }
  const firstPorts = await reserveKafkaPorts()
  const starting = Array.from({ length: brokers }, async (_, index) => {
    const id = index + 1
    mkdirSync(`${directory}/${id}`, { recursive: true })
    return await ApacheKafka.start({
      directory: `${directory}/${id}`,
      settings: { ...settings, 'node.id': `${id}` },
      ...(id === 1 ? { ports: firstPorts } : { controller: { id: 1, port: firstPorts.controllerPort } }),
      ...(isComplete ? { moreListener: 'SSL' } : {}),
    })
  })
  // If one fails, the others must not keep running beside later rows.
  await using stack = new AsyncDisposableStack()
  for (const one of await Promise.allSettled(starting)) if (one.status === 'fulfilled') stack.use(one.value)
  const nodes = await Promise.all(starting)
  const [first, running] = [nodes[0]!, stack.move()]
  return {
    system,
    pids: nodes.map(({ pid }) => pid),
    bootstrap: nodes.map(({ bootstrap }) => bootstrap).join(),
    tlsAddress: isComplete ? `${first.host}:${first.morePort}` : null,
    httpUrl: null,
    readyMs: first.readyMs,
    logDirectory: brokers === 1 ? first.dataDirectory : directory,
    failureOutput: () => nodes.find(({ isRunning }) => !isRunning)?.output ?? null,
    signal: (name) => first.signal(name),
    [Symbol.asyncDispose]: async () => {
      if (keepsData) for (const node of nodes.toReversed()) await node.stop()
      await running.disposeAsync()
      if (!keepsData) rmSync(directory, { recursive: true, force: true })
    },
  }
}
