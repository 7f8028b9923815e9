/**
 * Metadata store faults: the store is unreachable from one broker, is down or slow for all brokers, or expires the
 * session of a live broker. This file also injects clock skew.
 */
import type { Fault, FaultHost } from './fault.ts'

const SLOW_STORE_MS_MAX = 400
const CONGESTION_MS_MAX = 800
/** Each follower sends at least one fetch in this period. */
const FETCH_PERIOD_MS = 550
/**
 * The maximum stall. It is below two seconds, because a broker that has had no session for that long rejects client
 * requests.
 */
const STALL_MS_MAX = 1_500
const DOWN_MS_MAX = 6000
/**
 * The maximum skew of each clock. Two clocks must differ by less than an hour, because records further in the future
 * are rejected, as in Kafka.
 */
const CLOCK_OFF_MS_MAX = 25 * 60_000

export class StoreFaults {
  readonly #host: FaultHost
  readonly #clientOffsets = new Map<string, number>()
  readonly #offsets = new Map<number, number>()

  constructor(host: FaultHost) {
    this.#host = host
  }

  get all(): readonly Fault[] {
    return [
      ['store-partition', (id) => this.#partition(id)],
      ['lost-lease', (id) => this.loseLease(id)],
      ['replaced-unawares', (id) => this.#replaceUnawares(id)],
      ['replaced-during-stall', (id) => this.#replaceDuringStall(id)],
      ['store-outage', () => this.#down()],
      ['slow-store', () => this.#slow()],
      ['broker-clock', (id) => this.#jumpClock(id)],
      ['client-clock', () => this.#jumpClientClock()],
    ]
  }

  loseLease(id: number): void {
    if (!this.#host.cluster.loseLease(id)) return
    this.#host.events.count('lease lost')
    this.#host.log(`broker ${id} loses its lease`)
  }

  #partition(id: number): void {
    const { cluster, events, log, later } = this.#host
    if (cluster.serving(id) === null) return
    events.count('store cut')
    cluster.partitionFromStore(id)
    const endMs = later(() => cluster.healToStore(id))
    log(`broker ${id} cannot reach the metadata store until ${endMs}`)
  }

  /**
   * The store expires the broker's session, and the broker keeps running with stale leader metadata. In half of the
   * cases the cause is congestion, which also delays traffic from the other brokers.
   */
  #replaceUnawares(id: number): void {
    const { cluster, random, after, later } = this.#host
    if (cluster.serving(id) === null) return
    const isCongested = random.below(2) === 0
    for (const other of cluster.ids.filter((other) => isCongested && other !== id)) {
      cluster.network.slow(`broker-${other}`, `broker-${id}`, CONGESTION_MS_MAX)
      after(2 * CONGESTION_MS_MAX, () => later(() => cluster.network.heal(`broker-${other}`, `broker-${id}`)))
    }
    after(isCongested ? random.below(CONGESTION_MS_MAX) : 0, () => {
      this.#partition(id)
      this.loseLease(id)
    })
  }

  /**
   * Like `#replaceUnawares`, but traffic from the other brokers stalls in the network and arrives only after a new
   * leader is elected.
   */
  #replaceDuringStall(chosenId: number): void {
    const { cluster, random, after, log, pick } = this.#host
    // Prefer a coordinator, because coordinators depend most on follower fetches to confirm their leadership.
    const partitions = cluster.image.topicsByName.get('__consumer_offsets')?.partitions ?? []
    const coordinators = partitions.map(({ leader }) => leader).filter((leader) => leader >= 0)
    const id = coordinators.length > 0 ? pick(coordinators) : chosenId
    if (cluster.serving(id) === null) return
    const senders = cluster.ids.filter((other) => other !== id).map((other) => `broker-${other}`)
    const stallMs = FETCH_PERIOD_MS + random.below(STALL_MS_MAX)
    after(FETCH_PERIOD_MS, () => {
      cluster.partitionFromStore(id)
      this.loseLease(id)
    })
    const endMs = after(stallMs, () => {
      for (const sender of senders) cluster.network.heal(sender, `broker-${id}`)
    })
    const leftMs = (): number => Math.max(0, endMs - cluster.time.monotonicMs())
    for (const sender of senders) cluster.network.delay(sender, `broker-${id}`, leftMs)
    after(stallMs + FETCH_PERIOD_MS, () => cluster.healToStore(id))
    log(`traffic from other brokers to broker ${id} stalls until ${endMs}, and its leaderships move meanwhile`)
  }

  #down(): void {
    const { cluster, events, log, later } = this.#host
    events.count('store down')
    cluster.storeIsDown(true)
    const endMs = later(() => cluster.storeIsDown(false), DOWN_MS_MAX)
    log(`the store is down until ${endMs}`)
  }

  #slow(): void {
    const { cluster, events, log, later } = this.#host
    events.count('slow store')
    cluster.slowStore(SLOW_STORE_MS_MAX)
    const endMs = later(() => cluster.slowStore(0))
    log(`the store is slow until ${endMs}`)
  }

  #jumpClock(id: number): void {
    const offMs = this.#wrong()
    const byMs = offMs - (this.#offsets.get(id) ?? 0)
    this.#offsets.set(id, offMs)
    this.#host.cluster.jumpClock(id, byMs)
    this.#jumped(`broker ${id}`, byMs)
  }

  #jumpClientClock(): void {
    // Skip this fault if no client is running.
    if (this.#host.cluster.clients.hosts.length === 0) return
    const host = this.#host.pick(this.#host.cluster.clients.hosts)
    const offMs = this.#wrong()
    const byMs = offMs - (this.#clientOffsets.get(host) ?? 0)
    this.#clientOffsets.set(host, offMs)
    this.#host.cluster.clients.jumpClock(host, byMs)
    this.#jumped(host, byMs)
  }

  #jumped(name: string, byMs: number): void {
    this.#host.events.count(byMs < 0 ? 'clock back' : 'clock ahead')
    this.#host.log(`the clock of ${name} jumps by ${byMs} ms`)
  }

  /** Returns a random clock skew. Small and large skews are equally likely. */
  #wrong(): number {
    const offMsMax = this.#host.pick([2_000, CLOCK_OFF_MS_MAX])
    return this.#host.random.below(2 * offMsMax) - offMsMax
  }
}
