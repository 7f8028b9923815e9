/**
 * Remembers the outcomes of writes that have an Idempotency-Key, so that a retry does not store their records again.
 * The memory is that of one gateway: sharing it would need a transaction for each POST.
 */
import { createHash } from 'node:crypto'
import type { Counter } from '@ottla/base'
import type { Clock } from '@ottla/base/time'
import { HttpError } from '@ottla/service'
import { invalid } from '../route.ts'

/** How long a key is remembered. It is shorter than the idle time after which the gateway's thread exits. */
export const KEY_AGE_MS_MAX = 10 * 60_000
export const KEY_LENGTH_MAX = 255
/** Above this size, the oldest keys are forgotten early. */
export const REMEMBERED_BYTES_MAX = 32 * 1024 * 1024
const ENTRY_BYTES = 320
const POSITION_BYTES = 16

export interface Position {
  readonly partition: number
  readonly offset: number
}

export interface KeyedWrite {
  readonly key: string
  /** The user, the holder of the token, and the topic. Keys of different scopes are unrelated. */
  readonly scope: readonly (string | null)[]
  /** What a retry must repeat exactly. */
  readonly content: readonly (string | Uint8Array)[]
}

/** Sends the records for which `stored` has no position, and resolves with the outcome of every record. */
export type Write<Failure> = (stored: (index: number) => Position | null) => Promise<(Position | Failure)[]>

interface Entry {
  readonly fingerprint: string
  readonly startMs: number
  /** The partition and the offset of each record in turn, or −1 for a record that was not acknowledged. */
  positions: readonly number[]
  /** Settles when the last attempt has ended. */
  attempt: Promise<unknown> | null
}

export class RecentWrites {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #forgotten: Pick<Counter, 'add'>
  /** Oldest first. */
  readonly #entries = new Map<string, Entry>()
  #bytes = 0

  /** `forgotten` counts the keys that were evicted before their time. */
  constructor(clock: Pick<Clock, 'monotonicMs'>, forgotten: Pick<Counter, 'add'>) {
    this.#clock = clock
    this.#forgotten = forgotten
  }

  /**
   * Runs `write` after the earlier attempts with this key. Rejects with HttpError if the key was used for other
   * content.
   */
  async run<Failure extends object>(keyed: KeyedWrite, write: Write<Failure>): Promise<(Position | Failure)[]> {
    if (keyed.key === '' || keyed.key.length > KEY_LENGTH_MAX)
      throw invalid(`The Idempotency-Key must have 1 to ${KEY_LENGTH_MAX} characters`)
    const [id, fingerprint] = [digestOf([JSON.stringify([keyed.scope, keyed.key])]), digestOf(keyed.content)]
    this.#evict()
    while (this.#entries.get(id)?.attempt != null) await this.#entries.get(id)!.attempt
    const entry = this.#entries.get(id) ?? {
      fingerprint,
      startMs: this.#clock.monotonicMs(),
      positions: [],
      attempt: null,
    }
    if (entry.fingerprint !== fingerprint)
      throw new HttpError(422, 'The Idempotency-Key was already used for a different request. Nothing was written')
    if (!this.#entries.has(id)) this.#bytes += sizeOf(entry)
    this.#entries.set(id, entry)
    const attempt = this.#attempt(entry, write)
    entry.attempt = attempt
      .catch(() => {})
      .then(() => {
        entry.attempt = null
        // A request that has stored nothing may be corrected and sent again with the same key.
        if (entry.positions.length === 0) this.#remove(id, entry)
      })
    return await attempt
  }

  async #attempt<Failure extends object>(entry: Entry, write: Write<Failure>): Promise<(Position | Failure)[]> {
    const outcomes = await write((index) => {
      const [partition = -1, offset = -1] = [entry.positions[2 * index], entry.positions[2 * index + 1]]
      return partition < 0 ? null : { partition, offset }
    })
    if (!outcomes.some((one) => 'offset' in one)) return outcomes
    this.#bytes -= sizeOf(entry)
    entry.positions = outcomes.flatMap((one) => ('offset' in one ? [one.partition, one.offset] : [-1, -1]))
    this.#bytes += sizeOf(entry)
    return outcomes
  }

  #evict(): void {
    const oldestMs = this.#clock.monotonicMs() - KEY_AGE_MS_MAX
    for (const [id, entry] of this.#entries) {
      const isExpired = entry.startMs <= oldestMs
      if (!isExpired && this.#bytes <= REMEMBERED_BYTES_MAX) return
      if (entry.attempt !== null) continue
      if (!isExpired) this.#forgotten.add()
      this.#remove(id, entry)
    }
  }

  #remove(id: string, entry: Entry): void {
    this.#entries.delete(id)
    this.#bytes -= sizeOf(entry)
  }
}

function sizeOf({ positions }: Pick<Entry, 'positions'>): number {
  return ENTRY_BYTES + (positions.length / 2) * POSITION_BYTES
}

function digestOf(parts: readonly (string | Uint8Array)[]): string {
  const hash = createHash('sha256')
  for (const part of parts) hash.update(`${part.length} `).update(part)
  return hash.digest('base64')
}
