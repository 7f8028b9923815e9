/**
 * Where a broker listens, and which addresses it advertises to clients. Combines `listeners`, `advertised.listeners`,
 * `listener.security.protocol.map` and `controller.listener.names`. Host names are not resolved, and there is no I/O.
 *
 * Controller listeners are accepted and ignored, because the controller runs inside the broker and accepts no
 * connections.
 */
import type { SecurityProtocol } from '@ottla/metadata'
import { BROKER_KEYS } from './tables.ts'
import { items } from './values.ts'

export interface Listener {
  readonly name: string
  readonly securityProtocol: SecurityProtocol
  /** The host to bind to, or an empty string to bind to all interfaces. */
  readonly bindHost: string
  /** The port to bind to, or 0 for an ephemeral port. */
  readonly bindPort: number
  readonly advertisedHost: string
  /** The port to advertise, or 0 to advertise the bound port. */
  readonly advertisedPort: number
}

interface ListenerTexts {
  readonly listeners: string
  readonly advertisedListeners: string | null
  readonly protocolMap: string
  /**
   * Whether `listener.security.protocol.map` was set. The names of controller listeners are added only to the default
   * map.
   */
  readonly protocolMapIsSet: boolean
  readonly controllerListenerNames: string
  readonly interBrokerListenerName: string
  /**
   * The host to advertise for a listener that does not specify a host. Null if every listener must specify a host,
   * because other machines have to reach this broker.
   */
  readonly hostName: string | null
}

interface EndPoint {
  readonly name: string
  readonly host: string
  readonly port: number
}

const END_POINT = /^([A-Za-z0-9_.-]+):\/\/(?:\[([0-9A-Fa-f:.%]+)\]|([0-9A-Za-z\-%._]*)):(\d{1,5})$/
const PROTOCOLS: readonly string[] = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'] satisfies SecurityProtocol[]
const EVERY_ADDRESS: ReadonlySet<string> = new Set(['0.0.0.0', '::', '0:0:0:0:0:0:0:0'])

/** The dynamic settings that determine which listeners a broker has. */
export const LISTENER_LISTS: readonly string[] = ['listeners', 'advertised.listeners', 'listener.security.protocol.map']

/** Whether the setting lists the listeners, or applies to one of them. */
export function isListenerSetting(name: string): boolean {
  return LISTENER_LISTS.includes(name) || name.startsWith('listener.name.')
}

/** Whether the host is a wildcard address, which a broker can bind to but clients cannot connect to. */
export function isEveryAddress(host: string): boolean {
  return host === '' || EVERY_ADDRESS.has(host)
}

/** Whether another listener has the same port, which is valid only for one IPv4 and one IPv6 address. */
export function sharesPort({ name, bindPort }: Listener, listeners: readonly Listener[]): boolean {
  return bindPort !== 0 && listeners.some((other) => other.name !== name && other.bindPort === bindPort)
}

/** The address at which a process on the same machine reaches the listener. */
export function localHostOf(listener: Listener, listeners: readonly Listener[]): string {
  if (!isEveryAddress(listener.bindHost)) return listener.bindHost
  return listener.bindHost.includes(':') && sharesPort(listener, listeners) ? '::1' : '127.0.0.1'
}

/** Whether any of these listeners advertises an address that is reachable from other machines. */
export function namesAnotherMachine(advertisedListeners: string): boolean {
  return endPoints('advertised.listeners', advertisedListeners, []).some(({ host }) => host !== '' && !isLoopback(host))
}

/** Whether the host is a loopback address. */
export function isLoopback(host: string): boolean {
  return host === '::1' || /^127\.\d+\.\d+\.\d+$|^(.+\.)?localhost$/i.test(host)
}

/**
 * Returns warnings about advertised addresses, one sentence each. These are not errors, because such addresses are
 * valid if all clients run on this machine, or if connections are forwarded to this machine.
 */
