/**
 * Owns the share session of a member with one broker: one request after another, each with the acknowledgements that have come together
 * since the last. The broker gives records while the program has none; otherwise the session only acknowledges.
 *
 * A session has an epoch, which counts the requests. After an error a new session begins. The member keeps the records that it has, unless
 * the connection was lost: then the broker gives them to others.
 */
import { type Deferred, deferred } from '@ottla/base/deferred.ts'
import { ShareFetch } from '@ottla/protocol/apis/78-share-fetch.ts'
import { ShareAcknowledge } from '@ottla/protocol/apis/79-share-acknowledge.ts'
import type { RequestInputOf, ResponseOf } from '@ottla/protocol/codec.ts'
import { type ErrorName, errorName, ProtocolError } from '@ottla/protocol/errors.ts'
import {
  BATCH_MALFORMED,
  batchAttributes,
  batchLastOffset,
  checkCrc,
  isControl,
  nextBatchAt,
} from '@ottla/protocol/records/batch.ts'
import type { Client } from '../../client.ts'
import type { Lane } from '../../connections.ts'
import { backoffMs } from '../../retry.ts'
import { WakeableSleep } from '../group/wakeable-sleep.ts'
import { SingleRecords } from '../single-records.ts'
import { type AcknowledgedPlace, Acknowledgements } from './acknowledgements.ts'
import type { SharedPartition } from './share-membership.ts'
import { ACKNOWLEDGE_TYPES, ShareRecord } from './share-record.ts'

/** How long a member has a record for itself. */
export interface Lock {
  readonly lockMs: number
  /** By the client's clock. It is not later than at the broker. */
  readonly endMs: number
}

export interface ShareSessionOptions {
  readonly client: Client
  readonly nodeId: number
  readonly groupId: string
  readonly memberId: string
  readonly recordsMax: number
  /** The partitions that the member reads from this broker. */
  readonly partitions: () => readonly SharedPartition[]
  /** Whether the program waits for records. */
  readonly isWanted: () => boolean
  readonly onRecords: (records: readonly ShareRecord[], lock: Lock) => void
  /** The locks of these records have begun anew. */
  readonly onRenewed: (records: ReadonlySet<ShareRecord>, lock: Lock) => void
  /** The metadata names another leader, or has to be asked for one. */
  readonly onMoved: () => void
  /** Others get the records that the member has from this broker, of one partition or of all. */
  readonly onLost: (place: AcknowledgedPlace | null) => void
  /** Records were not acknowledged: the group delivers them again. */
  readonly onRefused: (error: Error) => void
}

/** How long a broker waits for records, in ms. */
const WAIT_MS = 500
const BYTES_MAX = 16 * 1024 * 1024
/** A session without work looks again after this time, in ms. It is woken when there is some. */
const IDLE_MS = 1_000
const FINAL_EPOCH = -1
const EPOCH_MAX = 2_147_483_647

/** The broker has another session, or none. Acknowledgements count in the next one. */
const SESSION_ERRORS: ReadonlySet<ErrorName> = new Set([
  'SHARE_SESSION_NOT_FOUND',
  'INVALID_SHARE_SESSION_EPOCH',
  'SHARE_SESSION_LIMIT_REACHED',
])

/** Another broker leads the partition, and does not know who has its records. */
const LEADER_ERRORS: ReadonlySet<ErrorName> = new Set(['NOT_LEADER_OR_FOLLOWER', 'FENCED_LEADER_EPOCH'])

type FetchedTopics = ResponseOf<typeof ShareFetch>['responses']

export class ShareSession {
  readonly #options: ShareSessionOptions
  readonly #lane: Lane
  readonly #due: WakeableSleep
  #epoch = 0
  /** The partitions that the broker knows of, by `keyOf`. */
  #known = new Map<string, AcknowledgedPlace>()
  #acknowledgements = new Acknowledgements()
  #renewals: Renewal[] = []
  /** When the last request was sent. */
  #sentMs = 0
  /** How often the program has said something about a record. */
  #saidCount = 0
  /** How much of it was sent. */
  #sentCount = 0
  #flushes: Flush[] = []
  #flushedCount = 0
  /** What was not stored since the last flush. */
  #refused: Refused | null = null
  #failures = 0

  constructor(options: ShareSessionOptions) {
    this.#options = options
    const { connections, ports } = options.client
    this.#lane = connections.newLane('reader')
    this.#due = new WakeableSleep(ports.timers)
  }

