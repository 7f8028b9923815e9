/**
 * Splits requests with a very large number of items into chunks, so that the event loop can serve other clients between
 * the chunks. The handler receives each chunk as a separate request in its own event loop turn, and the client receives
 * one merged response. Later requests on the connection wait for that response. An item that occurs in two chunks gets
 * two results.
 *
 * Requests that contain records or come from a group member cannot be split. Most of these requests list existing
 * partitions, so their size is bounded by the size of the cluster.
 */
import type { LimitUse } from '@ottla/base'
import type { Clock, Scheduler, Timers } from '@ottla/base/time'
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
import { ConnectionCloseError, type ServedApi } from '../request/handler.ts'

/** The approximate number of items in one chunk. A handler needs up to 20 µs per item. */
const PIECE_MAX = 1000
/** The chunk size for expensive items, such as creating a topic or processing all of a topic's settings. */
const SLOW_PIECE_MAX = 100
/**
 * The maximum total number of array elements in all requests that are being handled in chunks. Each element takes about
 * 100 bytes.
 */
const WAITING_ELEMENTS_MAX = 2_000_000

/**
 * The base limit on the number of array elements in a request that can be split, and the additional allowance per
 * partition of the cluster. The base limit is generous, because a client may create thousands of topics at once, or
 * list topics and groups that no longer exist.
 */
const DIVIDED_MAX = 100_000
const DIVIDED_PER_PARTITION = 8
/**
 * The APIs whose requests list the members of a group, or the records that a share consumer holds. These may outnumber
 * the partitions, but each element takes only a microsecond to handle.
 */
const OF_MEMBERS: ReadonlySet<string> = new Set(['SyncGroup', 'LeaveGroup', 'ShareFetch', 'ShareAcknowledge'])
/**
 * The base limit and the allowance per partition for a request that is handled in one event loop turn. A fetch lists
 * each partition at most twice: once in the fetched topics and once in the forgotten topics.
 */
export const WHOLE_MAX = 4_000
const WHOLE_PER_PARTITION = 4

interface SplitRule {
  /** The names of the request's array fields that are split, in order. */
  readonly requestFields: readonly string[]
  /** The name of a nested array field that may also need to be split, or null if there is none. */
  readonly inner: string | null
  /** The field of the response that contains the results. */
  readonly resultsField: string
  readonly innerResults: string | null
  readonly pieceMax: number
}

/**
 * How the requests of each API are split. `topics.partitions` means that both the list of topics and the partitions of
 * each topic are split.
 */
const SPLIT_RULES: { readonly [api: string]: SplitRule } = {
  ListOffsets: splitRule(['topics.partitions'], 'topics.partitions'),
  Metadata: splitRule(['topics'], 'topics'),
  // Never split the offsets of one group, because a partial result followed by an error could be mistaken for a
  // complete result.
  OffsetFetch: splitRule(['groups'], 'groups'),
  FindCoordinator: splitRule(['coordinatorKeys'], 'coordinators'),
  DescribeGroups: splitRule(['groups'], 'groups'),
  CreateTopics: { ...splitRule(['topics'], 'topics'), pieceMax: SLOW_PIECE_MAX },
  DeleteTopics: splitRule(['topics', 'topicNames'], 'responses'),
  DeleteRecords: splitRule(['topics.partitions'], 'topics.partitions'),
  OffsetForLeaderEpoch: splitRule(['topics.partitions'], 'topics.partitions'),
  AddPartitionsToTxn: splitRule(['transactions'], 'resultsByTransaction'),
  WriteTxnMarkers: splitRule(['markers'], 'markers'),
  CreateAcls: splitRule(['creations'], 'results'),
  DeleteAcls: splitRule(['filters'], 'filterResults'),
  DescribeConfigs: { ...splitRule(['resources'], 'results'), pieceMax: SLOW_PIECE_MAX },
  AlterConfigs: splitRule(['resources'], 'responses'),
  IncrementalAlterConfigs: splitRule(['resources'], 'responses'),
  CreatePartitions: { ...splitRule(['topics'], 'results'), pieceMax: SLOW_PIECE_MAX },
  DeleteGroups: splitRule(['groupsNames'], 'results'),
  ElectLeaders: splitRule(['topicPartitions.partitions'], 'replicaElectionResults.partitionResult'),
  AlterPartitionReassignments: splitRule(['topics.partitions'], 'responses.partitions'),
  AlterClientQuotas: splitRule(['entries'], 'entries'),
  DescribeUserScramCredentials: splitRule(['users'], 'results'),
  AlterUserScramCredentials: splitRule(['deletions', 'upsertions'], 'results'),
  DescribeProducers: splitRule(['topics.partitionIndexes'], 'topics.partitions'),
  DescribeTransactions: splitRule(['transactionalIds'], 'transactionStates'),
  ConsumerGroupDescribe: splitRule(['groupIds'], 'groups'),
  ShareGroupDescribe: splitRule(['groupIds'], 'groups'),
  StreamsGroupDescribe: splitRule(['groupIds'], 'groups'),
  InitializeShareGroupState: splitRule(['topics.partitions'], 'results.partitions'),
  ReadShareGroupState: splitRule(['topics.partitions'], 'results.partitions'),
  WriteShareGroupState: splitRule(['topics.partitions'], 'results.partitions'),
  DeleteShareGroupState: splitRule(['topics.partitions'], 'results.partitions'),
  ReadShareGroupStateSummary: splitRule(['topics.partitions'], 'results.partitions'),
}

