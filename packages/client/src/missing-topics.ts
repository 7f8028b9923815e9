/**
 * Notices when a topic is created for which consumers of this client wait. Kafka's protocol has no notification for
 * that, so the client polls: one request a second for all its missing topics, and none while no topic is missing. A
 * topic that the client finds by other means, such as a send, is noticed immediately.
 */
import type { Timer, Timers } from '@ottla/base/time'
import { isUsable, type Metadata, topicError } from './metadata.ts'

/** The interval between lookups, in ms. An idle consumer fetches twice as often. */
const POLL_INTERVAL_MS = 1_000
/** Polling ends with these errors, because the creation of the topic would not end them. */
const LASTING: readonly unknown[] = ['TOPIC_AUTHORIZATION_FAILED', 'INVALID_TOPIC_EXCEPTION']

interface Watch {
  readonly names: ReadonlySet<string>
  readonly onFound: () => void
}

export class MissingTopics {
  readonly #metadata: Metadata
  readonly #timers: Timers
  readonly #watches = new Set<Watch>()
  #timer: Timer | null = null
  #isPolling = false

  constructor(metadata: Metadata, timers: Timers) {
    this.#metadata = metadata
    this.#timers = timers
  }

  /** Calls `onFound` once, as soon as one of the topics is known to exist, unless the result is disposed before. */
  watch(names: readonly string[], onFound: () => void): Disposable {
    const watch = { names: new Set(names), onFound }
    if (names.some((name) => isUsable(this.#metadata.topic(name)))) onFound()
    else if (names.length > 0) this.#watches.add(watch)
    this.#schedule()
    return { [Symbol.dispose]: () => this.#remove(watch) }
  }

  found(name: string): void {
    for (const watch of this.#watches) {
      if (!watch.names.has(name)) continue
      this.#remove(watch)
      watch.onFound()
    }
  }

  #remove(watch: Watch): void {
    this.#watches.delete(watch)
    if (this.#watches.size > 0) return
    this.#timer?.cancel()
    this.#timer = null
  }

  #schedule(): void {
    if (this.#watches.size > 0 && !this.#isPolling)
      this.#timer ??= this.#timers.after(POLL_INTERVAL_MS, () => void this.#poll())
  }

  async #poll(): Promise<void> {
    this.#timer = null
    this.#isPolling = true
    const watched = new Set(this.#watches.values().flatMap(({ names }) => names))
    const names = [...watched].filter((name) => !LASTING.includes(this.#metadata.topic(name)?.error))
    // An error only delays the discovery. The consumer's own requests report it.
    await this.#metadata.lookUp(names, { autoCreate: false }).catch(() => {})
    this.#isPolling = false
    this.#schedule()
  }
}

/**
 * Lets the broker create those of the topics that do not exist. They stay missing if its settings forbid that. Rejects
 * with ProtocolError for an invalid name or a missing ACL.
 */
export async function createMissing(
  metadata: Metadata,
  names: readonly string[],
  abort: { signal?: AbortSignal },
): Promise<void> {
  await metadata.lookUp(names, { ...abort, autoCreate: true })
  const refused = names.map((name) => metadata.topic(name)).find((topic) => LASTING.includes(topic?.error))
  if (refused !== undefined) throw topicError(refused.name, refused.error)
}
