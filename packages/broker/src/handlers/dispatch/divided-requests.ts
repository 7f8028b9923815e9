/**
 * Handles requests that name very many things in pieces, so that the event loop serves others between them. The handler gets each
 * piece as if it were a request, in its own turn, and the client gets one reply. Later requests of the connection wait for it. A thing
 * that a request names twice, in two pieces, has two answers.
 *
 * Requests that hold records or belong to a group's member cannot be divided. Most of them name partitions that exist, so their size
 * is limited by that of the cluster.
 */
import { deferred } from '@ottla/base'
import { type Clock, SlicedJobs, type Timers } from '@ottla/base/time'
import {
  type AnyApi,
  elementsMax,
  errorCode,
  isPresent,
  ProtocolError,
  type RequestOf,
  type ResponseInputOf,
} from '@ottla/protocol'
import type { ClientIdentity, ClientRequestContext } from '../request/client-identity.ts'
import { ConnectionCloseError } from '../request/connection-close.ts'
import type { ServedApi } from '../request/served-api.ts'

/** About how many things a handler gets at once. It needs up to 20 µs for each. */
export const PIECE_MAX = 1000
/** A new topic, and all settings of a topic, take longer. */
const SLOW_PIECE_MAX = 100
/** How many array elements all requests together may have that are handled in pieces. Each takes about 100 bytes. */
const WAITING_ELEMENTS_MAX = 2_000_000

/**
 * What a request may have in any cluster, in array elements, and how many more for each partition of the cluster. A client may
 * create thousands of topics at once, or name topics and groups that are gone.
 */
const DIVIDED_MAX = 100_000
const DIVIDED_PER_PARTITION = 8
/**
 * These name the members of a group, or the records that a share consumer has. There may be more of them than partitions. They take a
 * microsecond for each.
 */
const OF_MEMBERS: ReadonlySet<string> = new Set(['SyncGroup', 'LeaveGroup', 'ShareFetch', 'ShareAcknowledge'])
/** The same for a request that is handled in one turn. A fetch names each partition at most once to read it and once to forget it. */
export const WHOLE_MAX = 4_000
const WHOLE_PER_PARTITION = 4

interface Division {
  /** The arrays of the request that are divided, one after the other. */
  readonly asked: readonly string[]
  /** An array in each of their elements that may be long, too. */
  readonly inner: string | null
  /** Where the reply has the answers. */
  readonly answers: string
  readonly innerAnswers: string | null
  readonly pieceMax: number
}

/** `topics.partitions`: the topics are divided, and the partitions of a topic too. */
const DIVISIONS: { readonly [api: string]: Division } = {
  ListOffsets: division(['topics.partitions'], 'topics.partitions'),
  Metadata: division(['topics'], 'topics'),
  // The offsets of one group are read together: half of them with an error for the rest would look like all.
  OffsetFetch: division(['groups'], 'groups'),
  FindCoordinator: division(['coordinatorKeys'], 'coordinators'),
  DescribeGroups: division(['groups'], 'groups'),
  CreateTopics: { ...division(['topics'], 'topics'), pieceMax: SLOW_PIECE_MAX },
  DeleteTopics: division(['topics', 'topicNames'], 'responses'),
  DeleteRecords: division(['topics.partitions'], 'topics.partitions'),
  OffsetForLeaderEpoch: division(['topics.partitions'], 'topics.partitions'),
  AddPartitionsToTxn: division(['transactions'], 'resultsByTransaction'),
  WriteTxnMarkers: division(['markers'], 'markers'),
  CreateAcls: division(['creations'], 'results'),
  DeleteAcls: division(['filters'], 'filterResults'),
  DescribeConfigs: { ...division(['resources'], 'results'), pieceMax: SLOW_PIECE_MAX },
  AlterConfigs: division(['resources'], 'responses'),
  IncrementalAlterConfigs: division(['resources'], 'responses'),
  CreatePartitions: { ...division(['topics'], 'results'), pieceMax: SLOW_PIECE_MAX },
  DeleteGroups: division(['groupsNames'], 'results'),
  ElectLeaders: division(['topicPartitions.partitions'], 'replicaElectionResults.partitionResult'),
  AlterPartitionReassignments: division(['topics.partitions'], 'responses.partitions'),
  AlterClientQuotas: division(['entries'], 'entries'),
  DescribeUserScramCredentials: division(['users'], 'results'),
  AlterUserScramCredentials: division(['deletions', 'upsertions'], 'results'),
  DescribeProducers: division(['topics.partitionIndexes'], 'topics.partitions'),
  DescribeTransactions: division(['transactionalIds'], 'transactionStates'),
  ConsumerGroupDescribe: division(['groupIds'], 'groups'),
  ShareGroupDescribe: division(['groupIds'], 'groups'),
  StreamsGroupDescribe: division(['groupIds'], 'groups'),
  InitializeShareGroupState: division(['topics.partitions'], 'results.partitions'),
  ReadShareGroupState: division(['topics.partitions'], 'results.partitions'),
  WriteShareGroupState: division(['topics.partitions'], 'results.partitions'),
  DeleteShareGroupState: division(['topics.partitions'], 'results.partitions'),
  ReadShareGroupStateSummary: division(['topics.partitions'], 'results.partitions'),
}

function division(asked: readonly string[], answers: string): Division {
  const [outer, innerAnswers = null] = answers.split('.') as [string, string?]
  const inner = asked[0]!.split('.')[1] ?? null
  return { asked: asked.map((path) => path.split('.')[0]!), inner, answers: outer, innerAnswers, pieceMax: PIECE_MAX }
}

