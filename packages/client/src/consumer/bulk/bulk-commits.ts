/**
 * Commits the offsets of a bulk consumer. A partition's offset is that of its first record in the bulks or, if they
 * hold none, the group consumer's own, which also passes transaction markers. No offset is taken from a call, so a call
 * that returns after its partition was lost, or has come back, commits nothing.
 *
 * Invariant: a partition's records leave the bulks unprocessed only in the synchronous step that ends its commits.
 */
import { asError } from '@ottla/base'
import type { Client } from '../../client.ts'
import { backoffMs } from '../../retry.ts'
import { type GroupPartition, partitionKey } from '../group/membership.ts'
import { isTransientError } from '../group/offset-commits.ts'
import type { NewOffset } from '../group/offset-requests.ts'
import type { GroupConsumer } from '../group-consumer.ts'
import type { Bulks } from './bulks.ts'

/** A commit can fail although the member keeps its partitions, if it crosses the response that has a new generation. */
const LAST_COMMIT_ATTEMPTS_MAX = 3

export interface BulkCommitsOptions {
  readonly client: Client
  readonly group: string
  readonly consumer: () => GroupConsumer
  readonly bulks: Bulks
  /** Called with an error that a later commit would get too. */
  readonly onError: (error: unknown) => void
}

export class BulkCommits {
  readonly #options: BulkCommitsOptions
  /** The assigned partitions by key, each with the last offset that is known to be stored. */
  readonly #assigned = new Map<string, { stored: NewOffset | null }>()
  #committing: Promise<void> | null = null
  #isRequested = false

  constructor(options: BulkCommitsOptions) {
    this.#options = options
  }

  assign(partitions: readonly GroupPartition[]): void {
    for (const one of partitions) this.#assigned.set(partitionKey(one), { stored: null })
  }

  /** Commits what is processed. Calls that arrive during a request share the next one. Never rejects. */
  commit(): Promise<void> {
    this.#isRequested = true
    this.#committing ??= this.#commitRequested()
    return this.#committing
  }

  /** Drops the partitions at once, and commits their processed records. Never rejects. */
  async handOver(partitionKeys: ReadonlySet<string>): Promise<void> {
    const { backoff, ports } = this.#options.client
    const offsets = this.#due().filter((one) => partitionKeys.has(partitionKey(one)))
    this.drop(partitionKeys)
    for (let attempt = 1; !(await this.#send(offsets)) && attempt < LAST_COMMIT_ATTEMPTS_MAX; attempt++) {
      await ports.timers.sleep(backoffMs(attempt, { backoff, random: ports.random }))
      // The wait of `close` may have run out, and the partitions may have other owners by now.
      const assigned = new Set(this.#options.consumer().assignment.map(partitionKey))
      if (!offsets.every((one) => assigned.has(partitionKey(one)))) return
    }
  }

  drop(partitionKeys: ReadonlySet<string>): void {
    for (const key of partitionKeys) this.#assigned.delete(key)
    this.#options.bulks.drop(partitionKeys)
  }

  async #commitRequested(): Promise<void> {
    while (this.#isRequested) {
      this.#isRequested = false
      await this.#send(this.#due())
    }
    this.#committing = null
  }

  #due(): NewOffset[] {
    const firstOffsetOf = this.#options.bulks.firstOffsets()
    return this.#options.consumer().uncommitted.flatMap((read) => {
      const state = this.#assigned.get(partitionKey(read))
      return (state && dueOffset(read, { firstHeld: firstOffsetOf(read), stored: state.stored })) ?? []
    })
  }

  /** Returns whether all offsets are stored. */
  async #send(offsets: readonly NewOffset[]): Promise<boolean> {
    if (offsets.length === 0) return true
    const { client, group, consumer, onError } = this.#options
    const states = offsets.map((one) => this.#assigned.get(partitionKey(one)))
    try {
      await consumer().commit(offsets)
      for (const [index, state] of states.entries()) if (state !== undefined) state.stored = offsets[index]!
      return true
    } catch (error) {
      client.events.emit({ type: 'commit-failed', group, error: asError(error) })
      if (!isTransientError(error)) onError(error)
      return false
    }
  }
}

/**
 * Returns the offset to commit for a partition, or null if it is stored already. `read` is the group consumer's
 * uncommitted offset, whose leader epoch does not apply to an earlier one.
 */
export function dueOffset(
  read: NewOffset,
  { firstHeld, stored }: { firstHeld: number; stored: NewOffset | null },
): NewOffset | null {
  if (firstHeld >= read.offset) return read
  const isStored = firstHeld === stored?.offset && read.topicId === stored.topicId
  return isStored ? null : { ...read, offset: firstHeld, leaderEpoch: -1 }
}
