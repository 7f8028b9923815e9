/**
 * Orders the commits of one generation. One request is in flight at a time, so that a retried commit cannot overwrite a
 * later one. The commits that wait meanwhile are merged into the next request. The outcome is the same as if each had
 * been sent alone, in order.
 */
import { type Deferred, deferred } from '@ottla/base'
import type { Timers } from '@ottla/base/time'
import { type NewOffset, partitionKey } from '@ottla/client/consumer'
import { RequestTimeoutError } from '@ottla/client/errors'

/**
 * A broker may reject longer metadata. Such a commit must not be replaced by a later one, because its caller would miss
 * the error.
 */
const REPLACEABLE_METADATA_LENGTH_MAX = 256

export interface Committer {
  /** Returns the processed offsets that are not committed. */
  uncommitted(): readonly NewOffset[]
  send(offsets: readonly NewOffset[], options: { isGiven: boolean; signal: AbortSignal }): Promise<void>
  /** Called for each commit that has succeeded. */
  onCommitted(offsets: readonly NewOffset[], options: { isGiven: boolean }): void
  /** Whether any other commit would have failed with this error too. */
  concernsAll(error: unknown): boolean
}

interface Commit {
  /** Undefined stands for the offsets that are processed when the request is sent. */
  readonly given: readonly NewOffset[] | undefined
  readonly outcome: Deferred<void>
}

export class CommitQueue {
  readonly #committer: Committer
  readonly #waiting: Commit[] = []
  #isSending = false
  /** Resolves when the newest commit has succeeded or failed. */
  #newest: Promise<unknown> = Promise.resolve()
  #overdue = new AbortController()

  constructor(committer: Committer) {
    this.#committer = committer
  }

  add(given: readonly NewOffset[] | undefined): Promise<void> {
    const outcome = deferred<void>()
    this.#waiting.push({ given, outcome })
    this.#newest = outcome.promise.catch(() => {})
    if (!this.#isSending) void this.#sendWaiting()
    return outcome.promise
  }

  /** Waits for the commits that were requested so far. Those that have not finished after the timeout fail. */
  async flush(timeoutMs: number, timers: Timers): Promise<void> {
    const overdue = this.#overdue
    const timer = timers.after(timeoutMs, () =>
      overdue.abort(new RequestTimeoutError(`Cannot commit: the coordinator has not responded in ${timeoutMs} ms`)),
    )
    await this.#newest
    timer.cancel()
    if (this.#overdue.signal.aborted) this.#overdue = new AbortController()
  }

  async #sendWaiting(): Promise<void> {
    this.#isSending = true
    while (this.#waiting.length > 0) await this.#send(this.#waiting.splice(0, mergeableCount(this.#waiting)))
    this.#isSending = false
  }

  /** Never rejects. If the error may be the fault of one commit, each half is sent again by itself. */
  async #send(commits: readonly Commit[]): Promise<void> {
    const committer = this.#committer
    const isGiven = commits[0]!.given !== undefined
    const offsets = isGiven ? merged(commits) : committer.uncommitted()
    try {
      await committer.send(offsets, { isGiven, signal: this.#overdue.signal })
    } catch (error) {
      if (!isGiven || commits.length === 1 || committer.concernsAll(error)) {
        for (const { outcome } of commits) outcome.reject(error)
        return
      }
      const half = commits.length >> 1
      await this.#send(commits.slice(0, half))
      return await this.#send(commits.slice(half))
    }
    for (const { given } of isGiven ? commits : commits.slice(0, 1))
      committer.onCommitted(given ?? offsets, { isGiven })
    for (const { outcome } of commits) outcome.resolve()
  }
}

/** Returns how many commits from the start of the queue can share a request. */
function mergeableCount(waiting: readonly Commit[]): number {
  const isGiven = waiting[0]!.given !== undefined
  const isLast = ({ given }: Commit, index: number): boolean =>
    (waiting[index + 1]?.given !== undefined) !== isGiven ||
    (given?.some(({ metadata }) => (metadata?.length ?? 0) > REPLACEABLE_METADATA_LENGTH_MAX) ?? false)
  return waiting.findIndex(isLast) + 1 || waiting.length
}

/** Returns the last offset of each partition. */
function merged(commits: readonly Commit[]): NewOffset[] {
  return [...new Map(commits.flatMap(({ given }) => given!.map((row) => [partitionKey(row), row]))).values()]
}
