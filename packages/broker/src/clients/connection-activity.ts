/**
 * Records the requests of one connection in the table of clients. It keeps the connection's client at hand, so that a
 * request of a known client takes two lookups for each partition, and allocates nothing.
 *
 * A client that is denied a topic neither writes nor reads it, so it gets only an error.
 */

import { type Counter, truncatedText } from '@ottla/base'
import type { MetadataImage, TopicImage } from '@ottla/metadata'
import type { RequestOf } from '@ottla/protocol'
import { errorCode } from '@ottla/protocol'
import type { ReportOutOfRange } from '@ottla/protocol/apis/10072-report-out-of-range.ts'
import { BATCH_OVERHEAD, batchAttributes, batchProducerId, isTransactional } from '@ottla/protocol/records'
import type { ClientName, ClientTable, Entry, KnownClient, Role, RoleOrGroup } from './client-table.ts'

/** A longer client id, group id or topic name is cut to this length. Kafka's protocol allows 32 KB. */
export const NAME_LENGTH_MAX = 256
/** How often the topics of a fetch session are marked as read although they have no new records. */
const SESSION_INTERVAL_MS = 10_000

const READ: Role = { kind: 'read' }
const SHARE_READ: Role = { kind: 'share-read' }
const ERROR: Role = { kind: 'error' }
/** The roles of a producer, at the index `acks + 1`. */
const WRITES = [-1, 0, 1].map((acks) => ({
  plain: { kind: 'write', acks } as Role,
  idempotent: { kind: 'write', acks, isIdempotent: true } as Role,
  transactional: { kind: 'write', acks, isIdempotent: true, isTransactional: true } as Role,
}))

/** Every client gets these errors when a leader moves or a transaction ends. They would hide its real last error. */
const ROUTINE_ERRORS: ReadonlySet<number> = new Set(
  (
    [
      'NOT_LEADER_OR_FOLLOWER',
      'FENCED_LEADER_EPOCH',
      'UNKNOWN_LEADER_EPOCH',
      'OFFSET_NOT_AVAILABLE',
      'UNKNOWN_TOPIC_ID',
      'CONCURRENT_TRANSACTIONS',
    ] as const
  ).map(errorCode),
)

const TOPIC_DENIED = errorCode('TOPIC_AUTHORIZATION_FAILED')
const OUT_OF_RANGE = errorCode('OFFSET_OUT_OF_RANGE')
const UNKNOWN_PARTITION = errorCode('UNKNOWN_TOPIC_OR_PARTITION')

export type OutOfRangeFetch = RequestOf<typeof ReportOutOfRange>['fetches'][number]

/** What all connections of a broker share. */
export interface SharedActivity {
  readonly table: ClientTable
  readonly image: () => MetadataImage
  /** The accepted batches for replicated partitions, at the index `acks`, which is 0 or 1. */
  readonly unsafeWrites: readonly [Counter, Counter]
  readonly onOutOfRange: ((fetch: OutOfRangeFetch) => void) | undefined
}

interface WrittenBatch {
  /** Empty if the request identifies the topic by id. */
  readonly name: string
  readonly index: number
  readonly acks: number
  readonly records: Buffer | null
}

/** A request has either the name or the id of a topic. */
interface FetchedTopic {
  readonly topicId: string
  readonly topicName: string
  readonly readOffset?: number
}

interface FetchedLog {
  readonly topicName: string
  readonly index: number
  readonly logStartOffset: number
  readonly logEndOffset: number
}

interface SessionTopics {
  forEachTopic(visit: (partitions: unknown, nameOrId: string) => void): void
}

interface Reader {
  authorize(operation: 'read', type: 'topic', name: string): boolean
}

interface SharedRow {
  readonly topicId: string
  readonly row: { readonly errorCode: number; readonly records?: unknown }
}

export class ConnectionActivity {
  readonly name: ClientName
  /** The monotonic time at which the current request has arrived. */
  nowMs = 0
  readonly #shared: SharedActivity
  #client: KnownClient | null = null
  #isOpen = true
  #sessionMarkedMs = Number.NEGATIVE_INFINITY
  #sessionHasIds = false
  /** Set only while the topics of a session are marked. */
  #reader: Reader | null = null

  constructor(name: ClientName, shared: SharedActivity) {
    this.name = name
    this.#shared = shared
  }

  /** Called for each batch of a Produce request. `topic` is a string if the topic does not exist. */
  wrote(topic: TopicImage | string, { name, index, acks, records }: WrittenBatch, code: number): void {
    const topicName = typeof topic === 'string' ? name : topic.name
    if (topicName === '') return
    if (code !== 0) this.failed('Produce', topicName, code)
    if (code === TOPIC_DENIED) return
    const roles = WRITES[acks + 1]
    if (roles === undefined || records === null || records.length < BATCH_OVERHEAD) return
    const idempotent = isTransactional(batchAttributes(records, 0)) ? roles.transactional : roles.idempotent
    const entry = this.#use(batchProducerId(records, 0) < 0 ? roles.plain : idempotent, topicName)
    if (code !== 0 || typeof topic === 'string') return
    entry.add(records.length)
    if (acks >= 0 && (topic.partitions[index]?.replicas.length ?? 0) > 1) this.#shared.unsafeWrites[acks]!.add()
  }

