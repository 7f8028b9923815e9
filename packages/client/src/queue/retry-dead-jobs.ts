/**
 * Moves dead letters back to their topics. One transaction adds the jobs and commits the dead-letter topic's offsets,
 * so each job is requeued exactly once, even after a crash or with a concurrent call. Dead letters are deleted after
 * each commit, because they would be requeued again when the offsets expire. The offsets are never deleted:
 * DeleteGroups is not fenced, and could remove the offsets of a later call.
 */
import { abortOf } from '../abort.ts'
import { deleteRecords } from '../admin/records.ts'
import { listShareOffsets } from '../admin/share-group-offsets.ts'
import type { Client } from '../client.ts'
import { AssignedConsumer } from '../consumer/assigned-consumer.ts'
import type { ConsumerRecord } from '../consumer/fetched-batch.ts'
import type { NewOffset } from '../consumer/group/offset-requests.ts'
import { Coordinator } from '../coordinator.ts'
import { UsageError } from '../errors.ts'
import { checkOptions } from '../option-names.ts'
import { Producer } from '../producer/producer.ts'
import { sizeOf } from '../producer/producer-record.ts'
import { deadLetterHeader, jobIn } from './dead-job.ts'
import { deadRanges, type OffsetRange, retryGroupOf, topicsOf } from './job-counts.ts'
import { groupSettings } from './queue-setup.ts'

export interface RetryDeadOptions {
  /** The maximum number of dead letters to retry, starting with the oldest in each partition. Default: all. */
  readonly countMax?: number
  /** Aborts the call with the signal's reason. Jobs that were already moved stay in the queue. */
  readonly signal?: AbortSignal
}

/** The result of `queue.retryDead`. */
export interface RetriedJobs {
  readonly retried: number
  /**
   * Dead letters that were not requeued, because they have no value or their source topic does not belong to the queue.
   */
  readonly kept: number
}

/** The maximum number of dead letters per transaction. */
const LETTERS_MAX = 1_000
const BYTES_MAX = 8 * 1024 * 1024

/** Rejects with RangeError if the group's dead letters cannot be requeued. */
export async function retryDeadJobs(
  client: Client,
  queue: string,
  options: RetryDeadOptions = {},
): Promise<RetriedJobs> {
  const { error, ...moved } = await moveDeadJobs(client, queue, options)
  if (error !== null) throw error
  return moved
}

/** Like `retryDeadJobs`, but once a job has been retried, a failure is returned together with the counts. */
export async function moveDeadJobs(
  client: Client,
  queue: string,
  options: RetryDeadOptions,
): Promise<RetriedJobs & { readonly error: Error | null }> {
  checkOptions('Queue.retryDead', options)
  const { countMax = Number.MAX_SAFE_INTEGER } = options
  if (!Number.isSafeInteger(countMax) || countMax < 1)
    throw new RangeError(`Cannot retry ${countMax} dead jobs: countMax must be a positive integer`)
  const abort = abortOf(options)
  const { deadTopic, copiesRecords } = await groupSettings(client, queue, abort)
  if (deadTopic === null || !copiesRecords) {
    const settings = 'errors.deadletterqueue.topic.name and errors.deadletterqueue.copy.record.enable=true'
    throw new UsageError(`Cannot retry the dead jobs of "${queue}": the group needs the settings ${settings}`)
  }
  const topics = topicsOf(queue, await listShareOffsets(new Coordinator(client, queue), abort))
  await using mover = new DeadJobMover(client, { queue, topics })
  const ranges = await mover.fenceOthers(() => deadRanges(client, { queue, deadTopic }, abort))
  try {
    for (const range of ranges) {
      const left = countMax - mover.retried - mover.kept
      await mover.move({ ...range, until: Math.min(range.until, range.from + left) }, abort)
    }
    return { retried: mover.retried, kept: mover.kept, error: null }
  } catch (error) {
    if (mover.retried === 0) throw error
    return { retried: mover.retried, kept: mover.kept, error: error as Error }
  }
}

class DeadJobMover {
  retried = 0
  kept = 0
  readonly #client: Client
  readonly #queue: string
  readonly #topics: readonly string[]
  readonly #transactional: Producer
  /**
   * A non-transactional producer, because a transaction would leave a marker in the dead-letter topic that would be
   * counted as a dead letter.
   */
  readonly #plain: Producer

  constructor(client: Client, { queue, topics }: { queue: string; topics: readonly string[] }) {
    this.#client = client
    this.#queue = queue
    this.#topics = topics
    // The producer's size limit is raised so that only the topics' size limits apply.
    const options = { autoCreateTopics: false, isRelay: true, recordBytesMax: BYTES_MAX }
    this.#transactional = new Producer(client, { ...options, transactionalId: retryGroupOf(queue) })
    this.#plain = new Producer(client, options)
  }

  /** Fences earlier calls so that they can no longer commit, and then calls `read`. */
  async fenceOthers<T>(read: () => Promise<T>): Promise<T> {
    return await this.#transactional.transaction(read)
  }

  async move(range: OffsetRange, abort: { signal?: AbortSignal }): Promise<void> {
    // An earlier call may have stopped after committing, but before deleting its dead letters.
    await this.#deleteBefore({ ...range, offset: range.from })
    if (range.from === range.until) return
    await using reader = await AssignedConsumer.open(this.#client, { assignments: [range] }, abort)
    let [letters, bytes]: [ConsumerRecord[], number] = [[], 0]
    for await (const letter of reader.untracedRecords(abort)) {
      letters.push(letter)
      bytes += sizeOf({ ...jobIn(letter), headers: letter.headers })
      if (letters.length < LETTERS_MAX && bytes < BYTES_MAX) continue
      await this.#commit(letters)
      ;[letters, bytes] = [[], 0]
    }
    if (letters.length > 0) await this.#commit(letters)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.#transactional.close(), this.#plain.close()])
  }

  async #commit(letters: readonly ConsumerRecord[]): Promise<void> {
    const { topic, partition, offset: last } = letters.at(-1)!
    const other = letters
      .map((letter) => deadLetterHeader(letter, 'group') ?? this.#queue)
      .find((name) => name !== this.#queue)
    if (other !== undefined) {
      const reason = `"${topic}" also has dead letters of group "${other}"; give each group its own topic`
      throw new UsageError(`Cannot retry the dead jobs of "${this.#queue}": ${reason}`)
    }
    const isJob = (letter: ConsumerRecord): boolean =>
      letter.value !== null && this.#topics.includes(deadLetterHeader(letter, 'topic') ?? '')
    const { jobs = [], others = [] } = Object.groupBy(letters, (letter) => (isJob(letter) ? 'jobs' : 'others'))
    // Dead letters that are not requeued are appended again, because their originals are about to be deleted.
    await this.#plain.sendBatch(
      topic,
      others.map(({ key, value, headers }) => ({ partition, key, value, headers })),
    )
    await this.#transactional.transaction(async (transaction) => {
      for (const letter of jobs) void transaction.send(deadLetterHeader(letter, 'topic')!, jobIn(letter))
      const offsets = [{ topic, partition, offset: last + 1 }]
      await transaction.sendOffsets({ group: retryGroupOf(this.#queue), offsets })
    })
    this.retried += jobs.length
    this.kept += others.length
    await this.#deleteBefore({ topic, partition, offset: last + 1 })
  }

  async #deleteBefore({ topic, partition, offset }: NewOffset): Promise<void> {
    const { error } = (await deleteRecords(this.#client, [{ topic, partition, beforeOffset: offset }]))[0]!
    if (error !== null) throw error
  }
}
