/**
 * Sends records of a topic again, each once, for the replay of dead letters, the retry of dead jobs, and the console. One
 * transaction sends records and commits that they were sent, so a replay that is interrupted or repeated continues with
 * the others. README.md has the invariant.
 *
 * Most groups also read aborted transactions. So an interruption lets the running transaction commit, and a record that
 * its topic may reject gets a transaction of its own, and repeats no others.
 */
import { errorMessageOf } from '@ottla/base'
import { ProtocolError } from '@ottla/protocol'
import { describeConfigs } from '../admin/configs.ts'
import { listGroupOffsets } from '../admin/group-offsets.ts'
import { describeTopics } from '../admin/topics.ts'
import { committedOffsets } from '../admin/unused-coordinators.ts'
import type { Client } from '../client.ts'
import type { ConsumerRecord } from '../consumer/fetched-batch.ts'
import type { NewOffset } from '../consumer/group/offset-requests.ts'
import { listOffsets } from '../offsets.ts'
import type { RecordMetadata } from '../producer/delivery-reports.ts'
import { Producer } from '../producer/producer.ts'
import { type ProducerRecord, sizeOf } from '../producer/producer-record.ts'
import { isSent, type Progress, pageCountOf, pagesOf, progressOf, type Span, withSent } from './replay-progress.ts'

export interface ReplayOptions {
  /** The group whose offsets record the progress. Also the transactional id. */
  readonly id: string
  /** The source. */
  readonly topic: string
  readonly partitions: readonly number[]
  readonly dryRun: boolean
  readonly signal: AbortSignal
  /** Set if the targets' readers skip aborted transactions. No record then needs a transaction of its own. */
  readonly mayAbort?: boolean
  /**
   * Returns the metadata of the progress, for a caller that sends all records in order, and so needs only the offset.
   * It gets the positions of the transaction's copies in the source topic.
   */
  readonly noteOf?: (offset: number, own: readonly RecordMetadata[]) => string
}

/** Offsets of the source that contain at most one record of this replay, which is the last. */
type Source = Span & { readonly partition: number }

export interface Copy {
  readonly topic: string
  readonly record: ProducerRecord
}

/** The limits of one transaction. */
const RECORDS_MAX = 1_000
const BYTES_MAX = 8 * 1024 * 1024
/** Whether a larger record fits its topic may depend on how well it is compressed. */
const SMALL_RECORD_BYTES_MAX = 64 * 1024
/** High enough that only the topics' own size limits apply. */
const RECORD_BYTES_MAX = 100 * 1024 * 1024

const RETENTION = 'offsets.retention.minutes'
const DEFAULT_RETENTION_MINUTES = 7 * 24 * 60
const MINUTE_MS = 60_000

/** The id of the replay of a group's dead letters. */
export function replayIdOf(group: string): string {
  return `${group}.replay-dead-letters`
}

/** The id of the replay of other records. */
export function copyIdOf(source: string, target: string): string {
  return `${source}.resent-to.${target}`
}

/** Whether the group only stores the progress of a replay, and so has no consumers, and no lag that matters. */
export function isProgressGroup(group: string): boolean {
  return /\.retry-dead$|\.replay-dead-letters(\.\d+)?$|\.resent-to\./.test(group)
}

/** A record was not sent, although all before it were. Its `cause` says why. */
export class RejectedRecordError extends Error {
  override readonly name = 'RejectedRecordError'
  readonly partition: number
  readonly offset: number

  constructor({ partition, end }: Source, cause: unknown) {
    super(errorMessageOf(cause), { cause })
    this.partition = partition
    this.offset = end - 1
  }
}

export class Replay implements AsyncDisposable {
  /** By partition. It omits a progress that covers no stored record. */
  readonly progress = new Map<number, Progress>()
  readonly #beginnings = new Map<number, number>()
  /** The size up to which each topic is known to accept records, with and without a key. */
  readonly #acceptedBytes = new Map<string, number>()
  readonly #partitionCounts = new Map<string, number>()
  readonly #client: Client
  readonly #options: ReplayOptions
  /** Null in a dry run. */
  readonly #producer: Producer | null
  #copies: Copy[] = []
  #sources: Source[] = []
  #bytes = 0

