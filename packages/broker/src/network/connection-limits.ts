/**
 * Counts the connections of one broker in total, per listener and per address, and refuses new connections above the
 * limits. It also holds the resolved addresses for limits that are configured by host name, and the connection and
 * authentication counters.
 */
import { addressKey, Counter } from '@ottla/base'
import { type BrokerConfig, configForConnections } from '@ottla/config'
import { ConnectionRates } from './connection-rates.ts'

export class ConnectionLimits {
  readonly #addresses = new Map<string, string>()
  readonly rates = new ConnectionRates((host) => this.#addresses.get(host))
  readonly #byAddress = new Map<string, number>()
  readonly #byListener = new Map<string, number>()
  /** Connection and authentication outcomes since startup. */
  readonly outcomes = { logins: new Counter(), failedLogins: new Counter(), refused: new Counter() }
  /** The connections that the broker has closed because of a limit, by reason. */
  readonly closed = {
    idle: new Counter(),
    authentication_timeout: new Counter(),
    stalled_request: new Counter(),
    unread_responses: new Counter(),
    max_connections: new Counter(),
  }
  #count = 0
  #lastId = 0

  get count(): number {
    return this.#count
  }

  /** Whether a connection is open on a listener that serves clients. */
  hasClients(config: BrokerConfig): boolean {
    return this.#byListener.entries().some(([listener, count]) => count > 0 && !config.isOnlyForBrokers(listener))
  }

  newId(): number {
    return ++this.#lastId
  }

  /**
   * Counts a new connection and returns null, or returns the reason for refusing it. As in Kafka, `max.connections`
   * limits each listener and all listeners together. A dedicated inter-broker listener has a separate limit, because
   * clients could otherwise exhaust the connections and cause replicas to drop out of the ISR.
   */
  admit(address: string, given: BrokerConfig, listener: string): string | null {
    const full = this.limitReachedReason(given, listener)
    if (full !== null) return full
    const config = configForConnections(given)
    const ofAddress = this.#byAddress.get(address) ?? 0
    const ofListener = this.#byListener.get(listener) ?? 0
    const perIpMax = this.#exceptionFor(address, config) ?? config.connectionsPerIpMax
    if (ofAddress >= perIpMax) return `max.connections.per.ip=${perIpMax} reached`
    this.#count++
    this.#byAddress.set(address, ofAddress + 1)
    this.#byListener.set(listener, ofListener + 1)
    return null
  }

  /** Returns the reason if the listener is full, regardless of the client's address. Otherwise returns null. */
  limitReachedReason(given: BrokerConfig, listener: string): string | null {
    const { connectionsMax } = configForConnections(given)
    const ofListener = this.#byListener.get(listener) ?? 0
    const ownMax = given.listenerConnectionsMax(listener)
    if (ofListener >= ownMax) return `listener.name.${listener.toLowerCase()}.max.connections=${ownMax} reached`
    const isApart = given.isProtectedListener(listener)
    // The inter-broker listener's own limit may exceed the broker-wide limit.
    if (isApart && Number.isFinite(ownMax)) return null
    return (isApart ? ofListener : this.#count) >= connectionsMax ? `max.connections=${connectionsMax} reached` : null
  }

  /**
   * Returns the number of open connections in excess of `max.connections`. An excess occurs if the limit was lowered,
   * or if inter-broker connections have exceeded the limit.
   */
  excess(config: BrokerConfig): number {
    return Math.max(0, this.#count - configForConnections(config).connectionsMax)
  }

  /**
   * Resolves each host name that has a connection limit. As in Kafka, the names are resolved again after a
   * configuration change. Returns the hosts that have no address, whose limits therefore have no effect. If `addressOf`
   * rejects, the host keeps its previous address.
   */
  async learnHosts(config: BrokerConfig, addressOf: (host: string) => Promise<string>): Promise<string[]> {
    const unknown: string[] = []
    for (const host of [...config.connectionsPerIpMaxOverrides.keys(), ...this.rates.hosts]) {
      const address = await addressOf(host).catch(() => this.#addresses.get(host))
      if (address === undefined) unknown.push(host)
      else this.#addresses.set(host, address)
    }
    return unknown
  }

  #exceptionFor(address: string, { connectionsPerIpMaxOverrides: limits }: BrokerConfig): number | undefined {
    const known = limits.get(address)
    if (known !== undefined || limits.size === 0) return known
    // Normalize the address, because an IPv6 address can be written in several forms.
    const key = addressKey(address)
    return limits.entries().find(([host]) => addressKey(this.#addresses.get(host) ?? host) === key)?.[1]
  }

  left(address: string, listener: string): void {
    this.#count--
    this.#byListener.set(listener, this.#byListener.get(listener)! - 1)
    const ofAddress = this.#byAddress.get(address)! - 1
    if (ofAddress === 0) this.#byAddress.delete(address)
    else this.#byAddress.set(address, ofAddress)
  }
}