export function misleadingAddresses(listeners: readonly Listener[], isAdvertisedGiven: boolean): string[] {
  return listeners.flatMap(({ name, bindHost, bindPort, advertisedHost, advertisedPort }) => {
    if (isEveryAddress(bindHost) && !isAdvertisedGiven && isLoopback(advertisedHost)) {
      return `Remote clients cannot reach this broker at the advertised host ${advertisedHost}. To allow remote clients, set advertised.listeners=${name}://<a name or address of this machine>:${bindPort}`
    }
    if (!isLoopback(bindHost) || isLoopback(advertisedHost)) return []
    return `Clients will connect to ${advertisedHost}:${advertisedPort}, but this broker listens only on ${bindHost}: if connections are not forwarded to it, set listeners=${name}://:${bindPort}`
  })
}

/** The listeners for clients, in the order of `listeners`. Errors are added to `problems`, one sentence each. */
export function resolveListeners(
  settings: { readonly values: ReadonlyMap<string, string> } & Pick<ListenerTexts, 'hostName'>,
  problems: string[],
): Listener[] {
  const texts = textsOf(settings.values, settings.hostName)
  const controllerNames = new Set(items(texts.controllerListenerNames).map((name) => name.toUpperCase()))
  const bound = endPoints('listeners', texts.listeners, problems)
  const protocols = protocolMap(texts, controllerNames, problems)
  const advertised = advertisedEndPoints(texts, problems)
  checkAdvertisedNames(advertised, { bound, controllerNames }, problems)
  const betweenBrokers = texts.interBrokerListenerName.toUpperCase()
  const listeners: Listener[] = []
  for (const endPoint of bound) {
    if (controllerNames.has(endPoint.name)) continue
    const unadvertisedHost = endPoint.name === betweenBrokers ? interBrokerHost(advertised, texts) : 'localhost'
    const known = { advertised, protocols, hostName: texts.hostName, unadvertisedHost }
    const listener = resolve(endPoint, known, problems)
    if (listener !== null) listeners.push(listener)
  }
  if (listeners.length === 0 && problems.length === 0) problems.push(NO_LISTENER)
  return listeners
}

function textsOf(values: ReadonlyMap<string, string>, hostName: string | null): ListenerTexts {
  const text = (name: string): string | null => values.get(name) ?? BROKER_KEYS.get(name)!.defaultValue
  return {
    listeners: text('listeners')!,
    advertisedListeners: text('advertised.listeners'),
    protocolMap: text('listener.security.protocol.map')!,
    protocolMapIsSet: values.has('listener.security.protocol.map'),
    controllerListenerNames: text('controller.listener.names') ?? '',
    interBrokerListenerName: text('inter.broker.listener.name') ?? text('security.inter.broker.protocol')!,
    hostName,
  }
}

/**
 * Returns the host for an inter-broker listener that is missing from `advertised.listeners`. Other machines need an
 * address for that listener, so the host that is advertised to clients is used. Kafka fails to start in this case.
 */
function interBrokerHost(advertised: ReadonlyMap<string, EndPoint> | null, { hostName }: ListenerTexts): string {
  const advertisedEndPoint = advertised?.values().find(({ host }) => !isEveryAddress(host))
  return hostName === null && advertisedEndPoint !== undefined ? advertisedEndPoint.host : 'localhost'
}

const NO_LISTENER =
  'Cannot use "listeners": it has only controller listeners; add a client listener, such as PLAINTEXT://:9092'

function resolve(
  endPoint: EndPoint,
  known: {
    advertised: ReadonlyMap<string, EndPoint> | null
    protocols: ReadonlyMap<string, SecurityProtocol>
    hostName: string | null
    unadvertisedHost: string
  },
  problems: string[],
): Listener | null {
  const { name, host, port } = endPoint
  const securityProtocol = known.protocols.get(name)
  if (securityProtocol === undefined) {
    problems.push(`Cannot use listener "${name}": "listener.security.protocol.map" defines no security protocol for it`)
    return null
  }
  const advertisedEndPoint = known.advertised === null ? endPoint : known.advertised.get(name)
  // A listener that is missing from `advertised.listeners` is still opened, and advertises its bind address.
  const advertisedHost = advertisedEndPoint === undefined ? host : advertisedEndPoint.host
  if (EVERY_ADDRESS.has(advertisedHost)) {
    const where = known.advertised === null ? 'listeners' : 'advertised.listeners'
    problems.push(
      `Cannot advertise ${advertisedHost} for listener "${name}" ("${where}"): no client can connect to it. ` +
        `Set advertised.listeners=${name}://<a host name or address that clients can reach>:${port}`,
    )
    return null
  }
  const reached =
    advertisedHost === ''
      ? advertisedEndPoint === undefined
        ? known.unadvertisedHost
        : known.hostName
      : advertisedHost
  if (reached === null) {
    problems.push(
      `Cannot advertise listener "${name}" without a host in a multi-machine cluster: ` +
        `set advertised.listeners=${name}://<a host name or address that clients and brokers can reach>:${port}`,
    )
    return null
  }
  return {
    name,
    securityProtocol,
    bindHost: host,
    bindPort: port,
    advertisedHost: reached,
    advertisedPort: advertisedEndPoint?.port ?? port,
  }
}

