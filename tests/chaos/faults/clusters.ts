/** The clusters under test: three Ottla or Apache Kafka brokers, whose processes are killed, restarted and paused. */

import { BrokerProcess } from '../../support/broker-process.ts'
import { KafkaCluster, type Settings } from '../../support/kafka-cluster.ts'

export interface FaultyCluster extends AsyncDisposable {
  readonly bootstrap: string
  readonly brokerIds: readonly number[]
  /** The brokers that `kill` may target. */
  readonly killableIds: readonly number[]
  /**
   * Kills a broker and restarts it with the same data directory, without waiting for startup. May do nothing while
   * another broker is starting.
   */
  kill(id: number): Promise<void>
  signal(id: number, name: 'SIGSTOP' | 'SIGCONT'): void
}

export type ClusterKind = 'ottla' | 'kafka'

const IDS = [1, 2, 3]

/** Each function starts a cluster with the given broker settings. */
export const CLUSTERS: Readonly<
  Record<ClusterKind, (directory: string, settings?: Settings) => Promise<FaultyCluster>>
> = {
  ottla: startOttla,
  kafka: (_directory, settings) => startKafka(settings),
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
    killableIds: IDS,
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

/** The first broker is also the only controller, so it is paused but never killed. */
async function startKafka(more: Settings = {}): Promise<FaultyCluster> {
  const cluster = await KafkaCluster.start({ brokers: IDS.length, settings: () => ({ ...KAFKA_SETTINGS, ...more }) })
  let restarting: Promise<void> | null = null
  const killAndRestart = async (id: number): Promise<void> => {
    await cluster.broker(id).kill()
    await cluster.restart(id)
    restarting = null
  }
  return {
    bootstrap: cluster.bootstrap,
    brokerIds: IDS,
    killableIds: IDS.slice(1),
    kill: async (id) => {
      // Skip the kill while another broker is starting, which can take minutes. With two brokers down, the cluster is
      // unavailable.
      restarting ??= killAndRestart(id)
    },
    signal: (id, name) => cluster.broker(id).signal(name),
    [Symbol.asyncDispose]: async () => {
      await Promise.allSettled([restarting])
      await cluster[Symbol.asyncDispose]()
    },
  }
}
