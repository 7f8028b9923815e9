/**
 * Sends a list of any length in requests that every broker accepts. Each request has the whole timeout of the call, so
 * that a long list fails only if the cluster stops responding.
 */
import { asError, halvesOf, inParallel } from '@ottla/base'
import { ProtocolError } from '@ottla/protocol'
import { isLostConnection, isOneOf, isRetriable } from '../retry.ts'

/** Brokers handle this many items in one turn of their event loop. */
export const BATCH_ITEMS_MAX = 1000

export interface Batching<Item, Result> {
  /** Sends one request. */
  readonly send: (some: readonly Item[]) => Promise<readonly Result[]>
  /** The most weight in one request. A heavier item is sent alone. Default: BATCH_ITEMS_MAX. */
  readonly weightMax?: number
  /** Default: 1. */
  readonly weightOf?: (item: Item) => number
}

export interface OutcomeBatching<Item, Result> extends Batching<Item, Result> {
  /** Returns the outcome of an item whose request has failed as a whole, or was not sent. */
  readonly failed: (item: Item, error: ProtocolError) => NoInfer<Result> | readonly NoInfer<Result>[]
  /** Whether several requests may be in flight, in any order. Default: false. */
  readonly isConcurrent?: boolean
  readonly signal: AbortSignal | undefined
}

/** Rejects at the first request that fails. For reads, and for changes that report no outcomes. */
export async function inBatches<Item, Result>(
  items: readonly Item[],
  batching: Batching<Item, Result>,
): Promise<Result[]> {
  const sendOrHalve = async (some: readonly Item[]): Promise<readonly Result[]> =>
    await batching.send(some).catch(async (error: unknown) => {
      if (!mustHalve(some, error)) throw error
      return (await Array.fromAsync(halvesOf(some), sendOrHalve)).flat()
    })
  return (await Array.fromAsync(batchesOf(items, batching), sendOrHalve)).flat()
}

/**
 * Resolves with an outcome for each item, so that a failed request does not hide what the others have done. After a
 * failure other than a broker's definite rejection, no further request is sent, because each would wait for its own
 * timeout. Rejects only if no request has succeeded, or with the signal's reason.
 */
export async function outcomesInBatches<Item, Result>(
  items: readonly Item[],
  batching: OutcomeBatching<Item, Result>,
): Promise<Result[]> {
  const { send, failed, signal } = batching
  const failures: unknown[] = []
  let hasSucceeded = false
  let unsent: ProtocolError | null = null
  const failAll = (some: readonly Item[], error: ProtocolError) => some.flatMap((item) => failed(item, error))
  const sendOrHalve = async (some: readonly Item[]): Promise<readonly Result[]> => {
    if (unsent !== null) return failAll(some, unsent)
    try {
      const results = await send(some)
      hasSucceeded = true
      return results
    } catch (error) {
      if (signal?.aborted === true) throw error
      if (mustHalve(some, error)) return (await Array.fromAsync(halvesOf(some), sendOrHalve)).flat()
      failures.push(error)
      if (!(error instanceof ProtocolError) || error.retriable) unsent ??= notAttempted(asError(error))
      return failAll(some, asProtocolError(asError(error)))
    }
  }
  const concurrency = batching.isConcurrent === true ? {} : { atOnceMax: 1 }
  const results = await inParallel(batchesOf(items, batching), sendOrHalve, concurrency)
  if (failures.length > 0 && !hasSucceeded) throw failures[0]
  return results.flat()
}

/** Like `outcomesInBatches`, for items that each need requests of their own, such as groups. Keeps their order. */
export function outcomesOfEach<Item, Result>(
  items: readonly Item[],
  {
    send,
    ...others
  }: Pick<OutcomeBatching<Item, Result>, 'failed' | 'isConcurrent' | 'signal'> & {
    readonly send: (item: Item) => Promise<Result>
  },
): Promise<Result[]> {
  return outcomesInBatches<Item, Result>(items, {
    ...others,
    weightMax: 1,
    send: async ([item]) => [await send(item!)],
  })
}

function batchesOf<Item>(
  items: readonly Item[],
  { weightMax = BATCH_ITEMS_MAX, weightOf = () => 1 }: Batching<Item, unknown>,
): Item[][] {
  const batches: Item[][] = []
  let weight = Number.POSITIVE_INFINITY
  for (const item of items) {
    weight += weightOf(item)
    if (weight <= weightMax) batches.at(-1)!.push(item)
    else {
      batches.push([item])
      weight = weightOf(item)
    }
  }
  return batches
}

/** Whether the connection has rejected the request for its size, before sending it. */
function mustHalve(some: readonly unknown[], error: unknown): boolean {
  return some.length > 1 && isOneOf(error, ['MESSAGE_TOO_LARGE'])
}

function asProtocolError(cause: Error): ProtocolError {
  if (cause instanceof ProtocolError) return cause
  if (isLostConnection(cause))
    return new ProtocolError('REQUEST_TIMED_OUT', `The outcome is unknown: ${cause.message}`, { cause })
  return new ProtocolError(isRetriable(cause) ? 'NETWORK_EXCEPTION' : 'UNKNOWN_SERVER_ERROR', cause.message, { cause })
}

function notAttempted(cause: Error): ProtocolError {
  const message = `Not attempted, because an earlier request has failed: ${cause.message}`
  return new ProtocolError('OPERATION_NOT_ATTEMPTED', message, { cause })
}
