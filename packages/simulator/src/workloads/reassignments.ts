/**
 * An operator moves replicas and leaders, including those of internal topics. The fault schedule decides the timing, so
 * a move can begin right after an internal event. Every move must complete.
 */

import type { Client } from '@ottla/client'
import { alterPartitionReassignments, electLeaders } from '@ottla/client/admin'
import { isReassigned, type PartitionImage } from '@ottla/metadata'
import type { SimulatedCluster } from '../cluster.ts'
import type { Fault, FaultHost } from '../faults/fault.ts'
import { TOPIC_PARTITIONS } from '../topics.ts'
import { nameOf, type TopicPartition, type Workload } from './workload.ts'

export interface ReassignmentsOptions {
  readonly cluster: SimulatedCluster
  readonly client: Client
}

interface Movable extends TopicPartition {
  readonly image: PartitionImage
}

const TIMEOUT_MS = 4_000
const REPLICAS_MAX = 3

export class Reassignments implements Workload {
  readonly #options: ReassignmentsOptions
  readonly #inFlight = new Set<Promise<void>>()

  constructor(options: ReassignmentsOptions) {
    this.#options = options
  }

  faults(host: FaultHost): readonly Fault[] {
    if (host.cluster.ids.length === 1) return []
    return [
      ['reassignment', (id) => this.#reassign(host, id)],
      ['leader-move', (id) => this.#moveLeaders(host, id)],
    ]
  }

  quiesce(): void {}

  unrest(): string | null {
    if (this.#inFlight.size > 0) return 'a reassignment request is still in flight'
    const moving = this.#movable().find(({ image }) => isReassigned(image))
    return moving === undefined ? null : `${nameOf(moving)} is still being moved`
  }

  check(): string[] {
    return []
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#inFlight)
  }

  /**
   * Reassigns a partition of the broker to two or three replicas in a random order. A single-replica partition keeps
   * its replication factor.
   */
  #reassign(host: FaultHost, id: number): void {
    const { cluster, random, pick } = host
    const own = this.#movable().filter(({ image }) => image.replicas.includes(id))
    if (own.length === 0) return
    const { image, ...topicPartition } = pick(own)
    const ranked = cluster.ids.map((broker) => ({ broker, rank: random.float() })).sort((a, b) => a.rank - b.rank)
    const count = image.replicas.length === 1 ? 1 : REPLICAS_MAX - random.below(2)
    this.#request(host, [{ ...topicPartition, replicas: ranked.slice(0, count).map(({ broker }) => broker) }])
  }

  /** Moves the leadership of some of the broker's partitions to their next replicas. */
  #moveLeaders(host: FaultHost, id: number): void {
    const led = this.#movable().filter(({ image }) => image.leader === id && !isReassigned(image))
    const moves = led
      .filter(({ image }) => image.replicas.length > 1 && host.random.below(3) > 0)
      .map(({ image, ...topicPartition }) => ({
        ...topicPartition,
        replicas: [...image.replicas.filter((other) => other !== id), id],
      }))
    if (moves.length > 0) this.#request(host, moves)
  }

  #request(
    { events, log }: FaultHost,
    moves: readonly (TopicPartition & { readonly replicas: readonly number[] })[],
  ): void {
    const { client } = this.#options
    events.count('reassignment')
    log(`an operator moves ${moves.map((move) => `${nameOf(move)} to ${move.replicas}`).join(', ')}`)
    const request = alterPartitionReassignments(client, moves, { timeoutMs: TIMEOUT_MS })
      .then(() => electLeaders(client, 'preferred', { partitions: moves, timeoutMs: TIMEOUT_MS }))
      .then(
        () => undefined,
        (error: Error) => log(`a reassignment has an unknown outcome: ${error.message}`),
      )
      .finally(() => this.#inFlight.delete(request))
    this.#inFlight.add(request)
  }

  /**
   * Returns the partitions that may be moved: those of internal topics, and those whose checkers can handle a change of
   * replicas.
   */
  #movable(): Movable[] {
    return [...this.#options.cluster.image.topicsByName.values()]
      .filter(({ name }) => name.startsWith('__') || TOPIC_PARTITIONS.some(({ topic }) => topic === name))
      .flatMap(({ name, partitions }) => partitions.map((image) => ({ topic: name, partition: image.index, image })))
  }
}