/** The most array elements that a request may have in a cluster with so many partitions. */
export function requestElementsMax(
  api: AnyApi,
  { version, partitions }: { version: number; partitions: number },
): number {
  const isDivided = DIVISIONS[api.name]?.asked.some((name) => isPresent(api.request.table[name].rules, version))
  const most =
    isDivided || OF_MEMBERS.has(api.name)
      ? DIVIDED_MAX + DIVIDED_PER_PARTITION * partitions
      : WHOLE_MAX + WHOLE_PER_PARTITION * partitions
  return Math.min(most, elementsMax)
}

type Struct = Readonly<Record<string, unknown>>
type Reply = ResponseInputOf<AnyApi>

export interface LargeRequest {
  readonly served: ServedApi
  readonly context: ClientRequestContext
  readonly client: ClientIdentity
  readonly request: RequestOf<AnyApi>
  /** How many array elements the request has. */
  readonly elements: number
}

export class DividedRequests {
  readonly #clock: Clock
  readonly #jobs: SlicedJobs
  #waitingElements = 0

  constructor(options: { readonly clock: Clock; readonly timers: Timers }) {
    this.#clock = options.clock
    this.#jobs = new SlicedJobs(options)
  }

  /** Null if the request is handled as a whole. Throws if the broker has too many large requests already. */
  handle(large: LargeRequest): Promise<Reply> | null {
    const { served, request, elements } = large
    const division = DIVISIONS[served.api.name]
    if (division === undefined || elements <= division.pieceMax) return null
    const pieces = piecesOf(division, request)
    if (pieces.length < 2) return null
    if (this.#waitingElements + elements > WAITING_ELEMENTS_MAX) {
      throw new ConnectionCloseError(
        `too many large requests at once: this ${served.api.name} has ${elements} elements`,
      )
    }
    return this.#handleAll(large, division, pieces)
  }

  async #handleAll(large: LargeRequest, division: Division, pieces: readonly Struct[]): Promise<Reply> {
    this.#waitingElements += large.elements
    try {
      const answers: Struct[] = []
      let reply: Struct = {}
      for (const piece of pieces) {
        reply = await this.#handlePiece(large, piece)
        join(answers, (reply[division.answers] ?? []) as readonly Struct[], division.innerAnswers)
        // An error for the whole request, such as a missing right for the cluster, would come again with the next piece.
        if (hasFailed(reply) || large.context.closed.aborted) break
      }
      return { ...reply, [division.answers]: answers }
    } finally {
      this.#waitingElements -= large.elements
    }
  }

  async #handlePiece({ served, context, client }: LargeRequest, piece: Struct): Promise<Struct> {
    try {
      const { reply } = await this.#inOwnTurn(() => {
        const beganMs = this.#clock.monotonicMs()
        const reply = served.handle(context, piece)
        client.uncountedMs += this.#clock.monotonicMs() - beganMs
        // In an object, so that the turn ends now, and not with the reply.
        return { reply }
      })
      return (await reply) as Struct
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      const failure = { code: errorCode(error.error), message: error.message, version: context.apiVersion }
      return served.failedReply(piece, failure) as Struct
    }
  }

  #inOwnTurn<Result>(work: () => Result): Promise<Result> {
    const { promise, resolve, reject } = deferred<Result>()
    this.#jobs.run({ next: () => ({ done: true, value: work() }) }, { done: resolve, failed: reject })
    return promise
  }
}

function hasFailed({ errorCode: code }: Struct): boolean {
  return code !== undefined && code !== 0
}

function piecesOf(division: Division, request: Struct): Struct[] {
  const others = Object.fromEntries(division.asked.map((name) => [name, []]))
  return division.asked.flatMap((name) => {
    const chunks = chunksOf((request[name] ?? []) as readonly unknown[], division)
    return chunks.map((elements) => ({ ...request, ...others, [name]: elements }))
  })
}

/** Parts of the array with about `pieceMax` things each. An element with a long inner array comes in several of them. */
function chunksOf(elements: readonly unknown[], { inner, pieceMax }: Division): unknown[][] {
  const chunks: unknown[][] = []
  let left = 0
  const add = (element: unknown, things: number): void => {
    if (left <= 0) {
      chunks.push([])
      left = pieceMax
    }
    chunks.at(-1)!.push(element)
    left -= things
  }
  for (const element of elements) {
    const things = inner === null ? null : ((element as Struct)[inner] as readonly unknown[] | null)
    if (things === null || things.length <= 1) add(element, 1)
    else for (const part of partsOf(things, pieceMax)) add({ ...(element as Struct), [inner!]: part }, part.length)
  }
  return chunks
}

function* partsOf(things: readonly unknown[], lengthMax: number): Generator<readonly unknown[]> {
  for (let from = 0; from < things.length; from += lengthMax) yield things.slice(from, from + lengthMax)
}

/** Adds the answers for a piece. The first one may go on with the topic of the last. */
function join(answers: Struct[], more: readonly Struct[], inner: string | null): void {
  const last = answers.at(-1)
  const isSame = inner !== null && last !== undefined && more.length > 0 && nameOf(last) === nameOf(more[0]!)
  if (isSame) for (const answer of more[0]![inner] as readonly unknown[]) (last[inner] as unknown[]).push(answer)
  for (let i = isSame ? 1 : 0; i < more.length; i++) answers.push(more[i]!)
}

function nameOf({ name, topic, topicId }: Struct): unknown {
  return name ?? topic ?? topicId
}