  private constructor(client: Client, options: ReplayOptions) {
    this.#client = client
    this.#options = options
    const settings = { transactionalId: options.id, autoCreateTopics: false, recordBytesMax: RECORD_BYTES_MAX }
    this.#producer = options.dryRun ? null : new Producer(client, { ...settings, isRelay: true, compression: 'gzip' })
  }

  static async open(client: Client, options: ReplayOptions): Promise<Replay> {
    await using stack = new AsyncDisposableStack()
    const replay = stack.use(new Replay(client, options))
    // The transaction fences an earlier replay, which could otherwise commit after the offsets were read.
    await (replay.#producer?.transaction(() => replay.#readProgress()) ?? replay.#readProgress())
    stack.move()
    return replay
  }

  /** Whether a committed transaction has sent the record, or an operator has skipped it. */
  has({ partition, offset }: Pick<ConsumerRecord, 'partition' | 'offset'>): boolean {
    return isSent(this.progressIn(partition), offset)
  }

  progressIn(partition: number): Progress {
    const beginning = this.#beginnings.get(partition)!
    return this.progress.get(partition) ?? { since: beginning, offset: beginning, later: [] }
  }

  /**
   * Queues a copy, and commits the queue if it is full. Resolves with the position of a copy that was sent alone, as
   * the first one is. Rejects with RejectedRecordError if such a copy fails.
   */
  async send(source: Source, copy: Copy): Promise<RecordMetadata | undefined> {
    const { topic, record } = copy
    const size = sizeOf(record)
    // A compacted topic rejects a record without a key.
    const kind = `${topic} ${record.key == null}`
    const accepted = this.#acceptedBytes.get(kind) ?? 0
    const mayFail = size > accepted || (record.partition ?? 0) >= this.#partitionCounts.get(topic)!
    const isAlone = mayFail && this.#options.mayAbort !== true
    if (isAlone || this.#copies.length >= RECORDS_MAX || this.#bytes >= BYTES_MAX) await this.commit()
    this.#copies.push(copy)
    this.#bytes += size
    this.pass(source)
    if (!isAlone) return undefined
    this.#acceptedBytes.set(kind, Math.min(SMALL_RECORD_BYTES_MAX, Math.max(size, accepted)))
    try {
      await this.#requirePartition(copy)
      return await this.commit()
    } catch (cause) {
      this.#options.signal.throwIfAborted()
      throw new RejectedRecordError(source, cause)
    }
  }

  /** Queues offsets that contain no record of this replay, so that its progress has no gap there. */
  pass(source: Source): void {
    const last = this.#sources.at(-1)
    if (last?.partition !== source.partition || last.end !== source.start) this.#sources.push(source)
    else this.#sources[this.#sources.length - 1] = { ...last, end: source.end }
  }

  /** Sends the queue in one transaction. Resolves with the position of its first copy. */
  async commit(): Promise<RecordMetadata | undefined> {
    if (this.#sources.length === 0) return undefined
    this.#options.signal.throwIfAborted()
    const copies = this.#copies
    const sources = this.#sources
    let changed = this.#progressWith(sources)
    this.#copies = []
    this.#sources = []
    this.#bytes = 0
    const sent = await this.#producer?.transaction(async (transaction) => {
      const sendProgress = async (own: readonly RecordMetadata[] = []): Promise<void> => {
        for (const [page, offsets] of this.#commitsOf(changed, own))
          await transaction.sendOffsets({ group: this.#groupOf(page), offsets })
      }
      // The offsets come first, so that a missing permission for the group leaves no aborted records.
      await sendProgress()
      const sends = copies.map(({ topic, record }) => transaction.send(topic, record))
      const { id, topic } = this.#options
      const own = (await Promise.all(sends)).filter(
        ({ partition }, index) => copies[index]!.topic === topic && this.#beginnings.has(partition),
      )
      // Copies in the source topic count as sent too. Otherwise a replay that continues would copy them again.
      const spans = own.map(({ partition, offset }) => ({ partition, start: offset, end: offset + 1 }))
      if (id === copyIdOf(topic, topic)) changed = this.#progressWith([...sources, ...spans])
      if (own.length > 0) await sendProgress(own)
      return sends
    })
    for (const { partition, progress } of changed) this.progress.set(partition, progress)
    return await sent?.[0]
  }

  /** Commits offsets of another group, also while it has members. No other replay with this id runs meanwhile. */
  async commitOffsets(group: string, choose: () => Promise<readonly NewOffset[]>): Promise<void> {
    await this.#producer?.transaction(async (transaction) => {
      const offsets = await choose()
      if (offsets.length > 0) await transaction.sendOffsets({ group, offsets })
    })
  }

  /**
   * Whether an earlier replay may have sent this record, although its partition has no progress, because that has
   * expired. Assumes Kafka's default if the user cannot read the setting.
   */
  async mayRepeat({ partition, timestampMs }: ConsumerRecord, nowMs: number): Promise<boolean> {
    const ageMs = nowMs - timestampMs
    if (this.progress.has(partition) || ageMs < MINUTE_MS) return false
    const [nodeId] = this.#client.connections.brokers.keys()
    const broker = { type: 'broker', name: `${nodeId}` } as const
    const wanted = { names: [RETENTION], signal: this.#options.signal }
    const [described] = await describeConfigs(this.#client, [broker], wanted).catch(() => [])
    return ageMs >= Number(described?.entries[0]?.value ?? DEFAULT_RETENTION_MINUTES) * MINUTE_MS
  }

  /** Drops what is queued. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#producer?.close()
  }

  async #readProgress(): Promise<void> {
    const { id, topic, partitions, dryRun, signal } = this.#options
    const readPage = async (page: number) => {
      const group = this.#groupOf(page)
      const commits = dryRun
        ? await committedOffsets(this.#client, group, signal)
        : await listGroupOffsets(this.#client, group, { signal })
      return new Map(commits.filter((one) => one.topic === topic).map((one) => [one.partition, one]))
    }
    const pages = [await readPage(0)]
    const queries = partitions.map((partition) => ({ topic, partition, at: 'beginning' as const }))
    for (const { partition, offset: beginning } of await listOffsets(this.#client, queries, { signal })) {
      this.#beginnings.set(partition, beginning)
      const commit = pages[0]!.get(partition)
      if (commit === undefined) continue
      const count = pageCountOf(commit.metadata)
      while (pages.length < count) pages.push(await readPage(pages.length))
      const texts = pages.slice(0, count).map((page) => page.get(partition)?.metadata)
      if (texts.includes(undefined))
        throw new Error(
          `A part of the progress in "${topic}-${partition}" is lost. To start over, delete the group ${id}`,
        )
      const stored = progressOf(commit.offset, texts)
      // Deleted records leave no gap.
      const progress = withSent(stored.offset > beginning ? stored : this.progressIn(partition), stored.later)
      if (progress.offset > beginning || progress.later.length > 0) this.progress.set(partition, progress)
    }
  }

  #progressWith(sources: readonly Source[]) {
    return [...Map.groupBy(sources, ({ partition }) => partition)].map(([partition, sent]) => {
      return { partition, progress: withSent(this.progressIn(partition), sent) }
    })
  }

  /** Returns the offsets to commit, by page. */
  #commitsOf(
    changed: readonly { readonly partition: number; readonly progress: Progress }[],
    own: readonly RecordMetadata[],
  ) {
    const { topic, noteOf } = this.#options
    const commits = changed.flatMap(({ partition, progress }) =>
      (noteOf === undefined ? pagesOf(progress) : [noteOf(progress.offset, own)]).map((metadata, page) => ({
        page,
        topic,
        partition,
        offset: progress.offset,
        metadata,
      })),
    )
    return Array.from(
      Map.groupBy(commits, ({ page }) => page),
      ([page, own]) => [page, own.map(({ page: _, ...commit }) => commit)] as const,
    )
  }

  #groupOf(page: number): string {
    return page === 0 ? this.#options.id : `${this.#options.id}.${page}`
  }

  async #requirePartition({ topic, record: { partition } }: Copy): Promise<void> {
    const exists = (): boolean => (partition ?? 0) < (this.#partitionCounts.get(topic) ?? 0)
    if (exists()) return
    const { error, partitions } = (await describeTopics(this.#client, [topic], { signal: this.#options.signal }))[0]!
    if (error !== null && error.error !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error
    this.#partitionCounts.set(topic, partitions.length)
    const name = partition === undefined ? topic : `${topic}-${partition}`
    if (!exists()) throw new ProtocolError('UNKNOWN_TOPIC_OR_PARTITION', `"${name}" does not exist`)
  }
}
