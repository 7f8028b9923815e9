/**
 * The topics of one trial, which all change together. Uses only Kafka's API, so that each step is the same for Ottla
 * and Apache Kafka.
 */
import { randomUUID } from 'node:crypto'
import type { Client } from '@ottla/client'
import {
  adminRequest,
  alterPartitionReassignments,
  createPartitions,
  createTopics,
  deleteTopics,
  describeLogDirs,
  electLeaders,
} from '@ottla/client/admin'
import { errorName } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { AlterReplicaLogDirs } from '@ottla/protocol/apis/34-alter-replica-log-dirs.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { IDS, PARTITIONS } from './cluster.ts'

/** The replicas of each partition, with the preferred leader first. */
export type Layout = readonly (readonly number[])[]

interface PartitionState {
  readonly partitionIndex: number
  readonly leaderId: number
  readonly replicaNodes: readonly number[]
  readonly isrNodes: readonly number[]
}

/**
 * The topics' `max.message.bytes`. It is below the clients' own limits, so that the broker is the one to reject a
 * record.
 */
export const BATCH_BYTES_MAX = 30_000
const POLL = { intervalMs: 200 }

/**
 * Each broker leads two partitions, so that a request can succeed in part. Each `shift` gives every partition another
 * leader.
 */
export function spread(replicas: number, shift = 0): Layout {
  return Array.from({ length: PARTITIONS }, (_, partition) =>
    Array.from({ length: replicas }, (_, rank) => IDS[(partition + rank + shift) % IDS.length]!),
  )
}

export function topicFor(name: string): string {
  return `${name.replaceAll(/\W/g, '-')}-${randomUUID().slice(0, 8)}`
}

export class Topics {
  readonly #client: Client
  readonly #names: readonly string[]

  constructor(client: Client, names: readonly string[]) {
    this.#client = client
    this.#names = names
  }

  /** Does not wait for the brokers to open the logs. */
  async create(assignments: Layout = spread(3)): Promise<void> {
    const configs = { 'max.message.bytes': `${BATCH_BYTES_MAX}` }
    check(
      await createTopics(
        this.#client,
        this.#names.map((name) => ({ name, assignments, configs })),
      ),
    )
  }

