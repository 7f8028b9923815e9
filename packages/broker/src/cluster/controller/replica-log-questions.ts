/**
 * Asks live brokers what their replicas of partitions without a leader have, to compare their logs (`replica-logs.ts`).
 *
 * The question is ListOffsets with the replica id of tools, which a broker answers for replicas that do not lead, too. For the
 * latest offset it answers with the leader epoch of the last record. A broker of an earlier version answers with the
 * partition's leader epoch. No record has this epoch, because the partition has no leader in it.
 *
 * A broker that does not answer is asked again until the time is up, or until it is fenced. So a lost answer, a short stall and
 * a log that is opened again cost some time, but not the records of this replica. Only partitions with a replica on this broker
 * wait for it.
 */
import { type Deferred, deferred } from '@ottla/base'
import type { Network } from '@ottla/base/network'
import { type Clock, pause, type Timers } from '@ottla/base/time'
import { BrokerConnection } from '@ottla/client/connection'
import { endpointOf, isEligible, type MetadataImage, type Uuid } from '@ottla/metadata'
import { errorName, ProtocolError, type ResponseOf } from '@ottla/protocol'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { type KnownReplicas, placeKey, type ReplicaLog, type ReplicaState, type ReplicaStates } from './replica-logs.ts'

export interface ReplicaQuestion {
  readonly topicId: Uuid
  readonly topic: string
  readonly index: number
  /** The partition has no leader in this epoch, so the logs of its replicas do not change. */
  readonly leaderEpoch: number
  readonly brokerIds: readonly number[]
  /** The broker epochs of their processes, in the same order. */
  readonly brokerEpochs: readonly number[]
}

export interface ReplicaLogQuestionsOptions {
  readonly brokerId: number
  /** What this broker's own replica has; undefined while it is not known. */
  readonly own: (question: ReplicaQuestion) => ReplicaLog | 'failed' | undefined
  readonly image: () => MetadataImage
  /** `inter.broker.listener.name` */
  readonly listener: () => string
  readonly network: Network
  readonly clock: Clock
  readonly timers: Timers
}

/** The replica id of tools, which may ask any replica. */
const DEBUG_REPLICA = -2
const LATEST = -1
const EARLIEST = -2
/** The first version with leader epochs. */
const VERSION_MIN = 4
/** In one request. */
const PARTITIONS_MAX = 1000
/** Before a broker is asked again. The pause doubles each time. */
const AGAIN_MS = 100
const AGAIN_MS_MAX = 1000
/** For one attempt to connect, and for one answer. */
const ATTEMPT_MS = 2000

type Answer = ResponseOf<typeof ListOffsets>['topics'][number]['partitions'][number]

export class ReplicaLogQuestions {
  readonly #options: ReplicaLogQuestionsOptions

  constructor(options: ReplicaLogQuestionsOptions) {
    this.#options = options
  }

  /**
   * Yields partitions as soon as all their replicas have told what they have, and the others when the time is up. Each partition
   * of the questions comes once.
   */
  async *ask(
    questions: readonly ReplicaQuestion[],
    { deadlineMs, signal }: { deadlineMs: number; signal: AbortSignal },
  ): AsyncIterable<KnownReplicas> {
    const { clock, timers } = this.#options
    const answers = new Answers(questions)
    const enough = new AbortController()
    // Each broker has the time for one answer, even if the question comes late.
    const leftMs = Math.max(deadlineMs - clock.monotonicMs(), ATTEMPT_MS)
    const timer = timers.after(leftMs, () => enough.abort())
    const ended = AbortSignal.any([signal, enough.signal])
    const pairs = questions.flatMap((question) => question.brokerIds.map((id) => ({ id, question })))
    const asking = Array.from(
      Map.groupBy(pairs, ({ id }) => id),
      async ([id, asked]) => {
        const ofBroker = asked.map(({ question }) => question)
        await this.#askUntilAnswered(id, ofBroker, { answers, signal: ended })
        answers.close(id, ofBroker)
      },
    )
    try {
      yield* answers.complete()
    } finally {
      timer.cancel()
      enough.abort()
      await Promise.all(asking)
    }
  }

  async #askUntilAnswered(
    brokerId: number,
    questions: readonly ReplicaQuestion[],
    { answers, signal }: { answers: Answers; signal: AbortSignal },
  ): Promise<void> {
    const { timers, image } = this.#options
    let connection: BrokerConnection | null = null
    let left = questions
    for (let pauseMs = AGAIN_MS; !signal.aborted && isEligible(image(), brokerId); ) {
      try {
        if (brokerId !== this.#options.brokerId) connection ??= await this.#connect(brokerId, signal)
        left = await this.#askOnce(brokerId, left, { connection, answers, signal })
      } catch {
        // Without an answer the states stay as they are.
        await connection?.[Symbol.asyncDispose]()
        connection = null
      }
      if (left.length === 0) break
      await pause(pauseMs, { timers, signal })
      pauseMs = Math.min(pauseMs * 2, AGAIN_MS_MAX)
    }
    await connection?.[Symbol.asyncDispose]()
  }

  /** Returns the questions that have to be asked again. */
  async #askOnce(
    brokerId: number,
    questions: readonly ReplicaQuestion[],
    { connection, answers, signal }: { connection: BrokerConnection | null; answers: Answers; signal: AbortSignal },
  ): Promise<ReplicaQuestion[]> {
    const again: ReplicaQuestion[] = []
    for (let at = 0; at < questions.length; at += PARTITIONS_MAX) {
      const some = questions.slice(at, at + PARTITIONS_MAX)
      const states =
        connection === null
          ? some.map((question) => this.#options.own(question) ?? 'silent')
          : await askBroker(connection, some, signal)
      for (const [i, question] of some.entries()) {
        answers.note(brokerId, question, states[i]!)
        if (typeof states[i] === 'string') again.push(question)
      }
    }
    return again
  }

  /** Rejects if the broker cannot be reached. */
  async #connect(brokerId: number, signal: AbortSignal): Promise<BrokerConnection> {
    const { network, clock, timers, image, listener } = this.#options
    const broker = image().brokers.get(brokerId)
    const endpoint = broker && endpointOf(broker, listener())
    if (endpoint === undefined) throw new Error(`Broker ${brokerId} has no listener ${listener()}`)
    const { host, port } = endpoint
    return await BrokerConnection.open({
      host,
      port,
      network,
      clock,
      timers,
      clientId: `broker-${this.#options.brokerId}-elections`,
      signal,
      connectTimeoutMs: ATTEMPT_MS,
      requestTimeoutMs: ATTEMPT_MS,
    })
  }
}

