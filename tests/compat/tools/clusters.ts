/**
 * The two clusters of the comparison, with the same settings: three brokers with two log directories each, and an
 * authorizer. The tools use a listener with TLS and SCRAM. The brokers and the fixtures use a plaintext one.
 */
import { BrokerProcess } from '../../support/broker-process.ts'
import type { CertificateAuthority } from '../../support/certificates.ts'
import { EtcdMember } from '../../support/etcd-process.ts'
import { reservePort } from '../../support/ports.ts'
import { OTTLA } from '../../support/processes.ts'
import { writeKeyStore } from '../../support/secured-broker.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { securedSettings, startSecuredKafka } from '../links/secured-kafka.ts'

export interface Node {
  readonly plaintextPort: number
  readonly securedPort: number
  readonly directories: readonly string[]
  stop(): Promise<unknown>
}

export interface Cluster extends AsyncDisposable {
  readonly name: 'Kafka' | 'Ottla'
  readonly keyStore: string
  /** Brokers 1 to 3. */
  readonly nodes: readonly Node[]
}

/** The common name of the brokers' certificate. */
export const BROKER_NAME = 'kafka'

const SETTINGS = {
  'delegation.token.secret.key': 'a secret of the brokers',
  'default.replication.factor': '3',
  'min.insync.replicas': '2',
  'auto.leader.rebalance.enable': 'false',
  'share.coordinator.state.topic.num.partitions': '3',
  'share.coordinator.state.topic.replication.factor': '3',
  'share.coordinator.state.topic.min.isr': '2',
  'transaction.state.log.min.isr': '2',
  'group.streams.initial.rebalance.delay.ms': '0',
  ...Object.fromEntries(
    ['consumer', 'share', 'streams'].flatMap((type) => [
      [`group.${type}.min.heartbeat.interval.ms`, '500'],
      [`group.${type}.heartbeat.interval.ms`, '500'],
    ]),
  ),
}

const directoriesOf = (data: string): string[] => [data, `${data}-second`]

export async function startKafka(ca: CertificateAuthority): Promise<Cluster> {
  await using stack = new AsyncDisposableStack()
  const keyStore = writeKeyStore(stack.use(new TempDirectory('tools-kafka')), 'kafka', await ca.certify(BROKER_NAME))
  const settings = (data: string) => ({ ...SETTINGS, 'log.dirs': directoriesOf(data).join() })
  const kafka = stack.use(await startSecuredKafka(keyStore, settings))
  const brokers = kafka.ids.map((id) => kafka.broker(id))
  const nodes = brokers.map((broker) => ({
    plaintextPort: broker.port,
    securedPort: broker.morePort,
    directories: directoriesOf(broker.dataDirectory),
    stop: () => broker.stop(),
  }))
  return Object.assign(stack.move(), { name: 'Kafka' as const, keyStore, nodes })
}

export async function startOttla(ca: CertificateAuthority): Promise<Cluster> {
  await using stack = new AsyncDisposableStack()
  const directory = stack.use(new TempDirectory('tools-ottla'))
  const etcd = stack.use(await EtcdMember.start())
  const keyStore = writeKeyStore(directory, 'broker', await ca.certify(BROKER_NAME))
  const start = async (id: number): Promise<Node> => {
    const [plaintextPort, securedPort] = [await reservePort(), await reservePort()]
    const directories = directoriesOf(directory.of(`data-${id}`))
    const listeners = `PLAINTEXT://127.0.0.1:${plaintextPort},SECURED://127.0.0.1:${securedPort}`
    const settings = {
      ...securedSettings(id, keyStore),
      ...SETTINGS,
      listeners,
      'advertised.listeners': listeners,
      'log.dirs': directories.join(),
      'metadata.store': `etcd://${etcd.address}/tools`,
    }
    const lines = Object.entries(settings).map(([name, value]) => `${name}=${value}`)
    const broker = stack.use(BrokerProcess.of([OTTLA, 'start', directory.write(`${id}.properties`, lines)]))
    await broker.ready()
    return { plaintextPort, securedPort, directories, stop: () => broker.stop() }
  }
  const nodes = await Promise.all([1, 2, 3].map(start))
  return Object.assign(stack.move(), { name: 'Ottla' as const, keyStore, nodes })
}