function splitRule(requestFields: readonly string[], resultPath: string): SplitRule {
  const [outer, innerResults = null] = resultPath.split('.') as [string, string?]
  const inner = requestFields[0]!.split('.')[1] ?? null
  return {
    requestFields: requestFields.map((path) => path.split('.')[0]!),
    inner,
    resultsField: outer,
    innerResults,
    pieceMax: PIECE_MAX,
  }
}

/** The maximum number of array elements in a request, for a cluster with this many partitions. */
export function requestElementsMax(
  api: AnyApi,
  { version, partitions }: { version: number; partitions: number },
): number {
  const isDivided = SPLIT_RULES[api.name]?.requestFields.some((name) =>
    isPresent(api.request.table[name].rules, version),
  )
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
  /** The number of array elements in the request. */
  readonly elements: number
}

export class RequestSplitter {
  readonly #clock: Clock
  readonly #scheduler: Scheduler
  #waitingElements = 0

  constructor(options: { readonly clock: Clock; readonly timers: Timers }) {
    this.#clock = options.clock
    this.#scheduler = options.timers.scheduler
  }

  get limit(): LimitUse {
    return { name: 'large_request_elements', used: this.#waitingElements, max: WAITING_ELEMENTS_MAX }
  }

  /**
   * Handles a request in chunks, or returns null if the request needs no splitting. Throws if the broker already has
   * too many large requests in progress.
   */
  handle(large: LargeRequest): Promise<Reply> | null {
    const { served, request, elements } = large
    const splitRule = SPLIT_RULES[served.api.name]
    if (splitRule === undefined || elements <= splitRule.pieceMax) return null
    const pieces = piecesOf(splitRule, request)
    if (pieces.length < 2) return null
    if (this.#waitingElements + elements > WAITING_ELEMENTS_MAX) {
      throw new ConnectionCloseError(
        `too many large requests in progress: this ${served.api.name} has ${elements} elements`,
      )
    }
    return this.#handleAll(large, splitRule, pieces)
  }

  async #handleAll(large: LargeRequest, splitRule: SplitRule, pieces: readonly Struct[]): Promise<Reply> {
    this.#waitingElements += large.elements
    try {
      const results: Struct[] = []
      let reply: Struct = {}
      for (const piece of pieces) {
        reply = await this.#handlePiece(large, piece)
        join(results, (reply[splitRule.resultsField] ?? []) as readonly Struct[], splitRule.innerResults)
        // Stop after a top-level error, such as a missing cluster permission, because the next chunk would fail in the
        // same way.
        if (hasFailed(reply) || large.context.closed.aborted) break
      }
      return { ...reply, [splitRule.resultsField]: results }
    } finally {
      this.#waitingElements -= large.elements
    }
  }

  async #handlePiece({ served, context, client }: LargeRequest, piece: Struct): Promise<Struct> {
    await this.#scheduler.next(client.isBroker || client.isFollower ? 'replication' : 'background')
    try {
      const beganMs = this.#clock.monotonicMs()
      const reply = served.handle(context, piece)
      client.uncountedMs += this.#clock.monotonicMs() - beganMs
      return (await reply) as Struct
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      const failure = { code: errorCode(error.error), message: error.message, version: context.apiVersion }
      return served.failedReply(piece, failure) as Struct
    }
  }
}

function hasFailed({ errorCode: code }: Struct): boolean {
  return code !== undefined && code !== 0
}

function piecesOf(splitRule: SplitRule, request: Struct): Struct[] {
  const others = Object.fromEntries(splitRule.requestFields.map((name) => [name, []]))
  return splitRule.requestFields.flatMap((name) => {
    const chunks = chunksOf((request[name] ?? []) as readonly unknown[], splitRule)
    return chunks.map((elements) => ({ ...request, ...others, [name]: elements }))
  })
}

/** Splits the array into chunks of about `pieceMax` items. An element with a long inner array spans several chunks. */
function chunksOf(elements: readonly unknown[], { inner, pieceMax }: SplitRule): unknown[][] {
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

/** Appends the results of a chunk. Its first result may continue the last topic of the previous chunk. */
function join(resultsField: Struct[], more: readonly Struct[], inner: string | null): void {
  const last = resultsField.at(-1)
  const isSame = inner !== null && last !== undefined && more.length > 0 && nameOf(last) === nameOf(more[0]!)
  if (isSame) for (const result of more[0]![inner] as readonly unknown[]) (last[inner] as unknown[]).push(result)
  for (let i = isSame ? 1 : 0; i < more.length; i++) resultsField.push(more[i]!)
}

function nameOf({ name, topic, topicId }: Struct): unknown {
  return name ?? topic ?? topicId
}
