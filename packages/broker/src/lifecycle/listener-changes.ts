/**
 * Changes this broker's listeners and certificates at an operator's request (KIP-226). Only this broker can read its
 * files and bind its ports, so it validates a change before the controller stores it. Changes run one at a time,
 * because two valid changes may be invalid together. `lifecycle/listeners.ts` applies what is stored.
 */

import { Semaphore } from '@ottla/base'
import { SILENT_LOGGER } from '@ottla/base/logging'
import { NetworkError } from '@ottla/base/network'
import { withTimeout } from '@ottla/base/time'
import {
  type BrokerConfig,
  ConfigError,
  changedAccessSetting,
  isListenerSetting,
  type Listener,
  listenerChangeProblem,
  OF_STORES,
  sharesPort,
} from '@ottla/config'
import { endpointOf, type MetadataImage } from '@ottla/metadata'
import { ProtocolError, type ResponseOf } from '@ottla/protocol'
import { DescribeListener } from '@ottla/protocol/apis/10024-describe-listener.ts'
import type { AlterConfig, Outcome } from '../cluster/commands/controller-client.ts'
import { alteredValues, planAlterConfig } from '../cluster/controller/config-plans.ts'
import type { BrokerConnections } from '../coordinator/runtime/broker-connections.ts'
import type { AlterListenersOptions } from '../handlers/request/broker-parts.ts'
import {
  type CertificateChange,
  losesPrincipal,
  problemForAbsentPeer,
  problemForClients,
  problemForPeer,
  problemForServices,
  validityProblem,
} from '../network/certificate-changes.ts'
import type { ListenerTls, ListenerTlsOptions } from '../network/listener-tls.ts'
import type { BrokerPorts } from '../start-options.ts'
import type { BrokerListeners } from './listeners.ts'

/** The changes that may wait for the one in progress. */
const WAITING_MAX = 16
/** How long a change waits for another broker to describe its listener. */
const PEER_MS_MAX = 5_000
/** Java's truststore of all public CAs has about 200 KB. */
const STORE_BYTES_MAX = 4 * 1_048_576

export interface ListenerChangesOptions {
  /** With the machine's clock, by which certificates expire. */
  readonly ports: BrokerPorts
  readonly listeners: BrokerListeners
  readonly lines: Pick<BrokerConnections, 'send'>
  readonly config: () => BrokerConfig
  readonly image: () => MetadataImage
  /** Resolves with whether the image has everything that was committed before the call. */
  readonly caughtUp: () => Promise<boolean>
}

interface Change {
  readonly after: BrokerConfig
  /** The listener settings that the request sets or deletes. */
  readonly names: readonly string[]
}

export class ListenerChanges {
  readonly #options: ListenerChangesOptions
  readonly #mutex = new Semaphore({ permitsMax: 1 })
  #pending = 0

  constructor(options: ListenerChangesOptions) {
    this.#options = options
  }

  async alter(command: AlterConfig, options: AlterListenersOptions): Promise<Outcome<null>> {
    if (this.#pending > WAITING_MAX)
      return new ProtocolError('REQUEST_TIMED_OUT', `${WAITING_MAX} other changes of listeners are waiting: try again`)
    this.#pending++
    await this.#mutex.acquire()
    try {
      return await this.#alter(command, options)
    } catch (error) {
      if (error instanceof ProtocolError) return error
      throw error
    } finally {
      this.#pending--
      this.#mutex.release()
    }
  }

  async #alter(
    given: AlterConfig,
    { validateOnly, mayAlterAccess, store }: AlterListenersOptions,
  ): Promise<Outcome<null>> {
    const { listeners, config, caughtUp } = this.#options
    if (!(await caughtUp())) throw timedOut('nothing was changed')
    const { command, change } = this.#plan(given)
    const denied = mayAlterAccess ? undefined : changedAccessSetting(config(), change.after)
    if (denied !== undefined) {
      const reason = 'it determines who can connect, so it needs the permission Alter on the cluster too'
      throw new ProtocolError('CLUSTER_AUTHORIZATION_FAILED', `Cannot change ${denied}: ${reason}`)
    }
    await this.#validate(change)
    const stores = change.after.hasDynamicListeners ? this.#changedStores(change) : []
    const loaded = stores.map(({ settings }) => settings)
    const [outcome] = await store([command])
    if (validateOnly || outcome instanceof ProtocolError) return outcome!
    if (!(await caughtUp())) throw timedOut('the change is stored, and takes effect when it responds')
    const problems = await listeners.apply()
    // As in Kafka, setting the same location again reloads the file.
    const unchanged = stores.filter(({ settings }, i) => settings === loaded[i])
    const [problem] = [...problems, ...unchanged.flatMap((tls) => tls.reload() ?? [])]
    if (problem === undefined) return null
    return invalid(`The change is stored, but not in effect. Correct the cause, and repeat the request: ${problem}`)
  }

