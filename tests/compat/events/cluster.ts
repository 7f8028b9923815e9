/**
 * Three brokers of Apache Kafka or of a version of Ottla, with the same settings. Each has two log directories, and
 * keeps its port.
 */
import { type Client, openClient } from '@ottla/client'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { KafkaCluster, type Settings } from '../../support/kafka-cluster.ts'
import { reservePort } from '../../support/ports.ts'
import { SlowDisks } from '../../support/slow-disks.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

export const IDS = [1, 2, 3]

/** Apache Kafka, or the `ottla` command of some version. */
export type System = 'kafka' | { readonly ottla: string }

export interface Cluster extends AsyncDisposable {
  readonly bootstrap: string
  readonly client: Client
  broker(id: number): { stop(): Promise<unknown>; kill(): Promise<unknown> }
  restart(id: number): Promise<void>
  /** Delays each fsync in the broker's log directories. */
  delaySyncs(id: number, delayMs: number): void
}

export const PARTITIONS = 6

const SETTINGS: Settings = {
  'num.partitions': `${PARTITIONS}`,
  'default.replication.factor': '3',
  'min.insync.replicas': '2',
  'offsets.topic.num.partitions': `${IDS.length}`,
  'offsets.topic.replication.factor': '3',
  'transaction.state.log.num.partitions': `${IDS.length}`,
  'transaction.state.log.replication.factor': '3',
  'transaction.state.log.min.isr': '2',
  'group.initial.rebalance.delay.ms': '0',
  // Only the events move leaders.
  'auto.leader.rebalance.enable': 'false',
}

export async function startCluster(system: System, more: Settings): Promise<Cluster> {
  await using stack = new AsyncDisposableStack()
  const disks = stack.use(await SlowDisks.build())
  const root = stack.use(new TempDirectory('events'))
  const common = { ...SETTINGS, ...more }
  const directoriesOf = new Map<number, string[]>()
  const logDirs = (id: number, first: string): string => {
    directoriesOf.set(id, [first, root.of(`${id}-second`)])
    return directoriesOf.get(id)!.join()
  }
  const ports = await Array.fromAsync(IDS, () => reservePort())
  const brokers = stack.use(
    system === 'kafka'
      ? await KafkaCluster.start({
          brokers: IDS.length,
          hasQuorum: true,
          environment: disks.environment,
          settings: (id, data) => ({ ...common, 'log.dirs': logDirs(id, data) }),
        })
      : await BrokerCluster.start({
          ...system,
          brokers: IDS.length,
          wrapper: () => ['env', ...assignmentsOf(disks.environment)],
          settings: assignmentsOf(common),
          listen: (id) => `127.0.0.1:${ports[id - 1]}`,
          args: (id) => ['--data', logDirs(id, root.of(`${id}`))],
        }),
  )
  const { bootstrap } = brokers
  const client = stack.use(await openClient({ bootstrap }))
  return Object.assign(stack.move(), {
    bootstrap,
    client,
    broker: (id: number) => brokers.broker(id),
    restart: (id: number) => brokers.restart(id, system === 'kafka' ? {} : system),
    delaySyncs: (id: number, delayMs: number) => {
      for (const directory of directoriesOf.get(id)!) disks.delay(directory, delayMs)
    },
  })
}

function assignmentsOf(values: Settings): string[] {
  return Object.entries(values).map(([name, value]) => `${name}=${value}`)
}
