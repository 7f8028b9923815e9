/**
 * Starts a cluster of three broker processes. Ottla's brokers share one etcd. In Apache Kafka's cluster, the first broker is also the
 * controller.
 */
import { EtcdMember } from '../../../../tests/support/etcd-process.ts'
import type { RowRun, Surroundings } from '../row.ts'
import { startKafkaCluster } from './kafka.ts'
import { type ListeningBroker, startOttlaListening, type Tls } from './tls.ts'

export const BROKER_IDS: readonly number[] = [1, 2, 3]

const ETCD = '/usr/bin/etcd'

export function missingEtcd({ ports }: Surroundings): string | null {
  return ports.disk.exists(ETCD) ? null : `${ETCD} is not installed`
}

/**
 * Starts the cluster. With `tls`, both client and replication traffic use TLS. Disposing the stack stops the brokers and removes their
 * data.
 */
export async function startThreeBrokers(
  run: RowRun,
  { stack, tls }: { readonly stack: AsyncDisposableStack; readonly tls: Tls | null },
): Promise<ListeningBroker[]> {
  const version = run.system.name
  const startOptions = { ...run.ports, version, watchesLoop: false, dataDirectory: `${run.directory}/${run.topic}` }
  const common = {
    'offsets.topic.replication.factor': `${BROKER_IDS.length}`,
    ...(tls === null ? {} : { 'inter.broker.listener.name': 'SSL' }),
  }
  if (version === 'kafka') {
    const listener = tls === null ? {} : { moreListener: 'SSL' }
    const settings = { ...common, ...tls?.settings }
    const brokers = await startKafkaCluster(BROKER_IDS, { ...startOptions, ...listener, settings, stack })
    return brokers.map(({ broker, morePort }) => ({
      broker,
      address: tls === null ? broker.bootstrap : `127.0.0.1:${morePort}`,
    }))
  }
  const etcd = stack.use(await EtcdMember.start())
  const brokers: ListeningBroker[] = []
  for (const id of BROKER_IDS) {
    const settings = { ...common, 'node.id': `${id}`, 'metadata.store': `etcd://${etcd.address}/bench` }
    const dataDirectory = `${startOptions.dataDirectory}-${id}`
    const started = await startOttlaListening({ ...startOptions, dataDirectory, settings }, tls)
    stack.use(started.broker)
    brokers.push(started)
  }
  return brokers
}

/** Returns the replica assignment of each partition. Leaders are assigned round-robin. */
export function assignmentsOf(replicas: readonly number[], partitions: number): number[][] {
  return Array.from({ length: partitions }, (_, first) =>
    replicas.map((_, i) => replicas[(first + i) % replicas.length]!),
  )
}
