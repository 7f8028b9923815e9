/** Starts the clusters that the single cuts compare, each on three emulated hosts. Broker n is on the nth of them. */
import { readFileSync, writeFileSync } from 'node:fs'
import { kafkaJars, TOOL_JVM, untilServing } from '../../support/apache-kafka.ts'
import { BrokerCluster, type ClusterOptions } from '../../support/broker-cluster.ts'
import { CertificateAuthority } from '../../support/certificates.ts'
import { Child } from '../../support/child.ts'
import { startEtcdOn } from '../../support/etcd-process.ts'
import { PostgresServer } from '../../support/postgres-process.ts'
import { postgresUrl } from '../../support/postgres-store.ts'
import { succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { CONTROLLER_PORT } from './cuts.ts'
import type { Host } from './hosts.ts'
import { BROKER_PORT } from './network-partitions.ts'

const KAFKA_CLUSTER_ID = 'b3R0bGEtb3JhY2xlLW9uZQ'

export interface Site {
  readonly hosts: readonly Host[]
  /** The address of this process on the hosts' network. */
  readonly clientAddress: string
  readonly stack: AsyncDisposableStack
}

export interface Started {
  /** With TLS, the certificate that clients must trust, in PEM form. */
  readonly ca?: string
  readonly logs?: () => string
}

export interface Setup {
  readonly name: string
  readonly start: (site: Site) => Promise<Started>
}

export const KAFKA_SETUP: Setup = { name: 'kafka', start: startKafka }

export const OTTLA_SETUPS: readonly Setup[] = [
  { name: 'etcd', start: async (site) => await startOttla(site, await startEtcd(site)) },
  { name: 'postgres', start: async (site) => await startOttla(site, await startPostgres(site)) },
  { name: 'tls', start: startSecured },
]

async function startEtcd({ hosts, stack }: Site): Promise<string> {
  const { members } = stack.use(await startEtcdOn(hosts))
  return `etcd://${members.map(({ address }) => address)}/cuts`
}

/** The database is on none of the hosts, as a managed one is. */
async function startPostgres({ clientAddress, stack }: Site): Promise<string> {
  const server = stack.use(await PostgresServer.start({ bridge: clientAddress }))
  return `${postgresUrl(`${clientAddress}:${server.port}`, await server.createSchema())}&sslmode=disable`
}

async function startOttla({ hosts, stack }: Site, store: string, more: Partial<ClusterOptions> = {}): Promise<Started> {
  const cluster = await BrokerCluster.start({
    brokers: hosts.length,
    store: () => store,
    listen: (id) => `${hosts[id - 1]!.address}:${BROKER_PORT}`,
    wrapper: (id) => hosts[id - 1]!.wrapper,
    ...more,
  })
  stack.use(cluster)
  return { logs: () => cluster.logs }
}

async function startSecured(site: Site): Promise<Started> {
  const addresses = site.hosts.map(({ address }) => address)
  const ca = site.stack.use(await CertificateAuthority.make())
  const { key, cert } = await ca.certify('broker', addresses)
  const keyStore = `${key}.pem`
  writeFileSync(keyStore, readFileSync(key, 'utf8') + readFileSync(cert, 'utf8'))
  const started = await startOttla(site, await startEtcd(site), {
    listen: () => null,
    args: (id) => ['--set', `listeners=SSL://${addresses[id - 1]}:${BROKER_PORT}`],
    settings: [
      'inter.broker.listener.name=SSL',
      ...['ssl.keystore.type=PEM', `ssl.keystore.location=${keyStore}`],
      ...['ssl.truststore.type=PEM', `ssl.truststore.location=${ca.cert}`],
    ],
  })
  return { ...started, ca: readFileSync(ca.cert, 'utf8') }
}

/** Each host has a broker that is also a controller. `min.insync.replicas` is Ottla's default. */
async function startKafka({ hosts, stack }: Site): Promise<Started> {
  const java = ['java', ...TOOL_JVM, '-Xmx512M', '-cp', `${await kafkaJars()}/*`]
  const directory = stack.use(new TempDirectory('cuts-kafka'))
  const voters = hosts.map(({ address }, index) => `${index + 1}@${address}:${CONTROLLER_PORT}`)
  const startBroker = async ({ address, wrapper }: Host, index: number): Promise<void> => {
    const name = `${index}.properties`
    directory.write(name, [
      `node.id=${index + 1}`,
      'process.roles=broker,controller',
      `listeners=PLAINTEXT://${address}:${BROKER_PORT},CONTROLLER://${address}:${CONTROLLER_PORT}`,
      'controller.listener.names=CONTROLLER',
      `controller.quorum.voters=${voters}`,
      `log.dirs=${directory.of(`${index}`)}`,
      'min.insync.replicas=2',
    ])
    const file = directory.of(name)
    await succeed('java', [...java.slice(1), 'kafka.tools.StorageTool', 'format', '-t', KAFKA_CLUSTER_ID, '-c', file])
    const broker = stack.use(new Child([...wrapper, ...java, 'kafka.Kafka', file]))
    if (!(await untilServing({ host: address, port: BROKER_PORT }, () => broker.isRunning)))
      throw new Error(`Cannot start Apache Kafka:\n${broker.printed}`)
  }
  await Promise.all(hosts.map(startBroker))
  return {}
}
