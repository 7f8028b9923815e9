/** Starts a broker with a TLS listener. Every broker also has a plaintext listener, which the benchmark uses for admin requests. */
import { freePorts } from '../../../../tests/support/apache-kafka.ts'
import { CertificateAuthority } from '../../../../tests/support/certificates.ts'
import type { RowRun } from '../row.ts'
import { type OttlaOptions, startOttla } from './ottla.ts'
import type { LiveBroker } from './system-under-test.ts'

export interface Tls {
  /** The PEM file with the brokers' key and certificate. */
  readonly keyStore: string
  /** The PEM file with the certificate of their CA. */
  readonly ca: string
  /** The TLS settings for both Ottla and Kafka brokers. The listener is named SSL. */
  readonly settings: Readonly<Record<string, string>>
  /** The TLS properties for librdkafka. */
  readonly properties: Readonly<Record<string, string>>
}

export interface ListeningBroker {
  readonly broker: LiveBroker
  /** HOST:PORT of the listener that the load generator connects to. */
  readonly address: string
}

/** Creates a CA and the brokers' certificate. Disposing the stack removes the CA. */
export async function createTls({ ports, directory, topic }: RowRun, stack: AsyncDisposableStack): Promise<Tls> {
  const ca = stack.use(await CertificateAuthority.make())
  const { cert, key } = await ca.certify('broker')
  const keyStore = `${directory}/${topic}.pem`
  ports.disk.replaceFile(keyStore, Buffer.concat([ports.disk.readFile(key), ports.disk.readFile(cert)]))
  const settings = {
    'ssl.keystore.type': 'PEM',
    'ssl.keystore.location': keyStore,
    'ssl.truststore.type': 'PEM',
    'ssl.truststore.location': ca.cert,
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL',
  }
  return { keyStore, ca: ca.cert, settings, properties: { 'security.protocol': 'ssl', 'ssl.ca.location': ca.cert } }
}

/** Starts Ottla with a listener for the load generator. The listener uses TLS if `tls` is set. */
export async function startOttlaListening(options: OttlaOptions, tls: Tls | null): Promise<ListeningBroker> {
  if (tls === null) {
    const broker = await startOttla(options)
    return { broker, address: broker.bootstrap }
  }
  const address = `127.0.0.1:${(await freePorts()).morePort}`
  const settings = { ...options.settings, ...tls.settings, listeners: `PLAINTEXT://127.0.0.1:0,SSL://${address}` }
  return { broker: await startOttla({ ...options, settings }), address }
}