/** What is known of each partition, until all its replicas have answered. */
class Answers {
  readonly #open = new Map<string, ReplicaStates & { states: Map<number, ReplicaState>; asked: Set<number> }>()
  #complete = new Map<string, ReplicaStates>()
  #changed: Deferred<void> = deferred()

  constructor(questions: readonly ReplicaQuestion[]) {
    for (const { topicId, index, leaderEpoch, brokerIds } of questions) {
      const states = new Map(brokerIds.map((id) => [id, 'silent' as ReplicaState]))
      this.#open.set(placeKey(topicId, index), { leaderEpoch, states, asked: new Set(brokerIds) })
    }
  }

  /** A log that has failed may be open again in a moment, so the partition waits for it as for a silent one. */
  note(brokerId: number, question: ReplicaQuestion, state: ReplicaState): void {
    if (state === 'silent') return
    this.#open.get(placeKey(question.topicId, question.index))?.states.set(brokerId, state)
    if (state !== 'failed') this.close(brokerId, [question])
  }

  /** The broker is not asked any more. */
  close(brokerId: number, questions: readonly ReplicaQuestion[]): void {
    for (const { topicId, index } of questions) {
      const key = placeKey(topicId, index)
      const known = this.#open.get(key)
      known?.asked.delete(brokerId)
      if (known === undefined || known.asked.size > 0) continue
      this.#open.delete(key)
      this.#complete.set(key, known)
      this.#changed.resolve()
    }
  }

  async *complete(): AsyncIterable<KnownReplicas> {
    while (this.#open.size > 0 || this.#complete.size > 0) {
      await this.#changed.promise
      this.#changed = deferred()
      const complete = this.#complete
      this.#complete = new Map()
      yield complete
    }
  }
}

/** One state for each question. Rejects if another connection is needed. */
async function askBroker(
  connection: BrokerConnection,
  questions: readonly ReplicaQuestion[],
  signal: AbortSignal,
): Promise<ReplicaState[]> {
  const starts = await offsets(connection, questions, { timestamp: EARLIEST, signal })
  const ends = await offsets(connection, questions, { timestamp: LATEST, signal })
  return questions.map((question) => stateOf(question, starts, ends))
}

/** By `answerKey`. */
async function offsets(
  connection: BrokerConnection,
  questions: readonly ReplicaQuestion[],
  { timestamp, signal }: { timestamp: number; signal: AbortSignal },
): Promise<ReadonlyMap<string, Answer>> {
  const topics = Array.from(
    Map.groupBy(questions, ({ topic }) => topic),
    ([name, asked]) => ({
      name,
      partitions: asked.map(({ index, leaderEpoch }) => ({
        partitionIndex: index,
        currentLeaderEpoch: leaderEpoch,
        timestamp,
      })),
    }),
  )
  const request = { replicaId: DEBUG_REPLICA, topics }
  const answer = await connection.request(ListOffsets, request, { versionMin: VERSION_MIN, signal })
  return new Map(
    answer.topics.flatMap(({ name, partitions }) =>
      partitions.map((partition) => [answerKey(name, partition.partitionIndex), partition] as const),
    ),
  )
}

function answerKey(topic: string, index: number): string {
  return `${index}/${topic}`
}

function stateOf(
  { topic, index, leaderEpoch }: ReplicaQuestion,
  starts: ReadonlyMap<string, Answer>,
  ends: ReadonlyMap<string, Answer>,
): ReplicaState {
  const key = answerKey(topic, index)
  const [start, end] = [starts.get(key), ends.get(key)]
  if (start === undefined || end === undefined) return 'silent'
  const error = [start, end].map(({ errorCode }) => errorName(errorCode)).find((name) => name !== 'NONE')
  // The connection began before this broker knew that the other one controls access, so it brought no proof (peer-network.ts).
  if (error === 'TOPIC_AUTHORIZATION_FAILED') throw new ProtocolError(error)
  // The broker does not know this epoch yet, or it opens or cuts the log: it can answer in a moment.
  if (error !== undefined) return error === 'KAFKA_STORAGE_ERROR' ? 'failed' : 'silent'
  const isEpochKnown = end.leaderEpoch >= 0 && end.leaderEpoch < leaderEpoch
  return { startOffset: start.offset, endOffset: end.offset, lastEpoch: isEpochKnown ? end.leaderEpoch : null }
}