  /**
   * Called when a consumer's Fetch begins. A response omits the partitions without news, so a consumer of an idle topic
   * would otherwise seem to have left.
   */
  fetches(session: SessionTopics, hasIds: boolean, reader: Reader): void {
    if (this.nowMs - this.#sessionMarkedMs < SESSION_INTERVAL_MS) return
    this.#sessionMarkedMs = this.nowMs
    this.#sessionHasIds = hasIds
    this.#reader = reader
    session.forEachTopic(this.#markRead)
    this.#reader = null
  }

  readonly #markRead = (_: unknown, nameOrId: string): void => {
    const topic = this.#sessionHasIds ? this.#nameOf(nameOrId) : nameOrId
    if (topic !== '' && this.#reader!.authorize('read', 'topic', topic)) this.#use(READ, topic)
  }

  /** Called for each partition in the response to a consumer's Fetch. */
  read({ topicId, topicName, readOffset }: FetchedTopic, bytes: number, code: number): void {
    const topic = topicName === '' ? this.#nameOf(topicId) : topicName
    if (topic === '') return
    if (code !== TOPIC_DENIED) this.#use(READ, topic).add(bytes)
    // The gateway checks each caller's permission by fetching a partition that cannot exist.
    const isProbe = code === UNKNOWN_PARTITION && this.#shared.image().topicsByName.has(topic)
    // An empty mirror finds the start of its source by fetching offset 0.
    const isFirstOfLink = code === OUT_OF_RANGE && readOffset === 0 && this.name.clientId.startsWith('ottla-link-')
    if (code !== 0 && !isProbe && !isFirstOfLink) this.failed('Fetch', topic, code)
  }

  /** Called when the leader of a partition answers a consumer with OFFSET_OUT_OF_RANGE. */
  outOfRange(log: FetchedLog, offset: number): void {
    const nearestOffset = Math.min(Math.max(offset, log.logStartOffset), log.logEndOffset)
    // The error also stands for an unknown leader epoch, and some clients find their start with a negative offset.
    if (offset === nearestOffset || offset < 0) return
    this.#shared.onOutOfRange?.({ ...this.name, topic: log.topicName, partition: log.index, offset, nearestOffset })
  }

  /** Called when a ShareFetch begins, with the partitions that it may read. */
  fetchesShared(groupId: string, partitions: readonly { readonly id: { readonly topicId: string } }[]): void {
    for (let i = 0; i < partitions.length; i++) {
      const topic = this.#nameOf(partitions[i]!.id.topicId)
      if (topic !== '') this.#use(SHARE_READ, topic)
      this.readsForGroup(groupId, topic)
    }
  }

  /** Called with the partitions in the response to a ShareFetch. */
  readShared(rows: readonly SharedRow[]): void {
    for (let i = 0; i < rows.length; i++) {
      const { topicId, row } = rows[i]!
      const topic = this.#nameOf(topicId)
      if (topic === '') continue
      const bytes = lengthOf(row.records as readonly { readonly length: number }[])
      if (row.errorCode !== TOPIC_DENIED) this.#use(SHARE_READ, topic).add(bytes)
      if (row.errorCode !== 0) this.failed('ShareFetch', topic, row.errorCode)
    }
  }

  readsForGroup(groupId: string, topic: string): void {
    if (topic !== '') this.#use(truncatedText(groupId, NAME_LENGTH_MAX), topic)
  }

  /** `topic` is empty if the error concerns no topic. */
  failed(api: string, topic: string, code: number): void {
    if (ROUTINE_ERRORS.has(code)) return
    const entry = this.#use(ERROR, topic)
    entry.errorCode = code
    entry.errorApi = api
  }

  throttled(throttleMs: number): void {
    const client = this.#client
    if (client === null) return
    client.throttledRequests++
    client.lastThrottleMs = throttleMs
    client.throttledAtMs = this.nowMs
  }

  closesIdle(nowMs: number): void {
    if (this.#client !== null) this.#client.closedIdleAtMs = nowMs
  }

  /** The connection no longer counts. A request that is still in flight is recorded nevertheless. */
  close(): void {
    if (this.#isOpen && this.#client !== null) this.#client.connections--
    this.#isOpen = false
  }

  #use(role: RoleOrGroup, topic: string): Entry {
    return this.#client?.use(role, topic, this) ?? this.#findOrAdd(role, topic)
  }

  /** The table may have dropped the client since the last request. It then creates the client anew. */
  #findOrAdd(role: RoleOrGroup, topic: string): Entry {
    const key = { role, topic: truncatedText(topic, NAME_LENGTH_MAX), nowMs: this.nowMs }
    const entry = this.#shared.table.findOrAdd(this.name, key)
    if (entry.client !== this.#client && this.#isOpen) entry.client.connections++
    this.#client = entry.client
    return entry
  }

  /** Returns an empty name if no topic has this id. */
  #nameOf(topicId: string): string {
    return this.#shared.image().topicsById.get(topicId)?.name ?? ''
  }
}

function lengthOf(parts: readonly { readonly length: number }[]): number {
  let bytes = 0
  for (let i = 0; i < parts.length; i++) bytes += parts[i]!.length
  return bytes
}
