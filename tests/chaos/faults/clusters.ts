/** The clusters under test: three Ottla or Apache Kafka brokers, whose processes are killed, restarted and paused. */
import { mkdirSync } from 'node:fs'
import { ApacheKafka } from '../../support/apache-kafka.ts'
import { BrokerProcess } from '../../support/broker-process.ts'

export interface FaultyCluster extends AsyncDisposable {
  readonly bootstrap: string
  readonly brokerIds: readonly number[]
  /** The brokers that `kill` may target. */
  readonly mortalIds: readonly number[]
  /**
   * Kills a broker and restarts it with the same data directory, without waiting for startup. May do nothing while another broker is
   * starting.
   */
  kill(id: number): Promise<void>
  signal(id: number, name: 'SIGSTOP' | 'SIGCONT'): void
}

export type ClusterKind = 'ottla' | 'kafka'

const IDS = [1, 2, 3]

type Settings = Readonly<Record<string, string>>

/** Each function starts a cluster with the given broker settings. */
export const CLUSTERS: Readonly<
  Record<ClusterKind, (directory: string, settings?: Settings) => Promise<FaultyCluster>>
> = {
  ottla: startOttla,
  kafka: startKafka,
}

/** Starts an Ottla cluster, whose supervisor restarts brokers that exit. */
async function startOttla(dataDir: string, settings: Settings = {}): Promise<FaultyCluster> {
  const set = Object.entries(settings).flatMap(([name, value]) => ['--set', `${name}=${value}`])
  const cluster = await BrokerProcess.start({ dataDir, args: ['--brokers', '3', '--no-console', ...set] })
  const pidOf = (id: number): number => {
    const logged = cluster.logLines
      .filter((line) => line.includes(`"broker-${id}"`))
      .map((line) => JSON.parse(line) as { process?: string; pid?: number })
      .findLast(({ process, pid }) => process === `broker-${id}` && pid !== undefined)
    return logged!.pid!
  }
  return {
    bootstrap: cluster.bootstrap,
    brokerIds: IDS,
    mortalIds: IDS,
    kill: async (id) => signal(pidOf(id), 'SIGKILL'),
    signal: (id, name) => signal(pidOf(id), name),
    [Symbol.asyncDispose]: async () => {
      for (const id of IDS) signal(pidOf(id), 'SIGCONT')
      await cluster.stop()
    },
  }
}

/** Does nothing if the process has just been killed. */
function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error
  }
}

const KAFKA_SETTINGS = {
  'offsets.topic.replication.factor': '3',
  'offsets.topic.num.partitions': '3',
  'group.initial.rebalance.delay.ms': '0',
}
/** These JVM flags disable the C2 compiler, which takes most of the CPU time at startup. */
const KAFKA_JVM = ['-Xmx512M', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1']

/** The first broker is also the only controller, so it is paused but never killed. A restarted broker gets a new port. */
async function startKafka(directory: string, more: Settings = {}): Promise<FaultyCluster> {
  const brokers = new Map<number, ApacheKafka>()
  let controller: { id: number; port: number } | undefined
  const start = async (id: number): Promise<void> => {
    const own = `${directory}/${id}`
    mkdirSync(own, { recursive: true })
    const settings = { ...KAFKA_SETTINGS, ...more, 'node.id': `${id}` }
    const joins = id === controller?.id ? undefined : controller
    brokers.set(id, await ApacheKafka.start({ directory: own, settings, jvm: KAFKA_JVM, controller: joins }))
    controller ??= { id, port: brokers.get(id)!.controllerPort }
  }
  for (const id of IDS) await start(id)
  /** The pending startups, by broker id. */
  const starting = new Map<number, Promise<void>>()
  return {
    bootstrap: [...brokers.values()].map(({ bootstrap }) => bootstrap).join(','),
    brokerIds: IDS,
    mortalIds: IDS.slice(1),
    kill: async (id) => {
      // Skip the kill while another broker is starting, which can take minutes. With two brokers down, the cluster is unavailable.
      if (starting.size > 0) return
      const started = brokers
        .get(id)!
        .kill()
        .then(async () => await start(id))
      starting.set(
        id,
        started.finally(() => starting.delete(id)),
      )
    },
    signal: (id, name) => brokers.get(id)!.signal(name),
    [Symbol.asyncDispose]: async () => {
      await Promise.allSettled(starting.values())
      for (const broker of brokers.values()) await broker.kill()
    },
  }
}