  /**
   * Applies the controller's rules. The returned command has no APPEND or SUBTRACT of listeners, whose static value
   * only this broker knows.
   */
  #plan(given: AlterConfig): { command: AlterConfig; change: Change } {
    const image = this.#options.image()
    const config = this.#options.config()
    const plan = planAlterConfig(image, given, { config, newTierId: () => '' })
    if (plan instanceof ProtocolError) throw plan
    const values = alteredValues(image, given, config)
    const after = config.withDynamic({ broker: values })
    const changes = given.changes.map((one) =>
      isListenerSetting(one.key) && one.operation !== 'delete'
        ? { key: one.key, operation: 'set' as const, value: values.get(one.key)! }
        : one,
    )
    const omitted = config.storedListenerSettings.keys().filter((name) => !after.storedListenerSettings.has(name))
    const names = [...new Set([...changes.map(({ key }) => key).filter(isListenerSetting), ...omitted])]
    return { command: { ...given, changes }, change: { after, names } }
  }

  /** Throws ProtocolError if the change is invalid. */
  async #validate(change: Change): Promise<void> {
    const { listeners, config } = this.#options
    const { after } = change
    const open = listeners.opened
    const problem = listenerChangeProblem({ ...change, before: config(), open, hasHttps: listeners.hasHttps })
    if (problem !== null) throw invalid(problem)
    if (!after.hasDynamicListeners) return
    const removed = open.filter(({ name }) => !after.listeners.some((one) => one.name === name))
    try {
      for (const { name } of removed) await this.#checkRemoval(name)
      for (const tls of this.#changedStores(change)) await this.#checkStores(tls, change)
      for (const wanted of after.listeners) {
        this.#checkAdvertised(wanted, after)
        if (!open.some(({ name }) => name === wanted.name)) await this.#tryListener(wanted, { after, removed })
      }
    } catch (error) {
      throw error instanceof ConfigError || error instanceof NetworkError ? invalid(error.message) : error
    }
  }

  /** The certificates that stay in use, and whose stores the request names. */
  #changedStores({ after, names }: Change): ListenerTls[] {
    const { opened, certificates } = this.#options.listeners
    const removed = opened.filter(({ name }) => !after.listeners.some((one) => one.name === name))
    return certificates.filter(
      (tls) => !removed.some((one) => one.tls === tls) && settingsOf(tls, names).some((name) => OF_STORES.test(name)),
    )
  }

  /**
   * During a rolling change of `inter.broker.listener.name`, other brokers connect to a listener that is not this
   * broker's choice.
   */
  async #checkRemoval(name: string): Promise<void> {
    const peer = (await this.#askPeers(name)).find(({ response }) => response?.isInterBroker === true)
    if (peer !== undefined) throw invalid(`Cannot remove listener ${name}: broker ${peer.id} connects to it`)
  }

  async #checkStores(tls: ListenerTls, { after, names }: Change): Promise<void> {
    // A standalone broker may never read its truststore, but a wrong one must not be stored.
    const isTrustNamed = settingsOf(tls, names).some((name) => name.startsWith('ssl.truststore.'))
    using trial = tls.with({ ...this.#trial(after), ...(isTrustNamed && { hasPeers: true }) })
    const change = { before: tls.settings, after: trial.settings }
    const isAllowed = (setting: string) => after.listenerText(tls.name, setting)?.trim().toLowerCase() === 'true'
    const problem =
      problemForClients(change, { isAllowed, nowMs: this.#options.ports.clock.wallMs() }) ??
      (tls.name === after.interBrokerListenerName ? problemForServices(change) : null) ??
      (await this.#problemForPeers(tls, change))
    if (problem !== null) throw invalid(`Cannot change the certificates of listener ${tls.name}: ${problem}`)
  }

  async #problemForPeers(tls: ListenerTls, change: CertificateChange): Promise<string | null> {
    const { listeners, config } = this.#options
    const listener = listeners.opened.find((one) => one.tls === tls)
    if (listener === undefined) return null
    const host = tls.peer.checksHostName ? listener.advertisedHost : null
    for (const { id, response } of await this.#askPeers(listener.name)) {
      if (listener.name !== config().interBrokerListenerName && response?.isInterBroker !== true) continue
      const chain = response?.chain.toString()
      const trusted = response?.trusted.toString()
      const problem = chain
        ? problemForPeer(change, { peer: { id, chain, trusted: trusted || null }, host })
        : problemForAbsentPeer(change, { id, host })
      if (problem !== null) return problem
      if (losesPrincipal(change, (certificate) => tls.principalOf(certificate)))
        return `broker ${id} would reject the certificate, because ssl.principal.mapping.rules has no rule for its subject`
    }
    return null
  }

  /** Resolves with each other broker's description of the listener, or with null for one that does not respond. */
  async #askPeers(name: string): Promise<{ id: number; response: ResponseOf<typeof DescribeListener> | null }[]> {
    const { ports, lines, config, image } = this.#options
    const { brokers, sessions } = image()
    const ask = async (id: number) => {
      const send = () => (sessions.has(id) ? lines.send(id, DescribeListener, { name }).catch(() => null) : null)
      const response = await withTimeout(send, { timers: ports.timers, timeoutMs: PEER_MS_MAX })
      return { id, response: response?.errorCode === 0 ? response : null }
    }
    const others = [...brokers.keys()].filter((id) => id !== config().nodeId)
    return await Promise.all(others.map(ask))
  }

  /** A broker finds the security protocol of a peer by its address, so an inter-broker address must stay unique. */
  #checkAdvertised({ name, advertisedHost: host, advertisedPort: port }: Listener, after: BrokerConfig): void {
    if (name === after.interBrokerListenerName) return
    const own = endpointOf(this.#options.image().brokers.get(after.nodeId)!, name)
    if (own?.host === host && own.port === port) return
    for (const broker of this.#options.image().brokers.values()) {
      const endpoint = endpointOf(broker, after.interBrokerListenerName)
      if (endpoint?.host !== host || endpoint.port !== port) continue
      throw invalid(
        `Cannot advertise ${host}:${port} for listener ${name}: it is the inter-broker address of broker ${broker.id}`,
      )
    }
  }

  /** Loads the certificates and mechanisms of a new listener, and binds its address for a moment. */
  async #tryListener(
    wanted: Listener,
    { after, removed }: { readonly after: BrokerConfig; readonly removed: readonly Listener[] },
  ): Promise<void> {
    const { listeners, ports } = this.#options
    await using security = await listeners.securityOf(wanted, this.#trial(after))
    const problem = security.tls && validityProblem(security.tls.settings, ports.clock.wallMs())
    if (problem) throw invalid(`Cannot open listener "${wanted.name}" with TLS: ${problem}`)
    const listening = await ports.network.listen({
      host: wanted.bindHost,
      port: removed.some(({ bindPort }) => bindPort === wanted.bindPort) ? 0 : wanted.bindPort,
      isOneFamily: sharesPort(wanted, after.listeners),
      accept: (connection) => {
        connection.handlers = { onData: () => {}, onClose: () => {} }
        connection.destroy()
      },
    })
    await listening.stop()
  }

  /**
   * The options for loading proposed settings. A pipe or a device has the size 0, and reading it could block the broker
   * forever.
   */
  #trial(after: BrokerConfig): Pick<ListenerTlsOptions, 'config' | 'files' | 'logger'> {
    const files = this.#options.ports.certificateFiles
    const readFile = (path: string): Buffer => {
      const size = files.stat(path)?.size
      if (size === 0) throw new Error(`${path} is empty, or is not a regular file`)
      if (size !== undefined && size > STORE_BYTES_MAX) throw new Error(`${path} exceeds ${STORE_BYTES_MAX} bytes`)
      return files.readFile(path)
    }
    // A trial has no effect, so it logs nothing.
    return { config: () => after, files: { readFile, stat: (path) => files.stat(path) }, logger: SILENT_LOGGER }
  }
}

/** The names that have the listener's prefix, without that prefix. */
function settingsOf({ name: listener }: ListenerTls, names: readonly string[]): string[] {
  const prefix = `listener.name.${listener.toLowerCase()}.`
  return names.filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length))
}

function invalid(message: string): ProtocolError {
  return new ProtocolError('INVALID_REQUEST', message)
}

function timedOut(consequence: string): ProtocolError {
  return new ProtocolError('REQUEST_TIMED_OUT', `The metadata store does not respond: ${consequence}`)
}
