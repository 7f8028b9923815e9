/**
 * Counts the connections of one broker, in total, by listener and by address, and refuses a new one beyond the limits. Owns the
 * addresses of hosts that have limits by their names, and what the metrics tell of clients that got in or not.
 */
import { Counter } from '@ottla/base'
import { type BrokerConfig, configForConnections } from '@ottla/config'
import { addressKey } from '../security/address-range.ts'
import { ConnectionRates } from './connection-rates.ts'

export class ConnectionLimits {
  readonly #addresses = new Map<string, string>()
  readonly rates = new ConnectionRates((host) => this.#addresses.get(host))
  readonly #byAddress = new Map<string, number>()
  readonly #byListener = new Map<string, number>()
  /** What became of clients since the start. */
  readonly outcomes = { logins: new Counter(), refusedLogins: new Counter(), refused: new Counter() }
  #count = 0
  #lastId = 0

  get count(): number {
    return this.#count
  }

  newId(): number {
    return ++this.#lastId
  }

  /**
   * Counts a new connection and returns null, or returns the reason why it is refused. As in Kafka, `max.connections` limits
   * each listener and all listeners together. If brokers connect through their own listener, its connections are limited
   * alone: otherwise clients could use up all connections, and replicas would fall out of sync.
   */
  admit(address: string, given: BrokerConfig, listener: string): string | null {
    const full = this.fullBecause(given, listener)
    if (full !== null) return full
    const config = configForConnections(given)
    const ofAddress = this.#byAddress.get(address) ?? 0
    const ofListener = this.#byListener.get(listener) ?? 0
    const perIpMax = this.#exceptionFor(address, config) ?? config.connectionsPerIpMax
    if (ofAddress >= perIpMax) return `max.connections.per.ip=${perIpMax} are open from it`
    this.#count++
    this.#byAddress.set(address, ofAddress + 1)
    this.#byListener.set(listener, ofListener + 1)
    return null
  }

  /** The reason why the listener takes no further connection from anywhere, or null. */
  fullBecause(given: BrokerConfig, listener: string): string | null {
    const { connectionsMax } = configForConnections(given)
    const ofListener = this.#byListener.get(listener) ?? 0
    const ownMax = given.listenerConnectionsMax(listener)
    if (ofListener >= ownMax) return `listener.name.${listener.toLowerCase()}.max.connections=${ownMax} are open`
    const isApart = given.isOnlyForBrokers(listener)
    // Its own limit may also be the higher one.
    if (isApart && Number.isFinite(ownMax)) return null
    return (isApart ? ofListener : this.#count) >= connectionsMax ? `max.connections=${connectionsMax} are open` : null
  }

  /** How many connections are open beyond `max.connections`: it may have become lower, and brokers may take more. */
  excess(config: BrokerConfig): number {
    return Math.max(0, this.#count - configForConnections(config).connectionsMax)
  }

  /**
   * Finds the address of each host that has a limit by its name. As in Kafka, a change of the settings finds them again.
   * Returns the hosts that have no address: their limits have no effect. Where `addressOf` rejects, a host keeps the one it had.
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
    // An IPv6 address can be written in several forms.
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
