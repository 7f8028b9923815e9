/**
 * Implements `ottla group replay-dead-letters`. One transaction sends the records and commits the position in the
 * dead-letter topic, so an interrupted or repeated command continues after the last replayed record. Nothing is
 * deleted without `--delete-replayed`, because the topic may be an archive.
 *
 * Most groups also read aborted transactions. So a record that its topic may reject gets a transaction of its own, and
 * repeats no others.
 */
import type { Client } from '@ottla/client'
import { describeTopics, listOffsets } from '@ottla/client/admin'
import { AssignedConsumer, type ConsumerRecord, type OriginalRecord, originalOf } from '@ottla/client/consumer'
import { Producer, sizeOf } from '@ottla/client/producer'
import { checkDeletion, errorsOf, executeRecordDeletion } from '@ottla/insight/changes'
import { committedOffsets } from '../cluster/coordinators.ts'
import { type BrokerOptions, type CommandContext, print } from '../context.ts'
import { CommandError, NotFoundError, throwFirst } from '../exit-codes.ts'
import { countOf, json, table } from '../output/output.ts'
import { commitOf, outlastsOffsets, type Progress, progressOf, replayedPrefix } from './replay-progress.ts'

type Options = BrokerOptions & {
  readonly topic: string
  readonly count?: number
  readonly deleteReplayed?: boolean
  readonly dryRun?: boolean
  readonly json?: boolean
}

/** The limits of one transaction. */
const LETTERS_MAX = 1_000
const BYTES_MAX = 8 * 1024 * 1024
/** Whether a larger record fits its topic may depend on how well it is compressed. */
const SMALL_RECORD_BYTES_MAX = 64 * 1024
/** High enough that only the topics' own size limits apply. */
const RECORD_BYTES_MAX = 100 * 1024 * 1024

export async function replayDeadLetters(context: CommandContext, group: string, options: Options): Promise<void> {
  await using client = await context.openClient(options.bootstrap)
  const warn = (text: string): void => context.streams.writeError(`Warning: ${text}\n`)
  const settings = { ...options, group, signal: context.signal, nowMs: context.clock.wallMs(), warn }
  await using replay = new Replay(client, settings)
  await replay.run()
  try {
    if (options.deleteReplayed === true) await replay.deleteReplayed()
  } finally {
    await show(context, replay, settings)
  }
}

async function show(context: CommandContext, replay: Replay, { group, ...options }: ReplayOptions): Promise<void> {
  const { replayed, skipped, deleted } = replay
  const partitions = [...replay.targets.values()].sort(
    (a, b) => a.topic.localeCompare(b.topic) || a.partition - b.partition,
  )
  if (options.json === true) return await print(context, json({ replayed, skipped, deleted, partitions }))
  const rows = partitions.map(({ topic, partition, count }) => [topic, partition, count])
  if (rows.length > 0) await print(context, table(['TOPIC', 'PARTITION', 'RECORDS'], rows))
  await print(
    context,
    `${options.dryRun === true ? 'Would replay' : 'Replayed'} ${countOf(replayed, 'dead letter')} of ${group}\n`,
  )
  if (skipped > 0)
    await print(context, `Skipped ${countOf(skipped, 'record')} (of another group, or without an origin)\n`)
  if (deleted === undefined) return
  const verb = options.dryRun === true ? 'Would delete' : 'Deleted'
  await print(context, `${verb} ${countOf(deleted, 'replayed dead letter')}\n`)
}

type ReplayOptions = Options & {
  readonly group: string
  readonly signal: AbortSignal
  readonly nowMs: number
  readonly warn: (text: string) => void
}

class Replay {
  replayed = 0
  skipped = 0
  deleted: number | undefined
  readonly targets = new Map<string, { readonly topic: string; readonly partition: number; count: number }>()
  /** The size up to which each topic is known to accept records. */
  readonly #acceptedBytes = new Map<string, number>()
  /** By partition. It omits a progress that has no records before it. */
  readonly #progress = new Map<number, Progress>()
  #topicId: string | undefined
  readonly #client: Client
  readonly #options: ReplayOptions
  /** The group whose offsets record the progress. Also the transactional id. */
  readonly #id: string
  /** Null in a dry run. */
  readonly #producer: Producer | null

