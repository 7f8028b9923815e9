/**
 * An in-memory metadata store whose requests can fail and whose watch can lag, for tests of the components that write
 * to it.
 */
import assert from 'node:assert/strict'
import { aborted, deferred } from '@ottla/base'
import {
  type CommitOutcome,
  type CommitRequest,
  type Lease,
  type Snapshot,
  StoreUnavailable,
  type WatchEvent,
} from '@ottla/metadata'
import { type MemoryFaults, MemoryStore } from '@ottla/metadata/memory'

/** A component that asks for more leases than this is in a loop. */
const LEASES_MAX = 20

export class FlakyStore extends MemoryStore {
  readonly faults: MemoryFaults
  readonly leases: Lease[] = []
  readonly compactions: number[] = []
  /** While it is set, reads and requests for a lease fail with it. */
  error: Error | null = null
  /** While it is set, reads and requests for a lease get no response, and fail when they are aborted. */
  isSilent = false
  /** How many of the next commits are lost with an unknown outcome. */
  lostCommits = 0
  #watchResumed = Promise.resolve()

  constructor() {
    const faults: MemoryFaults = {}
    super({ faults })
    this.faults = faults
  }

  /** Holds back the events of all watches until the returned function is called. */
  pauseWatch(): () => void {
    const { promise, resolve } = deferred<void>()
    this.#watchResumed = promise
    return resolve
  }

  /** Writes documents as another broker would, and returns the revision. Null deletes a document. */
  async write(documents: { readonly [key: string]: string | null }): Promise<number> {
    const entries = Object.entries(documents)
    const puts = entries.flatMap(([key, value]) => (value === null ? [] : [{ key, value }]))
    const outcome = await this.commit({
      ifRevision: [],
      puts,
      deletes: entries.filter(([, value]) => value === null).map(([key]) => key),
    })
    assert.ok(outcome.type === 'committed')
    return outcome.revision
  }

  override async read(prefix: string, options?: { signal?: AbortSignal }): Promise<Snapshot> {
    await this.#respond(options?.signal)
    return await super.read(prefix, options)
  }

  override async commit(request: CommitRequest): Promise<CommitOutcome> {
    if (this.lostCommits === 0) return await super.commit(request)
    this.lostCommits--
    return { type: 'unknown' }
  }

  override async lease(ttlMs: number, options?: { signal?: AbortSignal }): Promise<Lease> {
    await this.#respond(options?.signal)
    assert.ok(this.leases.length < LEASES_MAX, 'Too many leases')
    this.leases.push(await super.lease(ttlMs))
    return this.leases.at(-1)!
  }

  override async *watch(after: number, options: { signal: AbortSignal }): AsyncIterable<WatchEvent> {
    for await (const event of super.watch(after, options)) {
      await this.#watchResumed
      yield event
    }
  }

  override async compact(before = 0): Promise<void> {
    this.compactions.push(before)
  }

  async #respond(signal = new AbortController().signal): Promise<void> {
    if (this.error !== null) throw this.error
    if (!this.isSilent) return
    await aborted(signal)
    throw new StoreUnavailable('The request was aborted')
  }
}
