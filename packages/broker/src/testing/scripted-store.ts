/**
 * An in-memory metadata store that records the commits of the code under test, and lets a test act before each of them.
 */
import assert from 'node:assert/strict'
import type { CommitOutcome, CommitRequest, Snapshot } from '@ottla/metadata'
import { MemoryStore } from '@ottla/metadata/memory'

/** The store responds immediately, so a bug that retries forever would otherwise hang its test. */
const REQUESTS_MAX = 500

/** Documents by key. Null deletes a key. */
export type Documents = { readonly [key: string]: string | null }

export class ScriptedStore extends MemoryStore {
  isExternal = true
  readonly commits: CommitRequest[] = []
  /** Called before a commit, with its index in `commits`. If it returns an outcome, the commit is not applied. */
  beforeCommit: (index: number, request: CommitRequest) => Promise<CommitOutcome | undefined> = async () => undefined
  #requests = 0

  override async read(prefix: string, options?: { signal?: AbortSignal }): Promise<Snapshot> {
    this.#count()
    return await super.read(prefix, options)
  }

  override async commit(request: CommitRequest): Promise<CommitOutcome> {
    this.#count()
    return (await this.beforeCommit(this.commits.push(request) - 1, request)) ?? (await this.apply(request))
  }

  /** Commits as another process would, without a record in `commits`. */
  apply(request: CommitRequest): Promise<CommitOutcome> {
    return super.commit(request)
  }

  /** Writes the documents unconditionally, as another process would. */
  async write(documents: Documents): Promise<undefined> {
    const puts = Object.entries(documents).flatMap(([key, value]) => (value === null ? [] : [{ key, value }]))
    await this.apply({ ifRevision: [], puts, deletes: Object.keys(documents).filter((key) => documents[key] === null) })
  }

  async documents(prefix = ''): Promise<Documents> {
    return Object.fromEntries((await super.read(prefix)).entries.map(({ key, value }) => [key, value]))
  }

  #count(): void {
    assert.ok(++this.#requests <= REQUESTS_MAX, `The store has received more than ${REQUESTS_MAX} requests`)
  }
}
