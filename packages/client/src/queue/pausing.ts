/**
 * Pauses and resumes the workers of a queue. Guarantee: a worker that can reach the brokers starts no job once it has
 * read the pause, and a new worker reads it before its first job.
 *
 * The last record with the key `paused` in the compacted topic `NAME.control` is `true` or `false`. The first pause
 * creates the topic, so a worker looks the topic up regularly until it exists, and follows it from then on.
 */
import { aborted } from '@ottla/base'
import { pause } from '@ottla/base/time'
import { describeTopics } from '../admin/topics.ts'
import { blameOf } from '../blame.ts'
import type { Client } from '../client.ts'
import { Producer } from '../producer/producer.ts'
import { isRetriable } from '../retry.ts'
import { COMPACTED, ensureTopic } from './queue-setup.ts'
import { type Tail, TopicView } from './topic-view.ts'

const KEY = 'paused'
const LOOKUP_INTERVAL_MS = 1_000
/** A worker without an ACL for the topic asks less often, because brokers log each denial. */
const DENIED_INTERVAL_MS = 60_000

/** Rejects with ProtocolError, for example if an ACL is missing. */
export async function setPaused(client: Client, queue: string, { isPaused }: { isPaused: boolean }): Promise<void> {
  const topic = controlTopicOf(queue)
  const isNew = (await lookUp(client, topic)) !== 'exists'
  if (isNew) await ensureTopic(client, { name: topic, partitions: 1, configs: COMPACTED })
  await client.metadata.refresh()
  await using producer = new Producer(client, { autoCreateTopics: false, isRelay: true })
  await producer.send(topic, { partition: 0, key: KEY, value: String(isPaused) })
  // Running workers have not found the new topic yet.
  if (isNew && isPaused) await client.ports.timers.sleep(1.5 * LOOKUP_INTERVAL_MS)
}

export async function readPaused(client: Client, queue: string): Promise<boolean> {
  await using watch = new PauseWatch(client, queue)
  await watch.read()
  return watch.isPaused
}

export class PauseWatch {
  isPaused = false
  readonly #client: Client
  readonly #queue: string
  readonly #view: TopicView<{ isPaused: boolean }>
  #tail: Tail<{ isPaused: boolean }> | null = null
  #intervalMs = LOOKUP_INTERVAL_MS
  #onChange = (): void => {}

  constructor(client: Client, queue: string) {
    this.#client = client
    this.#queue = queue
    const topic = controlTopicOf(queue)
    this.#view = new TopicView<{ isPaused: boolean }>({
      client,
      topic,
      isolation: 'read_uncommitted',
      begin: async () => {
        await client.metadata.refresh()
        return { state: { isPaused: false }, windowMs: Number.POSITIVE_INFINITY }
      },
      apply: (state, { key, value }) => {
        if (String(key) === KEY) state.isPaused = String(value) === 'true'
        // While a new tail reads the older records, their values must not reach the worker.
        if (state === this.#tail?.state) this.#set(state.isPaused)
      },
    })
  }

  /** Reads the current state. Rejects if the topic exists but cannot be read. */
  async read(): Promise<void> {
    const found = await lookUp(this.#client, controlTopicOf(this.#queue))
    this.#intervalMs = found === 'denied' ? DENIED_INTERVAL_MS : LOOKUP_INTERVAL_MS
    this.#tail = found === 'exists' ? await this.#view.tail() : null
    // A denial says nothing about the state, so the state stays as it is.
    if (found !== 'denied') this.#set(this.#tail?.state.isPaused ?? false)
  }

  /** Follows the state until the signal aborts. While the state cannot be read, it stays as it is. */
  async follow({ onChange, signal }: { onChange: () => void; signal: AbortSignal }): Promise<void> {
    const { events, ports } = this.#client
    this.#onChange = onChange
    for (let isFailing = false; !signal.aborted;) {
      if (this.#tail?.ended.aborted === false) await aborted(this.#tail.ended)
      else await pause(this.#intervalMs, { timers: ports.timers, signal })
      try {
        if (!signal.aborted) await this.read()
        isFailing = false
      } catch (error) {
        if (isFailing || signal.aborted || isRetriable(error) || blameOf(error) !== 'environment') continue
        isFailing = true
        events.emit({
          type: 'queue-failed',
          queue: this.#queue,
          task: 'read whether it is paused',
          error: error as Error,
        })
      }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#view[Symbol.asyncDispose]()
  }

  #set(isPaused: boolean): void {
    if (isPaused === this.isPaused) return
    this.isPaused = isPaused
    this.#onChange()
  }
}

export function controlTopicOf(queue: string): string {
  return `${queue}.control`
}

async function lookUp(client: Client, topic: string): Promise<'exists' | 'missing' | 'denied'> {
  const { error } = (await describeTopics(client, [topic]))[0]!
  if (error === null) return 'exists'
  if (error.error === 'TOPIC_AUTHORIZATION_FAILED') return 'denied'
  // The name is invalid if the suffix makes it too long.
  if (error.error === 'UNKNOWN_TOPIC_OR_PARTITION' || error.error === 'INVALID_TOPIC_EXCEPTION') return 'missing'
  throw error
}
