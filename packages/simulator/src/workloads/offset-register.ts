/**
 * A committed offset as a linearizable register. One client commits rising offsets, and another asks every broker for the offset, also those
 * that it has no reason to take for the coordinator. A response without an error must have at least the offset that was confirmed before
 * its request was sent.
 */
import type { FakeTime } from '@ottla/base/time/fake-time.ts'
import { alterGroupOffsets } from '@ottla/client/admin.ts'
import type { Client } from '@ottla/client/client.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import type { Trial } from '../search/trial.ts'
import { pause } from './late-copy.ts'
import type { Place, Workload } from './workload.ts'

export interface OffsetRegisterOptions {
  readonly trial: Trial
  readonly time: FakeTime
  /** The writer and the reader. */
  readonly first: Client
  readonly steady: Client
  readonly brokers: readonly number[]
  readonly place: Place
}

const GROUP = 'register'
const PAUSE_MS_MAX = 150
const TIMEOUT_MS = 1_000
/** The last version for one group. */
const VERSION_MAX = 7

export class OffsetRegister implements Workload {
  readonly #options: OffsetRegisterOptions
  readonly #calm = new AbortController()
  readonly #running: Promise<unknown>
  #confirmed = -1
  #anomaly: string | null = null

  constructor(options: OffsetRegisterOptions) {
    this.#options = options
    this.#running = Promise.all([this.#keepCommitting(), ...options.brokers.map((id) => this.#keepFetching(id))])
  }

  calmDown(): void {
    this.#calm.abort()
  }

  unrest(): null {
    return null
  }

  check(): string[] {
    return this.#anomaly === null ? [] : [this.#anomaly]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#calm.abort()
    await this.#running
  }

  async #keepCommitting(): Promise<void> {
    const { trial, time, first, place } = this.#options
    const [random, { signal }] = [trial.random('register'), this.#calm]
    for (let offset = 0; !signal.aborted; offset++) {
      const committing = alterGroupOffsets(first, GROUP, { offsets: [{ ...place, offset }], timeoutMs: TIMEOUT_MS })
      const [outcome] = await committing.catch(() => [])
      if (outcome?.error === null) this.#confirmed = offset
      await pause(time, 1 + random.below(PAUSE_MS_MAX), signal)
    }
  }

  async #keepFetching(id: number): Promise<void> {
    const { trial, time } = this.#options
    const [random, { signal }] = [trial.random(`reader of broker ${id}`), this.#calm]
    while (!signal.aborted) {
      await this.#fetch(id).catch(() => undefined)
      await pause(time, 1 + random.below(PAUSE_MS_MAX), signal)
    }
  }

  async #fetch(id: number): Promise<void> {
    const { trial, steady, place } = this.#options
    const connection = await steady.connections.to(id, 'main', { signal: this.#calm.signal })
    const confirmed = this.#confirmed
    const request = { groupId: GROUP, topics: [{ name: place.topic, partitionIndexes: [place.partition] }] }
    const response = await connection.request(OffsetFetch, request, { timeoutMs: TIMEOUT_MS, versionMax: VERSION_MAX })
    const row = response.topics[0]?.partitions[0]
    if (response.errorCode !== 0 || row?.errorCode !== 0) return
    trial.count('offset fetched')
    if (row.committedOffset >= confirmed || this.#anomaly !== null) return
    this.#anomaly = `stale offset: broker ${id} returned ${row.committedOffset} after ${confirmed} was confirmed`
    trial.log(this.#anomaly)
  }
}
