/** The registry's routes on a list of records, without a broker or HTTP. It is fast enough for randomized tests. */
import type { Client } from '@ottla/client'
import type { Check, RunCheck } from '../checks/check-types.ts'
import { runCheck } from '../checks/checks.ts'
import { RegistryError } from '../errors.ts'
import { Permissions } from '../permissions.ts'
import { Call } from '../routes/call.ts'
import { ROUTES } from '../routes/route-table.ts'
import { FingerprintCache } from '../rules/candidate.ts'
import type { TextRecord } from '../store/records.ts'
import { RegistryState } from '../store/state.ts'
import type { Decide } from '../store/store.ts'

export interface MemoryRequest {
  readonly params?: Readonly<Record<string, string>>
  readonly query?: Readonly<Record<string, string>>
  readonly body?: object
  /** Default: everything is allowed. */
  readonly permissions?: Permissions
  /** Runs between the two evaluations of a change, like a request that wins the race to write. */
  readonly meanwhile?: () => Promise<void>
}

const NO_CLIENT = {} as Client
const PERMISSIONS = new Permissions({ isEnforced: async () => false }, async () => NO_CLIENT)

export class MemoryRegistry {
  #records: TextRecord[] = []
  #state = new RegistryState()
  readonly #checking = {
    run: (async (check: Check) => runCheck(check)) as RunCheck,
    fingerprints: new FingerprintCache(),
    signal: new AbortController().signal,
  }

  /**
   * `route` is the method and the path pattern. Resolves with the response, or with the error if the request is
   * rejected.
   */
  async send<T>(route: string, request: MemoryRequest): Promise<T | RegistryError> {
    const { handle } = ROUTES.find(({ method, path }) => `${method} ${path}` === route)!
    const call = new Call({
      params: request.params ?? {},
      query: new URLSearchParams(request.query),
      readBody: async () => JSON.parse(JSON.stringify(request.body ?? {})),
      client: NO_CLIENT,
      store: { cached: null, read: async () => this.#state, change: (decide) => this.#change(decide, request) },
      permissions: request.permissions ?? PERMISSIONS,
      checking: this.#checking,
    })
    try {
      return (await handle(call)) as T
    } catch (error) {
      if (error instanceof RegistryError) return error
      throw error
    }
  }

  /** Compacts the oldest part of the log, and replays the log. `share` is the fraction to compact. */
  restart({ share, dropsTombstones }: { share: number; dropsTombstones: boolean }): void {
    const head = this.#records.splice(0, Math.round(share * this.#records.length))
    const last = new Map(head.map((record) => [record.key, record]))
    const kept = head.filter((record) => last.get(record.key) === record && (record.value !== null || !dropsTombstones))
    const records = [...kept, ...this.#records]
    this.#records = []
    this.#state = new RegistryState()
    this.#append(records)
  }

  async #change<T>(decide: Decide<T>, { meanwhile }: MemoryRequest): Promise<T> {
    const first = await decide(this.#state, 0)
    if (first.entries.length === 0) return first.result
    await meanwhile?.()
    const { entries, result } = await decide(this.#state, 0)
    this.#append(this.#state.recordsOf(entries))
    return result
  }

  #append(records: readonly TextRecord[]): void {
    for (const record of records) this.#state.apply({ ...record, offset: this.#records.push(record) - 1, isOwn: true })
  }
}
