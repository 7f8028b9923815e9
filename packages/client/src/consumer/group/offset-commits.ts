/**
 * Sends the offset commits of one member. Commits are sent sequentially, so that an older offset never overwrites a
 * newer one. Calls that are queued share one request, and each still gets the outcome of its own partitions. A commit
 * is retried while the coordinator moves or the group rebalances, each time with the member's current identity. It is
 * not retried after the member has lost its partitions, because it would overwrite the commits of the next owners.
 */
import { type Deferred, deferred } from '@ottla/base'
import { type ErrorName, ProtocolError } from '@ottla/protocol'
import type { Client } from '../../client.ts'
import type { Coordinator } from '../../coordinator.ts'
import { backoffMs, isRetriable } from '../../retry.ts'
import { type GroupPartition, groupError, type MemberIdentity, partitionKey } from './membership.ts'
import { commitOnce, type NewOffset } from './offset-requests.ts'

export interface OffsetCommitsOptions {
  readonly client: Client
  readonly coordinator: Coordinator
  readonly identity: () => MemberIdentity
}

interface CommitOptions {
  /** Called with the offsets that were stored. */
  readonly onStored: (offsets: readonly NewOffset[]) => void
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
}

interface Call {
  readonly offsets: readonly NewOffset[]
  readonly options: CommitOptions
  readonly outcome: Deferred<void>
}

/** The total timeout for all attempts, in ms. */
const COMMIT_TIMEOUT_MS = 60_000

/** These errors clear when the rebalance is over and the member has received its new generation or epoch. */
const REBALANCING: readonly ErrorName[] = ['REBALANCE_IN_PROGRESS', 'STALE_MEMBER_EPOCH']
/**
 * These errors mean that the group has removed the member, unless the member rejoined while the request was in flight.
 */
const MEMBER_REMOVED_ERRORS: readonly ErrorName[] = [
  ...(['UNKNOWN_MEMBER_ID', 'ILLEGAL_GENERATION', 'FENCED_MEMBER_EPOCH'] as const),
  // The group was deleted while the member was disconnected.
  'GROUP_ID_NOT_FOUND',
]

export class OffsetCommits {
  readonly #options: OffsetCommitsOptions
  #lastQueued: Promise<void> = Promise.resolve()
  /** The number of times that the member has lost its assignment. */
  #losses = 0
  #pendingCount = 0
  /** The last calls in the queue if they wait for an earlier one. A further call may join them until they are sent. */
  #waiting: Call[] | null = null

  constructor(options: OffsetCommitsOptions) {
    this.#options = options
  }

  /** Resolves when all pending commits have succeeded or failed. */
  get underWay(): Promise<void> {
    return this.#lastQueued
  }

  /**
   * Called when the member has lost its partitions. Stops all retries, even for partitions that are later reassigned to
   * this member.
   */
  lose(): void {
    this.#losses++
    this.#waiting = null
  }

  /** Rejects with ProtocolError, with a persistent connection error, or with the signal's reason. */
  async commit(offsets: readonly NewOffset[], options: CommitOptions): Promise<void> {
    if (offsets.length === 0) return
    const call = { offsets, options, outcome: deferred<void>() }
    // A call with limits of its own is not merged, because they would end the other calls too.
    const canMerge = options.signal === undefined && options.timeoutMs === undefined
    if (canMerge && this.#waiting !== null) this.#waiting.push(call)
    else {
      const calls = [call]
      const losses = this.#losses
      this.#waiting = canMerge && this.#pendingCount > 0 ? calls : null
      this.#lastQueued = this.#lastQueued.then(async () => {
        if (this.#waiting === calls) this.#waiting = null
        await (calls.length === 1 ? this.#commitAlone(call, losses) : this.#commitMerged(calls, losses))
      })
    }
    this.#pendingCount++
    await call.outcome.promise.finally(() => this.#pendingCount--)
  }

  async #commitAlone({ offsets, options, outcome }: Call, losses: number): Promise<void> {
    await this.#commit(offsets, { ...options, losses }).then(outcome.resolve, outcome.reject)
  }

  /**
   * Sends the newest offset of each partition. If the coordinator rejects one, the calls that it would have covered are
   * sent separately.
   */
  async #commitMerged(calls: readonly Call[], losses: number): Promise<void> {
    const open = new Map(calls.flatMap(({ offsets }) => offsets.map((one) => [partitionKey(one), one] as const)))
    const onStored = (stored: readonly NewOffset[]): void => {
      for (const one of stored) open.delete(partitionKey(one))
    }
    const error = await this.#commit([...open.values()], { onStored, losses }).catch((thrown: unknown) => thrown)
    const isRejected = error instanceof ProtocolError && (!isTransientError(error) || isUnknownTopic(error.error))
    for (const call of calls) {
      const offsets = call.offsets.filter((one) => open.has(partitionKey(one)))
      call.options.onStored(call.offsets.filter((one) => !open.has(partitionKey(one))))
      if (offsets.length === 0) call.outcome.resolve()
      else if (isRejected) await this.#commitAlone({ ...call, offsets }, losses)
      else call.outcome.reject(error)
    }
  }

