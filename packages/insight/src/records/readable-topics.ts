/**
 * Reads from many topics for a user who is authorized for only some of them. An authorization error fails the whole read and names only one
 * topic, so the topic list is split until the denied topics are found. Denied topics are skipped for a while, and then retried in case
 * access has been granted.
 */
import { type Clock, systemClock } from '@ottla/base/time'
import { ProtocolError } from '@ottla/protocol'

const LEFT_OUT_MS = 60_000

export class ReadableTopics {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #denied = new Map<string, number>()

  constructor(clock: Pick<Clock, 'monotonicMs'> = systemClock) {
    this.#clock = clock
  }

  /** Calls `read` with the authorized partitions, in one or more parts. */
  async read<T extends { readonly topic: string }>(
    topicPartitions: readonly T[],
    read: (some: readonly T[]) => Promise<void>,
  ): Promise<void> {
    const open = topicPartitions.filter(({ topic }) => !this.#isDenied(topic))
    if (open.length === 0) return
    try {
      await read(open)
    } catch (error) {
      if (!isDenied(error)) throw error
      const topics = [...new Set(open.map(({ topic }) => topic))]
      if (topics.length === 1) {
        this.#denied.set(topics[0]!, this.#clock.monotonicMs() + LEFT_OUT_MS)
        return
      }
      const half = new Set(topics.slice(0, topics.length / 2))
      const [some, others] = [open.filter(({ topic }) => half.has(topic)), open.filter(({ topic }) => !half.has(topic))]
      await this.read(some, read)
      await this.read(others, read)
    }
  }

  #isDenied(topic: string): boolean {
    const untilMs = this.#denied.get(topic)
    if (untilMs === undefined) return false
    if (this.#clock.monotonicMs() < untilMs) return true
    this.#denied.delete(topic)
    return false
  }
}

export function isDenied(error: unknown): boolean {
  return error instanceof ProtocolError && error.error === 'TOPIC_AUTHORIZATION_FAILED'
}
