/** Apache Kafka as a single node, with the JVM options from its standard start script. */
import { mkdirSync, rmSync } from 'node:fs'
import { ApacheKafka, KAFKA_VERSION, kafkaJars } from '../../../../tests/support/apache-kafka.ts'
import { runCommand } from '../child.ts'
import { KAFKA } from '../row.ts'
import { RUN_MS_MAX, type Workbench } from '../workbench.ts'
import { COMMON_SETTINGS, type LiveBroker, type StartOptions, type System } from './system.ts'
import { tlsSettings } from './tls.ts'

// The broker is paused for minutes while other brokers are measured, and must not be fenced in the meantime.
const SETTINGS = { ...COMMON_SETTINGS, 'broker.session.timeout.ms': '3600000' }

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
  const { directory = bench.newPath(), keepsData = false, isComplete = false } = options
  mkdirSync(directory, { recursive: true })
  const kafka = await ApacheKafka.start({
    directory,
    settings: { ...SETTINGS, ...(isComplete ? await tlsSettings(bench) : {}) },
    ...(isComplete ? { moreListener: 'SSL' } : {}),
  })
  return {
    system,
    pids: [kafka.pid],
    bootstrap: kafka.bootstrap,
    tlsAddress: isComplete ? `${kafka.host}:${kafka.morePort}` : null,
    httpUrl: null,
    readyMs: kafka.readyMs,
    logDirectory: kafka.dataDirectory,
    exitOutput: () => (kafka.isRunning ? null : kafka.output),
    signal: (name) => kafka.signal(name),
    [Symbol.asyncDispose]: async () => {
      if (keepsData) return await kafka.stop()
      await kafka.kill()
      rmSync(directory, { recursive: true, force: true })
    },
  }
}