  /** Resolves when every broker has all its logs, so that none has a reason to reject a record. */
  async untilOpen(): Promise<void> {
    await this.untilInSync()
    const partitions = (await this.#viewOf(IDS[0]!)).flatMap((topic) => topic.partitions)
    const count = partitions.flatMap(({ replicaNodes }) => replicaNodes).length
    const isOpen = async () => (await this.#directoriesOf(IDS)).flatMap(({ replicas }) => replicas).length === count
    await waitUntil('the logs to be open', isOpen, POLL)
  }

  /** Resolves when no broker knows the topics. */
  async delete(): Promise<void> {
    check(await deleteTopics(this.#client, [...(await this.partitionCounts()).keys()]))
    for (const id of IDS) {
      const isDeleted = async () => (await this.#viewOf(id)).every(({ partitions }) => partitions.length === 0)
      await waitUntil(`broker ${id} to delete the topics`, isDeleted, POLL)
    }
  }

  async grow(total: number): Promise<void> {
    check(
      await createPartitions(
        this.#client,
        this.#names.map((name) => ({ name, total })),
      ),
    )
  }

  async reassign(layout: Layout): Promise<void> {
    const moves = this.#names.flatMap((topic) => layout.map((replicas, partition) => ({ topic, partition, replicas })))
    check(await alterPartitionReassignments(this.#client, moves))
    await this.#until('the new replicas', (one) => `${one.replicaNodes}` === `${layout[one.partitionIndex]}`)
  }

  /** Repeats the election for partitions whose preferred leader is not in sync at the moment. */
  async electPreferred(): Promise<void> {
    const isDone = async (): Promise<boolean> => {
      const partitions = (await this.#viewOf(IDS[0]!)).flatMap(({ name, partitions }) =>
        partitions
          .filter(({ leaderId, replicaNodes }) => leaderId !== replicaNodes[0])
          .map(({ partitionIndex }) => ({ topic: name!, partition: partitionIndex })),
      )
      if (partitions.length > 0) await electLeaders(this.#client, 'preferred', { partitions })
      return partitions.length === 0
    }
    await waitUntil('the preferred leaders', isDone, POLL)
  }

  /** Moves a broker's replica of one partition of each topic to its other log directory. */
  async swapDirectories({ nodeId, partition }: { nodeId: number; partition: number }): Promise<void> {
    const describe = () => this.#directoriesOf([nodeId], [partition])
    const before = await describe()
    const targets = new Map(before.map(({ path }, index) => [path, before[1 - index]!.replicas]))
    const dirs = Array.from(targets, ([path, replicas]) => ({
      path,
      topics: replicas.map(({ topic }) => ({ name: topic, partitions: [partition] })),
    }))
    const call = { api: AlterReplicaLogDirs, request: { dirs }, reads: false, nodeId }
    const { results } = await adminRequest(this.#client, call, {})
    for (const { errorCode } of results.flatMap(({ partitions }) => partitions))
      if (errorCode !== 0) throw new Error(`Cannot move a replica of broker ${nodeId}: ${errorName(errorCode)}`)
    const listOf = (replicas: readonly { topic: string }[]): string =>
      `${replicas.map(({ topic }) => topic).toSorted()}`
    const hasMoved = async () =>
      (await describe()).every(({ path, replicas }) => listOf(replicas) === listOf(targets.get(path)!))
    await waitUntil(`the moves of broker ${nodeId}`, hasMoved, POLL)
  }

  untilInSync(): Promise<void> {
    return this.#until('full ISRs', (one) => one.leaderId > 0 && one.isrNodes.length === one.replicaNodes.length)
  }

  untilLedWithout(id: number): Promise<void> {
    const others = IDS.filter((other) => other !== id)
    return this.#until('new leaders', ({ leaderId }) => others.includes(leaderId), others)
  }

  /** Has only the topics that exist. */
  async partitionCounts(): Promise<Map<string, number>> {
    const existing = (await this.#viewOf(IDS[0]!)).filter(({ partitions }) => partitions.length > 0)
    return new Map(existing.map(({ name, partitions }) => [name!, partitions.length]))
  }

  async #until(what: string, holds: (partition: PartitionState) => boolean, ids = IDS): Promise<void> {
    for (const id of ids) {
      const check = async () => {
        const late = (await this.#viewOf(id)).find(
          ({ partitions }) => partitions.length === 0 || !partitions.every(holds),
        )
        return late === undefined || { missing: JSON.stringify(late) }
      }
      await waitUntil(`broker ${id} to report ${what}`, check, POLL)
    }
  }

  async #viewOf(nodeId: number) {
    const request = { topics: this.#names.map((name) => ({ name })), allowAutoTopicCreation: false }
    const isReachable = async (): Promise<boolean> => {
      const connection = await this.#client.connections.to(nodeId, 'main').catch(() => null)
      // A broker whose disks hang leaves the cluster, and the client does not notice its return by itself.
      if (connection === null) await this.#client.metadata.refresh()
      return connection !== null
    }
    await waitUntil(`broker ${nodeId} to be reachable`, isReachable, POLL)
    return (await adminRequest(this.#client, { api: Metadata, request, reads: true, nodeId }, {})).topics
  }

  #directoriesOf(nodeIds: readonly number[], partitions = [...Array(PARTITIONS).keys()]) {
    return describeLogDirs(this.#client, { nodeIds, topics: this.#names.map((topic) => ({ topic, partitions })) })
  }
}

function check(outcomes: readonly { readonly error: Error | null }[]): void {
  for (const { error } of outcomes) if (error !== null) throw error
}