  async #commit(offsets: readonly NewOffset[], options: CommitOptions & { losses: number }): Promise<void> {
    const { client } = this.#options
    const { activeTime } = client
    const { random } = client.ports
    const { timeoutMs = COMMIT_TIMEOUT_MS, losses, ...abort } = options
    const deadlineMs = activeTime.monotonicMs() + timeoutMs
    for (let failures = 1, open = offsets; ; failures++) {
      if (losses !== this.#losses) throw this.#error('UNKNOWN_MEMBER_ID')
      const outcome = await this.#attempt(open, {
        timeoutMs: Math.max(1, deadlineMs - activeTime.monotonicMs()),
        ...abort,
      })
      if (outcome.error === null) return
      const waitMs = backoffMs(failures, { backoff: client.backoff, random })
      if (!outcome.shouldRetry || activeTime.monotonicMs() + waitMs > deadlineMs) throw outcome.error
      await activeTime.sleep(waitMs, abort)
      open = outcome.open
    }
  }

  async #attempt(
    offsets: readonly NewOffset[],
    options: CommitOptions & { timeoutMs: number },
  ): Promise<{ error: Error | null; shouldRetry: boolean; open: readonly NewOffset[] }> {
    const { coordinator, identity } = this.#options
    const { onStored, ...attempt } = options
    const me = identity()
    // A commit without a generation is not sent, because the coordinator would accept it as an admin commit if the
    // group is empty.
    if (me.epoch <= 0) return { error: this.#error('UNKNOWN_MEMBER_ID'), shouldRetry: false, open: offsets }
    try {
      const outcomes = await commitOnce(coordinator, { offsets, identity: me, ...attempt })
      const failed = outcomes.filter(({ error }) => error !== 'NONE')
      const isOpen = (one: GroupPartition): boolean =>
        failed.some(({ topic, partition }) => topic === one.topic && partition === one.partition)
      onStored(offsets.filter((one) => !isOpen(one)))
      const first = failed[0]
      if (first === undefined) return { error: null, shouldRetry: false, open: [] }
      const isOther = identity().epoch !== me.epoch
      // The error that ends the retries is reported. A transient one would hide it, and fail the other calls of a
      // shared request too.
      const final = failed.find(({ error }) => !this.#shouldRetry(error, isOther))
      return {
        error: this.#error((final ?? first).error),
        shouldRetry: final === undefined,
        open: offsets.filter(isOpen),
      }
    } catch (error) {
      options.signal?.throwIfAborted()
      if (!(error instanceof Error)) throw error
      return { error, shouldRetry: isRetriable(error), open: offsets }
    }
  }

  #shouldRetry(error: ErrorName, isOther: boolean): boolean {
    if (REBALANCING.includes(error)) return true
    if (MEMBER_REMOVED_ERRORS.includes(error)) return isOther
    // A commit for an unknown topic is not retried, because the offsets would be wrong for a recreated topic.
    return !isUnknownTopic(error) && new ProtocolError(error).retriable
  }

  #error(error: ErrorName): ProtocolError {
    const what = `commit offsets of group "${this.#options.coordinator.key}"`
    if (!MEMBER_REMOVED_ERRORS.includes(error)) return groupError(what, error)
    return groupError(what, error, 'the member was removed from the group, and its partitions were reassigned')
  }
}

function isUnknownTopic(error: ErrorName): boolean {
  return error === 'UNKNOWN_TOPIC_OR_PARTITION'
}

/**
 * Whether a periodic commit can ignore the error, because it is transient or is already reported by the group
 * membership.
 */
export function isTransientError(error: unknown): boolean {
  if (!(error instanceof ProtocolError)) return isRetriable(error)
  const { error: name } = error
  return error.retriable || name === 'FENCED_INSTANCE_ID' || [...REBALANCING, ...MEMBER_REMOVED_ERRORS].includes(name)
}