  wake(): void {
    this.#due.wake()
  }

  /**
   * Resolves after the request during which `stop` aborts. `cut` ends also that. Rejects with DecompressionError; other errors are overcome,
   * or told to `onRefused`.
   */
  async run({ stop: signal, cut }: { readonly stop: AbortSignal; readonly cut: AbortSignal }): Promise<void> {
    const { backoff, ports } = this.#options.client
    while (!signal.aborted) {
      const hasWorked = await this.#turn(cut)
      const againMs = backoffMs(Math.max(1, this.#failures), { backoff, random: ports.random })
      if (this.#failures > 0) await this.#due.sleep(againMs, signal).catch(() => undefined)
      else if (!hasWorked) await this.#due.sleep(IDLE_MS, signal).catch(() => undefined)
    }
  }

  /** Resolves when everything that was said since the last flush is stored. Rejects if a part of it may not be. */
  flush(): Promise<void> {
    const flushed = deferred<void>()
    this.#flushes.push({ from: this.#flushedCount, until: this.#saidCount, flushed })
    this.#flushedCount = this.#saidCount
    this.wake()
    return flushed.promise
  }

  /** Call it when `run` has ended. The broker gives all records that are not acknowledged to others. */
  async end({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const { client } = this.#options
    try {
      if (this.#epoch > 0) await this.#acknowledge(FINAL_EPOCH, signal)
    } finally {
      client.connections.closeLane(this.#lane)
    }
  }

  /** False if there was nothing to do. */
  async #turn(signal: AbortSignal): Promise<boolean> {
    const { partitions, isWanted } = this.#options
    const wanted = isWanted() ? partitions() : []
    const isSilent = this.#acknowledgements.isEmpty
    if (isSilent && wanted.length === 0) {
      this.#answer(this.#flushes.splice(0))
      return false
    }
    // A new session cannot begin with acknowledgements, and renewals come without a fetch.
    const isFetch = this.#epoch === 0 || (wanted.length > 0 && !this.#acknowledgements.hasRenewals)
    if (isFetch)
      await this.#fetch(partitions(), { recordsMax: wanted.length > 0 ? this.#options.recordsMax : 0, signal })
    else await this.#acknowledge(this.#epoch, signal)
    return true
  }

  async #fetch(
    partitions: readonly SharedPartition[],
    { recordsMax, signal }: { readonly recordsMax: number; readonly signal: AbortSignal },
  ): Promise<void> {
    const isNew = this.#epoch === 0
    if (isNew) this.#known.clear()
    const now = new Map(partitions.map((one) => [keyOf(one), one]))
    const said = isNew ? null : this.#take()
    const added = partitions.filter((one) => !this.#known.has(keyOf(one)))
    // Acknowledgements add their partition to the session. Unless it is forgotten again, the broker locks records that no handler gets.
    const named = new Map(this.#known)
    for (const { place } of said?.acknowledgements.batches() ?? []) named.set(keyOf(place), place)
    const forgotten = [...named].filter(([key]) => !now.has(key)).map(([, place]) => place)
    const request: RequestInputOf<typeof ShareFetch> = {
      ...this.#identity(this.#epoch),
      maxWaitMs: recordsMax > 0 ? WAIT_MS : 0,
      minBytes: 1,
      maxBytes: BYTES_MAX,
      maxRecords: recordsMax,
      batchSize: Math.max(1, recordsMax),
      topics: topicsOf(added, said),
      forgottenTopicsData: byTopic(forgotten, ({ partition }) => partition),
    }
    const answer = await this.#send(said, signal, (connection) => connection.request(ShareFetch, request, { signal }))
    if (answer === null) return
    this.#known = new Map(now)
    this.#settle(said, answer.responses, ({ acknowledgeErrorCode }) => acknowledgeErrorCode)
    this.#deliver(answer.responses, { lock: this.#lockOf(answer), partitions: now })
  }

  async #acknowledge(epoch: number, signal: AbortSignal): Promise<void> {
    const isRenewAck = this.#acknowledgements.hasRenewals
    const said = this.#take()
    const request = { ...this.#identity(epoch), isRenewAck, topics: topicsOf([], said) }
    const versions = isRenewAck ? { versionMin: 2 } : {}
    const answer = await this.#send(said, signal, (connection) =>
      connection.request(ShareAcknowledge, request, { ...versions, signal }),
    )
    if (answer === null) return
    const refused = this.#settle(said, answer.responses, ({ errorCode }) => errorCode)
    const renewed = said.renewals.filter(({ place }) => !refused.has(keyOf(place))).map(({ record }) => record)
    if (renewed.length > 0) this.#options.onRenewed(new Set(renewed), this.#lockOf(answer))
  }

  #lockOf({ acquisitionLockTimeoutMs: lockMs }: { readonly acquisitionLockTimeoutMs: number }): Lock {
    return { lockMs, endMs: this.#sentMs + lockMs }
  }

  /** Null if the request has failed as a whole. */
  async #send<Answer extends { readonly errorCode: number; readonly errorMessage: string | null }>(
    said: Said | null,
    signal: AbortSignal,
    send: (connection: Awaited<ReturnType<Client['connections']['to']>>) => Promise<Answer>,
  ): Promise<Answer | null> {
    const { client, nodeId } = this.#options
    try {
      const connection = await client.connections.to(nodeId, this.#lane, { signal })
      this.#sentMs = client.ports.clock.monotonicMs()
      const answer = await send(connection)
      const error = errorName(answer.errorCode)
      if (error !== 'NONE') throw new ProtocolError(error, answer.errorMessage ?? undefined)
      this.#epoch = this.#epoch === EPOCH_MAX ? 1 : this.#epoch + 1
      this.#failures = 0
      return answer
    } catch (error) {
      this.#epoch = 0
      this.#failures++
      this.#options.onMoved()
      const isRepeated = error instanceof ProtocolError && SESSION_ERRORS.has(error.error)
      if (!(error instanceof ProtocolError) || error.error === 'SHARE_SESSION_NOT_FOUND') this.#options.onLost(null)
      if (!isRepeated) this.#refuse(said ?? this.#take(), error as Error)
      else if (said !== null) this.#sayAgain(said)
      return null
    }
  }

  #identity(shareSessionEpoch: number) {
    const { groupId, memberId } = this.#options
    return { groupId, memberId, shareSessionEpoch }
  }

  #take(): Said {
    const [from, until] = [this.#sentCount, this.#saidCount]
    const [acknowledgements, renewals, flushes] = [this.#acknowledgements, this.#renewals, this.#flushes]
    this.#acknowledgements = new Acknowledgements()
    this.#renewals = []
    this.#sentCount = until
    this.#flushes = []
    return { from, until, acknowledgements, renewals, flushes }
  }

  /** What was said since then is newer. */
  #sayAgain({ from, acknowledgements, renewals, flushes }: Said): void {
    acknowledgements.addAll(this.#acknowledgements)
    this.#acknowledgements = acknowledgements
    this.#renewals.unshift(...renewals)
    this.#sentCount = from
    this.#flushes.unshift(...flushes)
  }

  #refuse({ from, until, acknowledgements, flushes }: Said, error: Error): void {
    if (!acknowledgements.isEmpty) {
      this.#options.onRefused(error)
      this.#refused = { from: this.#refused?.from ?? from, until, error: this.#refused?.error ?? error }
    }
    this.#answer(flushes)
  }

  /** A refusal counts for each flush that came after a part of what was refused. */
  #answer(flushes: readonly Flush[]): void {
    for (const { from, until, flushed } of flushes) {
      const refused = this.#refused
      if (refused !== null && refused.from < until && refused.until > from) flushed.reject(refused.error)
      else flushed.resolve()
      if (refused !== null && refused.until <= until) this.#refused = null
    }
  }

  /** Returns the partitions, by `keyOf`, whose leader has refused what was said. */
  #settle<Row extends { readonly partitionIndex: number; readonly errorCode: number }>(
    said: Said | null,
    topics: readonly { readonly topicId: string; readonly partitions: readonly Row[] }[],
    codeOf: (row: Row) => number,
  ): ReadonlySet<string> {
    const refused = new Map<string, ErrorName>()
    for (const { topicId, partitions } of topics) {
      for (const row of partitions) {
        const place = { topicId, partition: row.partitionIndex }
        if (row.errorCode !== 0) this.#options.onMoved()
        if (LEADER_ERRORS.has(errorName(row.errorCode))) this.#options.onLost(place)
        if (codeOf(row) !== 0) refused.set(keyOf(place), errorName(codeOf(row)))
      }
    }
    const [refusal] = refused.values()
    if (said !== null && refusal !== undefined) this.#refuse(said, new ProtocolError(refusal))
    else if (said !== null) this.#answer(said.flushes)
    return new Set(refused.keys())
  }

  #deliver(
    topics: FetchedTopics,
    { lock, partitions }: { readonly lock: Lock; readonly partitions: ReadonlyMap<string, SharedPartition> },
  ): void {
    const records: ShareRecord[] = []
    for (const { topicId, partitions: rows } of topics) {
      for (const { partitionIndex: partition, records: bytes, acquiredRecords } of rows) {
        const place = partitions.get(keyOf({ topicId, partition }))
        if (place !== undefined) records.push(...this.#acquired(place, bytes, acquiredRecords))
      }
    }
    if (records.length > 0) this.#options.onRecords(records, lock)
  }

  /**
   * Offsets without a record, as compaction and transactions leave them, are told to the broker at once. Records that have come damaged are
   * released.
   */
  *#acquired(
    place: SharedPartition,
    bytes: Buffer | null,
    ranges: FetchedTopics[number]['partitions'][number]['acquiredRecords'],
  ): Generator<ShareRecord> {
    const { batches, endOffset } = dataBatches(bytes ?? Buffer.alloc(0))
    const found = new SingleRecords({ ...place, fromOffset: 0, untilOffset: Number.POSITIVE_INFINITY }, batches)
    let record = found.next()
    for (const { firstOffset, lastOffset, deliveryCount } of ranges) {
      for (let offset = firstOffset; offset <= lastOffset; offset++) {
        while (record !== null && record.offset < offset) record = found.next()
        if (record?.offset === offset) yield new ShareRecord({ record, deliveryCount, tell: this.#tell(place) })
        else this.#acknowledgements.add(place, offset, ACKNOWLEDGE_TYPES[offset < endOffset ? 'gap' : 'release'])
      }
    }
  }

  #tell(place: SharedPartition) {
    return (record: ShareRecord, said: keyof typeof ACKNOWLEDGE_TYPES): void => {
      this.#acknowledgements.add(place, record.offset, ACKNOWLEDGE_TYPES[said])
      if (said === 'renew') this.#renewals.push({ place, record })
      this.#saidCount++
      this.wake()
    }
  }
}

/** `from` and `until` count what the program has said. */
interface SaidRange {
  readonly from: number
  readonly until: number
}

interface Said extends SaidRange {
  readonly acknowledgements: Acknowledgements
  readonly renewals: readonly Renewal[]
  readonly flushes: readonly Flush[]
}

interface Renewal {
  readonly place: AcknowledgedPlace
  readonly record: ShareRecord
}

interface Flush extends SaidRange {
  readonly flushed: Deferred<void>
}

interface Refused extends SaidRange {
  readonly error: Error
}

/** The batches with records of producers, up to the first damaged one. `endOffset`: Infinity if none is damaged. */
function dataBatches(bytes: Buffer): { readonly batches: Buffer[]; readonly endOffset: number } {
  const batches: Buffer[] = []
  let endOffset = 0
  let [at, next] = [0, nextBatchAt(bytes, 0)]
  while (next > 0) {
    const batch = bytes.subarray(at, next)
    if (!checkCrc(batch, 0)) return { batches, endOffset }
    if (!isControl(batchAttributes(batch, 0))) batches.push(batch)
    endOffset = batchLastOffset(batch, 0) + 1
    ;[at, next] = [next, nextBatchAt(bytes, next)]
  }
  return { batches, endOffset: next === BATCH_MALFORMED ? endOffset : Infinity }
}

function topicsOf(added: readonly AcknowledgedPlace[], said: Said | null) {
  const told = said?.acknowledgements.batches() ?? []
  const rows = new Map(told.map(({ place, batches }) => [keyOf(place), { place, batches }]))
  for (const place of added) if (!rows.has(keyOf(place))) rows.set(keyOf(place), { place, batches: [] })
  const partitions = Array.from(rows.values(), ({ place, batches }) => ({ ...place, batches }))
  return byTopic(partitions, ({ partition: partitionIndex, batches: acknowledgementBatches }) => {
    return { partitionIndex, acknowledgementBatches }
  })
}

function byTopic<Place extends AcknowledgedPlace, Row>(places: readonly Place[], rowOf: (place: Place) => Row) {
  const topics = Map.groupBy(places, ({ topicId }) => topicId)
  return Array.from(topics, ([topicId, all]) => ({ topicId, partitions: all.map(rowOf) }))
}

function keyOf({ topicId, partition }: AcknowledgedPlace): string {
  return `${partition} ${topicId}`
}
