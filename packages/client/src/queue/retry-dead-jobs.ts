/**
 * Moves dead letters back to their topics, through resend/replay.ts, so each job is requeued exactly once, even after a
 * crash or with a concurrent call. Dead letters are deleted after each commit,
 * because they would be requeued again when the offsets expire. The offsets are never deleted:
 * DeleteGroups is not fenced, and could remove the offsets of a later call.
 *
 * A log can be deleted only from its start, so the same transaction appends the letters that must stay. Its marker then
 * takes an offset of the dead-letter topic. The commit's metadata lists these offsets, so that they are not counted.
 */
import { inParallel } from '@ottla/base'
import { ProtocolError } from '@ottla/protocol'
import { abortOf } from '../abort.ts'
import { listGroups } from '../admin/groups.ts'
import { hasError } from '../admin/link-access.ts'
import { deleteRecords } from '../admin/records.ts'
import { listShareOffsets } from '../admin/share-group-offsets.ts'
import { describeTopics } from '../admin/topics.ts'
import type { Client } from '../client.ts'
import { AssignedConsumer } from '../consumer/assigned-consumer.ts'
import type { ConsumerRecord } from '../consumer/fetched-batch.ts'
import type { NewOffset } from '../consumer/group/offset-requests.ts'
import { Coordinator } from '../coordinator.ts'
import { UsageError } from '../errors.ts'
import { checkOptions } from '../option-names.ts'
import type { RecordMetadata } from '../producer/delivery-reports.ts'
import { sizeOf } from '../producer/producer-record.ts'
import { Replay } from '../resend/replay.ts'
import { mayReadTopics, readerOf } from '../resend/topic-reader.ts'
import { deadLetterHeader, jobIn } from './dead-job.ts'
import { type DeadRange, deadRanges, retryGroupOf, topicsOf } from './job-counts.ts'
import { groupSettings } from './queue-setup.ts'

export interface RetryDeadOptions {
  /** The maximum number of dead letters to retry, starting with the oldest in each partition. Default: all. */
  readonly countMax?: number
  /** With `all`, the jobs are requeued even if another group reads the queue's topic, and so receives them again. */
  readonly reach?: 'all'
  /** Aborts the call with the signal's reason. Jobs that were already moved stay in the queue. */
  readonly signal?: AbortSignal
}

type Position = Pick<ConsumerRecord, 'partition' | 'offset'>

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
/** This many offsets fit into the metadata of a commit. Further markers are counted as dead letters. */
const MARKERS_MAX = 200

/** Rejects with RangeError if the group's dead letters cannot be requeued. */
export async function retryDeadJobs(
  client: Client,
  queue: string,
  options: RetryDeadOptions = {},
): Promise<RetriedJobs> {
  checkOptions('Queue.retryDead', options)
  if (options.reach !== 'all') await requireNoOtherGroup(client, queue, abortOf(options))
  const { error, ...moved } = await moveDeadJobs(client, queue, options)
  if (error !== null) throw error
  return moved
}

/** An application may rarely describe all groups, so only a group that is known to read a topic counts. */
async function requireNoOtherGroup(client: Client, queue: string, abort: { signal?: AbortSignal }): Promise<void> {
  const groups = (await listGroups(client, abort)).filter((one) => one.groupId !== queue && mayReadTopics(one))
  if (groups.length === 0) return
  for (const topic of topicsOf(queue, await listShareOffsets(new Coordinator(client, queue), abort))) {
    const found = await inParallel(groups, (listing) => {
      abort.signal?.throwIfAborted()
      return readerOf(client, listing, topic).catch((error: unknown) => {
        if (hasError(error, '_AUTHORIZATION_FAILED')) return null
        throw error
      })
    })
    const names = found.flatMap((one) => (one === null || typeof one === 'string' ? [] : [one.listing.groupId]))
    if (names.length === 0) continue
    throw new UsageError(
      `Cannot retry the dead jobs of "${queue}" for it alone: "${topic}" is also read by ${names.join(', ')}. ` +
        "If those groups may receive the jobs again, pass reach: 'all'",
    )
  }
}

/**
 * Like `retryDeadJobs`, for a caller that has looked for other readers. Once a job has been retried, a failure is
 * returned together with the counts. With `only`, the other letters of that partition keep their order, and get new offsets.
 */
export async function moveDeadJobs(
  client: Client,
  queue: string,
  { only, ...options }: RetryDeadOptions & { readonly only?: Position | undefined },
): Promise<RetriedJobs & { readonly error: Error | null }> {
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
  const { partitions } = (await describeTopics(client, [deadTopic], abort))[0]!
  await using replay = await Replay.open(client, {
    id: retryGroupOf(queue),
    topic: deadTopic,
    partitions: partitions.map(({ partition }) => partition),
    dryRun: false,
    signal: abort.signal ?? new AbortController().signal,
    mayAbort: true,
    noteOf: (offset, own): string => mover.markersFrom(offset, own),
  })
  const mover = new DeadJobMover(client, { queue, topics, countMax, only, replay })
  const all = await deadRanges(client, { queue, deadTopic }, abort)
  const ranges = only === undefined ? all : all.filter(({ partition }) => partition === only.partition)
  if (only !== undefined && !(await mover.hasJobAt(ranges[0], { ...abort, offset: only.offset }))) {
    const place = `offset ${only.offset} of "${deadTopic}-${only.partition}"`
    throw new ProtocolError('RESOURCE_NOT_FOUND', `There is no dead job at ${place}: it may have been retried or moved`)
  }
  try {
    for (const range of ranges) await mover.move(range, abort)
    return { retried: mover.retried, kept: mover.kept, error: null }
  } catch (error) {
    if (mover.retried === 0) throw error
    return { retried: mover.retried, kept: mover.kept, error: error as Error }
  }
}