function advertisedEndPoints(texts: ListenerTexts, problems: string[]): ReadonlyMap<string, EndPoint> | null {
  if (texts.advertisedListeners === null) return null
  const found = endPoints('advertised.listeners', texts.advertisedListeners, problems)
  return new Map(found.map((endPoint) => [endPoint.name, endPoint]))
}

function checkAdvertisedNames(
  advertised: ReadonlyMap<string, EndPoint> | null,
  known: { bound: readonly EndPoint[]; controllerNames: ReadonlySet<string> },
  problems: string[],
): void {
  const names = new Set(known.bound.map((endPoint) => endPoint.name))
  for (const name of advertised?.keys() ?? []) {
    if (names.has(name) || known.controllerNames.has(name)) continue
    problems.push(`Cannot advertise listener "${name}": it is not in "listeners"`)
  }
}

function endPoints(key: string, text: string, problems: string[]): EndPoint[] {
  const found: EndPoint[] = []
  for (const item of items(text)) {
    const match = END_POINT.exec(item)
    const port = Number(match?.[4])
    if (match === null || port > 65535) {
      problems.push(`Cannot read "${item}" in "${key}": expected NAME://host:port, like PLAINTEXT://localhost:9092`)
      continue
    }
    const endPoint = { name: match[1]!.toUpperCase(), host: match[2] ?? match[3]!, port }
    if (found.some((other) => other.name === endPoint.name))
      problems.push(`Cannot use "${key}": ${endPoint.name} is listed twice`)
    else if (key === 'listeners' && port !== 0 && found.some((other) => collide(endPoint, other)))
      problems.push(`Cannot use "${key}": port ${port} is listed twice`)
    else found.push(endPoint)
  }
  return found
}

/**
 * As in Kafka, two listeners can use the same port only if one is on an IPv4 address and the other on an IPv6 address.
 */
function collide(one: EndPoint, other: EndPoint): boolean {
  if (one.port !== other.port) return false
  const hosts = [one.host, other.host]
  return !(hosts.some((host) => host.includes(':')) && hosts.some((host) => /^\d+(\.\d+){3}$/.test(host)))
}

function protocolMap(
  texts: ListenerTexts,
  controllerNames: ReadonlySet<string>,
  problems: string[],
): ReadonlyMap<string, SecurityProtocol> {
  const protocols = new Map<string, SecurityProtocol>()
  for (const item of items(texts.protocolMap)) {
    const [name, protocol, ...more] = item.split(':').map((part) => part.trim().toUpperCase())
    if (!name || more.length > 0 || !PROTOCOLS.includes(protocol ?? '')) {
      problems.push(
        `Cannot read "${item}" in "listener.security.protocol.map": expected NAME:PROTOCOL, where PROTOCOL is one of ${PROTOCOLS.join(', ')}`,
      )
      continue
    }
    protocols.set(name, protocol as SecurityProtocol)
  }
  // Each protocol name maps to itself by default. Kafka requires the map to list these identity entries too, but Ottla
  // does not, because `--listen` replaces the listeners that the map in the configuration file was written for.
  for (const name of PROTOCOLS) protocols.set(name, protocols.get(name) ?? (name as SecurityProtocol))
  // As in Kafka, the default map assigns PLAINTEXT to the controller listeners.
  if (!texts.protocolMapIsSet)
    for (const name of controllerNames) protocols.set(name, protocols.get(name) ?? 'PLAINTEXT')
  return protocols
}
