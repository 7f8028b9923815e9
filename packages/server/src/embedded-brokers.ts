/**
 * The brokers that applications embed. They extend the brokers of packages/broker by serving the schema registry and
 * the HTTP gateway.
 */
import { checkNodeVersion } from '@ottla/base'
import { NodeLogger } from '@ottla/base/logging'
import { systemClock } from '@ottla/base/time'
import { Broker as BareBroker, type StartOptions } from '@ottla/broker'
import { LocalCluster as BareCluster } from '@ottla/broker/local-cluster'
import { checkNames } from '@ottla/client'
import { EmbeddedServices } from './embedded-services.ts'
import { closedRegistryWarning } from './host/closed-registry.ts'

const NAMES: Record<keyof StartOptions, boolean> = {
  storage: true,
  host: true,
  port: true,
  advertise: true,
  dataDirectory: true,
  settings: true,
  files: true,
  http: true,
  addScram: true,
  signal: true,
  // These options are internal, so an error does not suggest them.
  services: false,
  judgeHealth: false,
  foreignSettings: false,
  onHold: false,
  ports: false,
  warnsOfNewCluster: false,
  adminPages: false,
  isShuttingDown: false,
  onShutdownStep: false,
  newNodeIds: false,
  retirement: false,
  onListeners: false,
  initialTopics: false,
  defaultSettings: false,
}
const HTTP_NAMES = { host: true, port: true, tls: true, console: false }

/**
 * A broker in this process. Its listeners also serve the schema registry and the HTTP gateway, which each start a
 * thread on their first request.
 */
export class Broker extends BareBroker {
  /** @internal */
  static override async start(options: StartOptions = {}): Promise<Broker> {
    checkNodeVersion()
    checkNames('Broker.start', options, NAMES)
    checkNames('"http" of Broker.start', options.http, HTTP_NAMES)
    const services = new EmbeddedServices(options)
    // biome-ignore lint/complexity/noThisInStatic: the instance must have this class
    const broker = await super.start({ services, ...options })
    services.serve(broker)
    broker.stopAfter(services)
    const warning = closedRegistryWarning(options)
    if (warning !== null) {
      // The default logger of an embedded broker prints only errors.
      const logger = options.ports?.logger ?? new NodeLogger({ clock: systemClock, level: 'warn', format: 'human' })
      logger.warn(warning, { event: 'service.registry-closed' })
    }
    return broker
  }
}

/** A cluster of several brokers in this process. Each serves the schema registry and the HTTP gateway. */
export class LocalCluster extends BareCluster {
  /** @internal */
  protected static override startBroker(options: StartOptions): Promise<Broker> {
    const { brokers: _ofCluster, ...own } = options as StartOptions & { brokers?: number }
    return Broker.start(own)
  }
}