interface Selection {
  readonly queue: string
  readonly topics: readonly string[]
  readonly countMax: number
  readonly only: Position | undefined
  readonly replay: Replay
}

class DeadJobMover {
  retried = 0
  kept = 0
  readonly #client: Client
  readonly #selection: Selection
  /** Those of the current partition. */
  #markers: readonly number[] = []

  constructor(client: Client, selection: Selection) {
    this.#client = client
    this.#selection = selection
  }

  /** Lists the markers from this offset on. That of the running transaction follows the last letter that it appends. */
  markersFrom(offset: number, appended: readonly RecordMetadata[]): string {
    const own = appended.slice(-1).map((last) => last.offset + 1)
    this.#markers = [...this.#markers, ...own].filter((at) => at >= offset).slice(-MARKERS_MAX)
    return this.#markers.join()
  }

  async hasJobAt(range: DeadRange | undefined, { offset, ...abort }: { offset: number; signal?: AbortSignal }) {
    if (range === undefined || offset < range.from || offset >= range.until) return false
    const assignments = [{ topic: range.topic, partition: range.partition, from: offset, until: offset + 1 }]
    await using reader = await AssignedConsumer.open(this.#client, { assignments }, abort)
    return (await Array.fromAsync(reader.untracedRecords(abort))).some((letter) => this.#isJob(letter))
  }

  async move({ markers, ...range }: DeadRange, abort: { signal?: AbortSignal }): Promise<void> {
    // An earlier call may have stopped after committing, but before deleting its dead letters.
    await this.#deleteBefore({ ...range, offset: range.from })
    let left = this.#selection.countMax - this.retried - this.kept
    if (range.from === range.until || left === 0) return
    this.#markers = markers
    await using reader = await AssignedConsumer.open(this.#client, { assignments: [range] }, abort)
    let [letters, bytes]: [ConsumerRecord[], number] = [[], 0]
    for await (const letter of reader.untracedRecords(abort)) {
      letters.push(letter)
      bytes += sizeOf({ ...jobIn(letter), headers: letter.headers })
      if (--left === 0) return await this.#commit(letters, letter.offset + 1)
      if (letters.length < LETTERS_MAX && bytes < BYTES_MAX) continue
      await this.#commit(letters, letter.offset + 1)
      ;[letters, bytes] = [[], 0]
    }
    // The range may end with markers, or with the letters of an aborted transaction.
    if (letters.length > 0) await this.#commit(letters, range.until)
    else await this.#deleteBefore({ ...range, offset: range.until })
  }

  #isJob(letter: ConsumerRecord): boolean {
    return letter.value !== null && this.#selection.topics.includes(deadLetterHeader(letter, 'topic') ?? '')
  }

  /** Requeues or appends each letter, and deletes the partition's records below `offset`. */
  async #commit(letters: readonly ConsumerRecord[], offset: number): Promise<void> {
    const { queue, only, replay } = this.#selection
    const { topic, partition } = letters[0]!
    const other = letters.map((letter) => deadLetterHeader(letter, 'group') ?? queue).find((name) => name !== queue)
    if (other !== undefined) {
      const reason = `"${topic}" also has dead letters of group "${other}"; give each group its own topic`
      throw new UsageError(`Cannot retry the dead jobs of "${queue}": ${reason}`)
    }
    const isChosen = (letter: ConsumerRecord) => this.#isJob(letter) && letter.offset === (only ?? letter).offset
    let start = replay.progressIn(partition).offset
    for (const letter of letters) {
      const { key, value, headers, timestampMs } = letter
      const copy = isChosen(letter)
        ? { topic: deadLetterHeader(letter, 'topic')!, record: jobIn(letter) }
        : { topic, record: { partition, key, value, headers, timestampMs } }
      await replay.send({ partition, start, end: letter.offset + 1 }, copy)
      start = letter.offset + 1
    }
    replay.pass({ partition, start, end: offset })
    await replay.commit()
    const jobs = letters.filter(isChosen).length
    this.retried += jobs
    if (only === undefined) this.kept += letters.length - jobs
    await this.#deleteBefore({ topic, partition, offset })
  }

  async #deleteBefore({ topic, partition, offset }: NewOffset): Promise<void> {
    const { error } = (await deleteRecords(this.#client, [{ topic, partition, beforeOffset: offset }]))[0]!
    if (error !== null) throw error
  }
}
