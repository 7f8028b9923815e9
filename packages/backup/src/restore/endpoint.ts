/** The port on which a restore serves the backup to the brokers, with a one-time certificate and password. */
import { SILENT_LOGGER } from '@ottla/base/logging'
import { localAddressTowards } from '@ottla/base/network'
import { oneTimeIdentity } from '@ottla/base/tls/certificate-writer'
import { Broker } from '@ottla/broker'
import { addressText } from '@ottla/client'
import { describeCluster, verifyLink } from '@ottla/client/admin'
import type { Settings } from '../manifest.ts'
import { randomName } from '../served-backup.ts'
import { persistently } from '../source.ts'
import type { RestoreContext } from './request.ts'

export interface Endpoint {
  /** The settings of the served broker's listener. */
  readonly listener: Settings
  /** The settings of a link that can connect to it, except `bootstrap.servers`. */
  readonly linkSettings: Settings
}

const USER = 'restore'
/** A pattern that matches no topic or group, so that the link follows only the mirrors that this command creates. */
const NOTHING = '!'
const CONNECT_MS_MAX = 5000
export const ADDRESS_ADVICE =
  'All brokers must reach this machine. Choose its address and port with --listen HOST:PORT. Behind NAT, add --advertise HOST:PORT'

export async function newEndpoint({ client, request, signal }: RestoreContext): Promise<Endpoint> {
  const { listen, advertise } = request
  const { brokers } = await describeCluster(client, { signal })
  const isEverywhere = listen === undefined || /^[0.:]+$/.test(listen.host)
  const host = isEverywhere ? await localAddressTowards(brokers[0]!) : listen.host
  const bound = listen ?? { host, port: advertise?.port ?? 0 }
  const { key, chain } = oneTimeIdentity()
  const password = randomName(client.ports.random)
  const listener = {
    listeners: `RESTORE://${addressText(bound)}`,
    'advertised.listeners': `RESTORE://${addressText(advertise ?? { host, port: bound.port })}`,
    'listener.security.protocol.map': 'RESTORE:SASL_SSL',
    'inter.broker.listener.name': 'RESTORE',
    'sasl.enabled.mechanisms': 'PLAIN',
    'listener.name.restore.plain.sasl.jaas.config': `PlainLoginModule required user_${USER}="${password}";`,
    'ssl.keystore.type': 'PEM',
    'ssl.keystore.key': key,
    'ssl.keystore.certificate.chain': chain,
  }
  const linkSettings = {
    topics: NOTHING,
    groups: NOTHING,
    'security.protocol': 'SASL_SSL',
    'sasl.mechanism': 'PLAIN',
    'sasl.jaas.config': `PlainLoginModule required username="${USER}" password="${password}";`,
    // The link trusts only this certificate, so it needs no host name.
    'ssl.truststore.certificates': chain,
    'ssl.endpoint.identification.algorithm': '',
  }
  return { listener, linkSettings }
}

/** Has the controller connect to an empty broker at the endpoint. Returns why it cannot, or null. Stores nothing. */
export async function connectionProblem(context: RestoreContext, link: string): Promise<string | null> {
  const { client, signal } = context
  const { listener, linkSettings } = await newEndpoint(context)
  const ports = { ...context.ports, logger: SILENT_LOGGER }
  await using broker = await Broker.start({ storage: 'memory', settings: listener, signal, ports })
  const proposed = { ...linkSettings, 'bootstrap.servers': broker.bootstrap }
  const verify = () => verifyLink(client, link, { proposed, timeoutMs: CONNECT_MS_MAX, signal })
  const { differences } = await persistently(client, verify, { signal })
  const reason = differences.find(({ name }) => name === 'source')?.reason.replace(/^Cannot compare: /, '')
  return reason === undefined
    ? null
    : `The brokers cannot connect to this machine at ${broker.bootstrap}: ${reason}. ${ADDRESS_ADVICE}`
}
