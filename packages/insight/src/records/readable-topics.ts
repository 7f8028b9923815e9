/**
 * Reads from many topics for a user who is authorized for only some of them. Apache Kafka does not say beforehand which
 * they are. There, an authorization error fails the whole read and names only one topic, so the topic list is split
 * until the denied topics are found. They are skipped for a while, and then retried in case access has been granted.
 */
import { type Clock, systemClock } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { ProtocolError } from '@ottla/protocol'
import { KnownPermissions, onTopic } from '../access/known-permissions.ts'

const LEFT_OUT_MS = 60_000

export class ReadableTopics {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #denied = new Map<string, number>()
  readonly #permissions: KnownPermissions

  constructor(permissions = new KnownPermissions(), clock: Pick<Clock, 'monotonicMs'> = systemClock) {
    this.#permissions = permissions
    this.#clock = clock
  }

  /** Calls `read` with the authorized partitions, in one or more parts. */
  async read<T extends { readonly topic: string }>(
    client: Client,
    topicPartitions: readonly T[],
    read: (some: readonly T[]) => Promise<void>,
  ): Promise<void> {
    const allowed = await this.#permissions.filter(client, topicPartitions, ({ topic }) => onTopic('read', topic))
    const open = allowed.filter(({ topic }) => !this.#isDenied(topic))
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
      await this.read(client, some, read)
      await this.read(client, others, read)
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
