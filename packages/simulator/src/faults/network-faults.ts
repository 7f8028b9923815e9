/**
 * Network faults: partitions, latency, connection resets, and responses that are lost after the request was executed.
 */
import type { Fault, FaultHost } from './fault.ts'

const SLOW_MS_MAX = 300
/** How long responses are held back before the connection is reset. */
const HOLD_MS_MAX = 400

export class NetworkFaults {
  readonly #host: FaultHost

  constructor(host: FaultHost) {
    this.#host = host
  }

  get all(): readonly Fault[] {
    // Skip client faults if no client is running.
    const ifClients = (inject: (id: number) => void) => (id: number) => {
      if (this.#host.cluster.clients.hosts.length > 0) inject(id)
    }
    return [
      ['broker-partition', (id) => this.#partition(broker(id), this.#otherBroker(id))],
      ['isolation', (id) => this.#isolate(id)],
      ['client-partition', ifClients((id) => this.#partition(...this.#eitherWay(id)))],
      ['slow-broker-link', (id) => this.#slow(broker(id), this.#otherBroker(id))],
      ['slow-client-link', ifClients((id) => this.#slow(...this.#eitherWay(id)))],
      ['lost-client-responses', ifClients((id) => this.#loseResponses(id, this.#client()))],
      ['lost-broker-responses', (id) => this.#loseResponses(id, this.#otherBroker(id))],
      ['connection-reset', (id) => this.#reset(id)],
    ]
  }

  #partition(from: string, to: string): void {
    const { cluster, events, random, log, later } = this.#host
    const isOneWay = random.below(2) === 0
    events.count(isOneWay ? 'one-way cut' : 'cut')
    if (isOneWay) cluster.network.cutOneWay(from, to)
    else cluster.network.cut(from, to)
    const endMs = later(() => cluster.network.heal(from, to))
    log(`${from} ${isOneWay ? 'does not reach' : 'is cut off from'} ${to} until ${endMs}`)
  }

  /**
   * Isolates the broker from the other brokers and the metadata store, but not from its clients. The links heal one by
   * one.
   */
  #isolate(id: number): void {
    const { cluster, events, log, later } = this.#host
    events.count('isolation')
    cluster.partitionFromStore(id)
    const endsMs = [later(() => cluster.healToStore(id))]
    for (const other of cluster.ids.filter((other) => other !== id)) {
      cluster.network.cut(broker(id), broker(other))
      endsMs.push(later(() => cluster.network.heal(broker(id), broker(other))))
    }
    log(`${broker(id)} is partitioned from the store and from each other broker until ${endsMs.join(', ')}`)
  }

  #slow(from: string, to: string): void {
    const { cluster, events, log, later } = this.#host
    events.count('slow way')
    cluster.network.slow(from, to, SLOW_MS_MAX)
    const endMs = later(() => cluster.network.heal(from, to))
    log(`traffic from ${from} to ${to} is delayed until ${endMs}`)
  }

  /** Drops the responses to requests that the broker has executed. The sender sees a connection reset and retries. */
  #loseResponses(id: number, sender: string): void {
    const { cluster, events, random, log, after } = this.#host
    events.count('lost answers')
    cluster.network.cutOneWay(broker(id), sender)
    const endMs = after(1 + random.below(HOLD_MS_MAX), () => {
      cluster.network.reset(broker(id), sender)
      cluster.network.heal(broker(id), sender)
    })
    log(`responses from ${broker(id)} to ${sender} are dropped until ${endMs}, and then the connections are reset`)
  }

  /** Resets all of the broker's connections at once, as a firewall restart would. */
  #reset(id: number): void {
    const { cluster, events, log } = this.#host
    events.count('reset')
    const brokers = cluster.ids.filter((other) => other !== id).map(broker)
    for (const other of [...brokers, ...cluster.clients.hosts]) cluster.network.reset(broker(id), other)
    log(`the connections of ${broker(id)} are reset`)
  }

  #otherBroker(id: number): string {
    return broker(this.#host.pick(this.#host.cluster.ids.filter((other) => other !== id)))
  }

  #client(): string {
    return this.#host.pick(this.#host.cluster.clients.hosts)
  }

  #eitherWay(id: number): [from: string, to: string] {
    const client = this.#client()
    return this.#host.random.below(2) === 0 ? [broker(id), client] : [client, broker(id)]
  }
}

function broker(id: number): string {
  return `broker-${id}`
}