  constructor(client: Client, options: ReplayOptions) {
    this.#client = client
    this.#options = options
    this.#id = `${options.group}.replay-dead-letters`
    const settings = { transactionalId: this.#id, autoCreateTopics: false, recordBytesMax: RECORD_BYTES_MAX }
    this.#producer = options.dryRun === true ? null : new Producer(client, { ...settings, compression: 'gzip' })
  }

  async run(): Promise<void> {
    const { topic, signal } = this.#options
    const { error, partitions, topicId } = (await describeTopics(this.#client, [topic], { signal }))[0]!
    if (error !== null) throw error
    this.#topicId = topicId
    // The transaction fences an earlier command, which could otherwise commit after the offsets were read.
    const readProgress = () => committedOffsets(this.#client, this.#id, signal)
    const commits = await (this.#producer?.transaction(readProgress) ?? readProgress())
    const offsetsAt = (at: 'beginning' | 'end') =>
      listOffsets(
        this.#client,
        partitions.map(({ partition }) => ({ topic, partition, at })),
        { isolation: 'read_committed', signal },
      )
    // The ends are fixed first, because a replayed record may become a dead letter again at once.
    const [beginnings, ends] = await Promise.all([offsetsAt('beginning'), offsetsAt('end')])
    const ranges = []
    for (const [index, { partition }] of partitions.entries()) {
      const commit = commits.find((row) => row.topic === topic && row.partition === partition)
      const beginning = beginnings[index]!.offset
      const range = { topic, partition, from: Math.max(commit?.offset ?? 0, beginning), until: ends[index]!.offset }
      // A progress beyond the end, as after a truncation, says nothing about the records that are there now.
      if (range.from > beginning && range.from <= range.until) this.#progress.set(partition, progressOf(commit!))
      if (range.from < range.until) ranges.push(range)
    }
    // Each offset expires by its own age, so a run also renews those of partitions without new dead letters.
    if (this.#progress.size > 0) await this.#commit([], [...this.#progress.values()])
    for (const range of ranges) if (this.replayed !== this.#options.count) await this.#replayRange(range)
  }

  /** Call this after `run`. It also deletes what earlier commands have replayed. */
  async deleteReplayed(): Promise<void> {
    const { topic, group, dryRun, signal, warn } = this.#options
    const deletions = []
    for (const progress of this.#progress.values()) {
      const { keepsSome, ...prefix } = await replayedPrefix(this.#client, progress, { group, signal })
      if (prefix.count > 0) deletions.push(prefix)
      if (!keepsSome) continue
      warn(
        `"${topic}-${prefix.partition}" keeps its records from offset ${prefix.before}, because that one is not known to be a replayed dead letter of ${group}. ` +
          'A replay can repeat them once its progress has expired. If no group needs them, run: ' +
          `ottla topic delete-records ${topic} --partitions ${prefix.partition} --before ${progress.offset}`,
      )
    }
    if (dryRun === true && deletions.length > 0) {
      const { refusal, cautions } = await checkDeletion(this.#client, topic, { of: 'records', signal })
      if (refusal !== null) throw refusal
      for (const caution of cautions) warn(caution)
    }
    const plan = { topic, topicId: this.#topicId, deletions }
    const result =
      dryRun === true ? { done: deletions, failed: [] } : await executeRecordDeletion(this.#client, plan, { signal })
    this.deleted = result.done.reduce((sum, { count }) => sum + count, 0)
    throwFirst(errorsOf(result))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#producer?.close()
  }

  async #replayRange(range: { topic: string; partition: number; from: number; until: number }): Promise<void> {
    const { group, count, signal } = this.#options
    await using reader = await AssignedConsumer.open(
      this.#client,
      { assignments: [range], isolation: 'read_committed' },
      { signal },
    )
    const earlier = this.#progress.get(range.partition)
    const progress = earlier ?? { topic: range.topic, partition: range.partition, since: range.from }
    const replayedBefore = this.replayed
    const pending: OriginalRecord[] = []
    let bytes = 0
    let offset = range.from
    let storedOffset = offset
    const flush = async (): Promise<void> => {
      const originals = pending.splice(0)
      bytes = 0
      if (offset === storedOffset || (originals.length === 0 && this.replayed === 0)) return
      storedOffset = offset
      await this.#commit(originals, [{ ...progress, offset }])
    }
    for await (const letter of reader.records({ signal })) {
      const original = originalOf(letter)
      if (original?.group !== group) this.skipped++
      else {
        if (earlier === undefined && this.replayed === replayedBefore) await this.#warnIfOld(letter)
        const size = sizeOf(original.record)
        const target = this.targets.get(keyOf(original))
        const isAlone = target === undefined || size > this.#acceptedBytes.get(original.topic)!
        if (isAlone) await flush()
        pending.push(original)
        bytes += size
        offset = letter.offset + 1
        if (isAlone)
          await this.#addTarget(original)
            .then(flush)
            .catch((error: Error) => this.#failAt(letter, error))
        this.targets.get(keyOf(original))!.count++
        this.replayed++
      }
      offset = letter.offset + 1
      if (this.replayed === count) break
      if (pending.length >= LETTERS_MAX || bytes >= BYTES_MAX) await flush()
    }
    await flush()
  }

  async #commit(originals: readonly OriginalRecord[], positions: readonly Progress[]): Promise<void> {
    await this.#producer?.transaction(async (transaction) => {
      for (const { topic, record } of originals) void transaction.send(topic, record)
      await transaction.sendOffsets({ group: this.#id, offsets: positions.map(commitOf) })
    })
    for (const progress of positions) this.#progress.set(progress.partition, progress)
  }

  /** Takes the first dead letter of a partition without progress. A first replay looks like one after the expiry. */
  async #warnIfOld({ topic, partition, offset, timestampMs }: ConsumerRecord): Promise<void> {
    const { nowMs, signal, warn } = this.#options
    if (!(await outlastsOffsets(this.#client, nowMs - timestampMs, signal))) return
    warn(
      `the dead letter at offset ${offset} of "${topic}-${partition}" is older than offsets.retention.minutes. ` +
        'If an earlier replay has sent it, that progress has expired, and this replay repeats its records. ' +
        'Pass --delete-replayed to prevent further repeats',
    )
  }

  async #addTarget(original: OriginalRecord): Promise<void> {
    const { topic, record } = original
    const { partition } = record
    this.#acceptedBytes.set(
      topic,
      Math.min(SMALL_RECORD_BYTES_MAX, Math.max(sizeOf(record), this.#acceptedBytes.get(topic) ?? 0)),
    )
    if (this.targets.has(keyOf(original))) return
    const { error, partitions } = (await describeTopics(this.#client, [topic], { signal: this.#options.signal }))[0]!
    if (error !== null && error.error !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error
    if (!partitions.some((one) => one.partition === partition))
      throw new NotFoundError(`"${topic}-${partition}" does not exist`)
    this.targets.set(keyOf(original), { topic, partition, count: 0 })
  }

  #failAt({ topic, partition, offset }: ConsumerRecord, cause: Error): never {
    this.#options.signal.throwIfAborted()
    const message =
      `Cannot replay the dead letter at offset ${offset} of "${topic}-${partition}", after ${countOf(this.replayed, 'other')}: ` +
      `${cause.message}. Correct that and run the command again, or skip the dead letter with: ` +
      `ottla group reset-offsets ${this.#id} --topic ${topic}:${partition} --to ${offset + 1} --execute`
    throw cause instanceof NotFoundError ? new NotFoundError(message) : new CommandError(message)
  }
}

function keyOf({ topic, record }: OriginalRecord): string {
  return `${topic} ${record.partition}`
}
