/**
 * Finds the offsets up to which an input has all records, or their results, that the source topics have now. A task
 * commits its outputs with its input offsets. So for a repartition topic, these are its end offsets once the group has
 * committed those of the topics before it.
 */
import { getOrInsert } from '@ottla/base'
import { exponentialBackoffMs, pause } from '@ottla/base/time'
import { Coordinator } from '@ottla/client'
import { fetchOnce, partitionKey } from '@ottla/client/consumer'
import type { BacklogEnd } from '../topology.ts'
import type { InstanceContext } from './context.ts'
import type { Layout } from './layout.ts'
import { listTopicOffsets, type Offsets, type Partitions, partitionsOf } from './topic-offsets.ts'

/** The delays between the requests for the group's offsets. */
const POLL_BACKOFF = { firstMs: 10, maxMs: 100 }

interface BacklogHost {
  readonly layout: Layout
  /** Where a bounded run stops reading. */
  readonly sourceEnds: Offsets | undefined
  wake(): void
  fail(error: unknown): void
}

interface Request {
  offset: number
}

export class BacklogEnds {
  readonly #context: InstanceContext
  readonly #host: BacklogHost
  readonly #coordinator: Coordinator
  readonly #closing = new AbortController()
  /**
   * The topics that have a search in progress, with the requests that came too late for it, by partition. They share
   * the next one.
   */
  readonly #requests = new Map<string, Map<number, Request>>()
  /** The last result for each topic, which holds while its source topics have the same ends. */
  readonly #known = new Map<string, { readonly sourceEnds: Offsets; readonly ends: Offsets }>()

  constructor(context: InstanceContext, host: BacklogHost) {
    this.#context = context
    this.#host = host
    this.#coordinator = new Coordinator(context.client, context.topology.applicationId)
  }

  /** See `TaskContext.backlogEndOf`. */
  request(topic: string, partition: number): BacklogEnd {
    const { signal } = this.#closing
    const isSearching = this.#requests.has(topic)
    const queue = getOrInsert(this.#requests, topic, () => new Map<number, Request>())
    const request = getOrInsert(queue, partition, () => ({ offset: Infinity }))
    if (!isSearching) this.#serve(topic).catch((error: unknown) => signal.aborted || this.#host.fail(error))
    return request
  }

  close(): void {
    this.#closing.abort()
  }

  async #serve(topic: string): Promise<void> {
    const queue = this.#requests.get(topic)!
    while (queue.size > 0) {
      const requests = new Map(queue)
      queue.clear()
      const ends = await this.#endsOf(topic, [...requests.keys()])
      for (const [partition, request] of requests) request.offset = ends.get(partitionKey({ topic, partition }))!
      this.#host.wake()
    }
    this.#requests.delete(topic)
  }

  /** The result has at least the given partitions. */
  async #endsOf(topic: string, partitions: readonly number[]): Promise<Offsets> {
    const isSource = this.#context.topology.sourceTopics.includes(topic)
    const sources = isSource
      ? partitions.map((partition) => ({ topic, partition }))
      : partitionsOf(this.#host.layout, [...new Set(this.#sourcesOf(topic))])
    const sourceEnds = this.#host.sourceEnds ?? (await this.#list(sources, 'stable-end'))
    const known = this.#known.get(topic)
    if (known !== undefined && sourceEnds.entries().every(([key, end]) => known.sourceEnds.get(key) === end))
      return known.ends
    const ends = await this.#endsAfter(topic, sourceEnds)
    this.#known.set(topic, { sourceEnds, ends })
    return ends
  }

  #sourcesOf(topic: string): string[] {
    return this.#context.topology.repartitionInputs.get(topic)?.flatMap((input) => this.#sourcesOf(input)) ?? [topic]
  }

  async #endsAfter(topic: string, sourceEnds: Offsets): Promise<Offsets> {
    const inputs = this.#context.topology.repartitionInputs.get(topic)
    if (inputs === undefined) return sourceEnds
    for (const input of inputs) await this.#untilCommitted(input, await this.#endsAfter(input, sourceEnds))
    return await this.#list(partitionsOf(this.#host.layout, [topic]), 'end')
  }

  async #untilCommitted(topic: string, ends: Offsets): Promise<void> {
    const { signal } = this.#closing
    const partitions = partitionsOf(this.#host.layout, [topic])
    const fetch = () => fetchOnce(this.#coordinator, { partitions, identity: null, storedOnly: true, signal })
    // A partition without records may never get a committed offset.
    const offsets = new Map(await this.#list(partitions, 'beginning'))
    for (let polls = 1; ; polls++) {
      for (const committed of await this.#context.retry('fetch the offsets of a table', fetch, { signal }))
        offsets.set(partitionKey(committed), committed.offset)
      if (offsets.entries().every(([key, offset]) => offset >= (ends.get(key) ?? 0))) return
      await pause(exponentialBackoffMs(polls, POLL_BACKOFF), { timers: this.#context.client.ports.timers, signal })
      signal.throwIfAborted()
    }
  }

  #list(partitions: Partitions, at: 'beginning' | 'stable-end' | 'end'): Promise<Offsets> {
    return listTopicOffsets(this.#context, { partitions, at, signal: this.#closing.signal })
  }
}
