/**
 * The bounded table of what clients have done on this broker. It has one entry for each client, role and topic, and
 * knows nothing of requests. `fair-entries.ts` decides which entries to drop.
 */
import { hash } from 'node:crypto'
import { FairEntries, isExpired, type User } from './fair-entries.ts'

/** A rate is the average of the current window and the one before it. */
const RATE_WINDOW_MS = 10_000
/** A shorter span would turn a client's first batch into an enormous rate. */
const RATE_SPAN_MS_MIN = 1_000

/** What distinguishes one client from another. The caller limits the length of each text. */
export interface ClientName {
  readonly principal: string
  readonly clientId: string
  readonly address: string
  readonly softwareName: string
  readonly softwareVersion: string
}

/** What a client does with a topic. Roles are compared by identity. */
export interface Role {
  readonly kind: 'write' | 'read' | 'share-read' | 'error'
  readonly acks?: number
  readonly isIdempotent?: boolean
  readonly isTransactional?: boolean
}

/** A string is the id of a group for which the client reads the topic. */
export type RoleOrGroup = Role | string

/** A monotonic time. It is passed inside an object, because V8 would allocate a fractional number that is an argument. */
export interface Moment {
  readonly nowMs: number
}

export class KnownClient {
  readonly key: string
  readonly name: ClientName
  readonly user: User<Entry>
  /** The entries by role and topic. It is empty once the table has dropped the client. */
  readonly roles = new Map<RoleOrGroup, Map<string, Entry>>()
  connections = 0
  throttledRequests = 0
  lastThrottleMs = 0
  throttledAtMs = Number.NEGATIVE_INFINITY
  closedIdleAtMs = Number.NEGATIVE_INFINITY

  constructor(key: string, name: ClientName, user: User<Entry>) {
    this.key = key
    this.name = name
    this.user = user
  }

  /** Returns the entry, marked as used, or undefined if the table does not have it. Allocates nothing. */
  use(role: RoleOrGroup, topic: string, { nowMs }: Moment): Entry | undefined {
    const entry = this.roles.get(role)?.get(topic)
    if (entry === undefined) return undefined
    // A long poll ends after later requests of the client's other connections.
    if (nowMs > entry.lastMs) entry.lastMs = nowMs
    this.user.used(entry)
    return entry
  }
}

interface EntryKey {
  readonly role: RoleOrGroup
  readonly topic: string
}

export class Entry {
  readonly client: KnownClient
  readonly role: RoleOrGroup
  readonly topic: string
  /** Increases with each new entry, and is the cursor of a listing. */
  readonly serial: number
  readonly firstMs: number
  /** Without an initial number, V8 would allocate each new value. */
  lastMs = 0
  bytes = 0
  errorCode = 0
  errorApi = ''
  older: Entry | null = null
  newer: Entry | null = null
  #window = 0
  #windowBytes = 0
  #previousBytes = 0

  constructor(client: KnownClient, { role, topic, serial, nowMs }: EntryKey & Moment & { readonly serial: number }) {
    this.client = client
    this.role = role
    this.topic = topic
    this.serial = serial
    this.firstMs = nowMs
    this.lastMs = nowMs
  }

  get user(): User<Entry> {
    return this.client.user
  }

  /** Counts bytes at the time of the last use. */
  add(bytes: number): void {
    const window = Math.floor(this.lastMs / RATE_WINDOW_MS)
    if (window !== this.#window) {
      this.#previousBytes = window === this.#window + 1 ? this.#windowBytes : 0
      this.#windowBytes = 0
      this.#window = window
    }
    this.#windowBytes += bytes
    this.bytes += bytes
  }

  /** The rate of the last 10 to 20 seconds. At 47 s, for example, it is that of the span from 30 s to 47 s. */
  bytesPerSecond(nowMs: number): number {
    const window = Math.floor(nowMs / RATE_WINDOW_MS)
    if (window > this.#window + 1) return 0
    const bytes = this.#windowBytes + (window === this.#window ? this.#previousBytes : 0)
    const spanMs = nowMs - Math.max(this.firstMs, (window - 1) * RATE_WINDOW_MS)
    return (bytes * 1000) / Math.max(spanMs, RATE_SPAN_MS_MIN)
  }
}

export class ClientTable {
  readonly #fair: FairEntries<Entry>
  readonly #clients = new Map<string, KnownClient>()
  /** In the order of their serial numbers. */
  readonly #entries = new Set<Entry>()
  #lastSerial = 0

  constructor(entriesMax: number) {
    this.#fair = new FairEntries(entriesMax, (entry) => this.#forget(entry))
  }

  /** The latest time at which any evicted entry was used. */
  get evictedMs(): number {
    return this.#fair.evictedMs
  }

  /** Returns the entry, marked as used. Adds it if it is missing, which may evict another one. */
  findOrAdd(name: ClientName, { role, topic, nowMs }: EntryKey & Moment): Entry {
    this.#fair.expireIfDue(nowMs)
    const client = this.#clientOf(name)
    const known = client.use(role, topic, { nowMs })
    if (known !== undefined) return known
    const entry = new Entry(client, { role, topic, serial: ++this.#lastSerial, nowMs })
    client.roles.set(role, (client.roles.get(role) ?? new Map<string, Entry>()).set(topic, entry))
    this.#entries.add(entry)
    this.#fair.add(entry)
    return entry
  }

  /** Yields the entries whose serial number is above `cursor`, in that order. */
  *after(cursor: number, { nowMs }: Moment): Generator<Entry, void, void> {
    this.#fair.expire(nowMs)
    for (const entry of this.#entries) if (entry.serial > cursor && !isExpired(entry, nowMs)) yield entry
  }

  /** Returns the groups for which the client has read the topic. */
  groupsOf(name: ClientName, topic: string): string[] {
    const roles = [...(this.#clients.get(keyOf(name))?.roles ?? [])]
    return roles.flatMap(([role, topics]) => (typeof role === 'string' && topics.has(topic) ? [role] : []))
  }

  #clientOf(name: ClientName): KnownClient {
    const key = keyOf(name)
    const known = this.#clients.get(key)
    if (known !== undefined) return known
    const client = new KnownClient(key, name, this.#fair.userOf(name.principal))
    this.#clients.set(key, client)
    return client
  }

  #forget(entry: Entry): void {
    const { client, role, topic } = entry
    const topics = client.roles.get(role)!
    topics.delete(topic)
    if (topics.size === 0) client.roles.delete(role)
    if (client.roles.size === 0) this.#clients.delete(client.key)
    this.#entries.delete(entry)
  }
}

function keyOf({ principal, clientId, address, softwareName, softwareVersion }: ClientName): string {
  // The names themselves would double the memory of a client with long names.
  return hash('sha256', JSON.stringify([principal, clientId, address, softwareName, softwareVersion]), 'base64')
}
