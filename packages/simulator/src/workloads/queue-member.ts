/**
 * One share consumer, implemented with raw protocol requests. It processes records for a while, and then accepts,
 * releases or rejects them, or lets their locks expire.
 */

import { type Random, randomUuid } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { DELIVER_AT_HEADER } from '@ottla/broker/testing/internals.ts'
import { type Client, Coordinator } from '@ottla/client'
import { errorName, type ResponseOf } from '@ottla/protocol'
import { ShareGroupHeartbeat } from '@ottla/protocol/apis/76-share-group-heartbeat.ts'
import { ShareFetch } from '@ottla/protocol/apis/78-share-fetch.ts'
import { batchesIn, recordsOf } from '@ottla/protocol/records'
import type { Events } from '../checkers/events.ts'
import type { ClientHosts } from '../client-hosts.ts'
import type { Acknowledgement, Delivery, QueueHistory, QueueSession } from './queue-history.ts'
import { pause } from './stale-request.ts'
import type { TopicPartition } from './workload.ts'

export interface QueueMemberOptions {
  readonly time: FakeTime
  readonly random: Random
  readonly clients: ClientHosts
  readonly events: Events
  readonly history: QueueHistory
  readonly group: string
  readonly topic: string
  /** Identifies the partition's current leader, with its epoch, incarnation and clock. */
  readonly leadership: (topicPartition: TopicPartition) => {
    readonly id: number
    readonly text: string
    readonly wallMs: number
  }
  /** Whether all faults have healed. The consumer then accepts every record. */
  readonly isCalm: () => boolean
}

const HEARTBEAT_MS = 500
const RETRY_MS = 300
const REQUEST_TIMEOUT_MS = 2_000
const WORK_MS_MAX = 400
const TYPES = { accept: 1, release: 2, reject: 3 } as const
const RECORDS_MAX = 20

interface BrokerSession {
  readonly session: QueueSession
  epoch: number
  readonly partitions: Set<number>
  held: Delivery[]
}

export class QueueMember {
  readonly #options: QueueMemberOptions
  readonly #id: string
  readonly #host: string
  readonly #opening: Promise<Client>
  readonly #stop = new AbortController()
  readonly #sessions = new Map<number, BrokerSession>()
  #assigned: readonly number[] = []
  #memberEpoch = 0
  /** Resolves when the consumer has stopped, including when it could not reach any broker. */
  readonly ended: Promise<void>
  /** The partitions of the in-flight fetch. */
  #fetching: readonly TopicPartition[] = []

  constructor(options: QueueMemberOptions) {
    this.#options = options
    this.#id = randomUuid(options.random)
    const { host, client } = options.clients.open({ signal: this.#stop.signal })
    this.#host = host
    this.#opening = client
    this.ended = this.#live().catch(() => undefined)
  }

  /** Exits without notifying the group. Pending responses never arrive. */
  crash(): void {
    this.#options.clients.crash(this.#host)
    this.#options.history.missed(this.#fetching)
    this.#stop.abort(new Error('The consumer dies'))
  }

  /** Finishes its work and leaves the group. */
  async leave(): Promise<void> {
    this.#stop.abort(new Error('The consumer leaves'))
    await this.ended
    const client = await this.#opening.catch(() => null)
    if (client !== null) await this.#beat(client, -1).catch(() => undefined)
    await client?.[Symbol.asyncDispose]()
  }

  async #live(): Promise<void> {
    const client = await this.#opening
    await Promise.all([this.#keepBeating(client), this.#keepWorking(client)])
  }

  async #keepBeating(client: Client): Promise<void> {
    const { signal } = this.#stop
    while (!signal.aborted) {
      await this.#beat(client, this.#memberEpoch).catch(() => undefined)
      await pause(client.ports.timers, HEARTBEAT_MS, signal)
    }
  }

  async #beat(client: Client, memberEpoch: number): Promise<void> {
    const { group: groupId, topic } = this.#options
    const response = await new Coordinator(client, groupId).once({
      api: ShareGroupHeartbeat,
      request: { groupId, memberId: this.#id, memberEpoch, rackId: null, subscribedTopicNames: [topic] },
      codes: ({ errorCode }) => [errorCode],
      timeoutMs: REQUEST_TIMEOUT_MS,
    })
    if (response.errorCode !== 0) {
      this.#memberEpoch = 0
      return
    }
    this.#memberEpoch = response.memberEpoch
    if (response.assignment === null) return
    this.#assigned = response.assignment.topicPartitions.flatMap(({ partitions }) => partitions)
  }

  async #keepWorking(client: Client): Promise<void> {
    const { signal } = this.#stop
    const { topic, random } = this.#options
    const lane = client.connections.newLane('reader')
    while (!signal.aborted) {
      await client.metadata.findAll([topic], { signal }).catch(() => undefined)
      const byLeader = Map.groupBy(
        this.#assigned,
        (partition) => client.metadata.leader(topic, partition)?.leaderId ?? -1,
      )
      // Refresh the metadata explicitly: a partition without a leader is not fetched, so no fetch error would trigger a
      // refresh.
      if (byLeader.has(-1)) await client.metadata.refresh({ signal }).catch(() => undefined)
      for (const nodeId of new Set([...byLeader.keys(), ...this.#sessions.keys()])) {
        if (nodeId < 0 || signal.aborted) continue
        const hasSucceeded = await this.#fetch({ client, lane, nodeId }, byLeader.get(nodeId) ?? [])
        if (!hasSucceeded) await client.metadata.refresh({ signal }).catch(() => undefined)
      }
      await pause(client.ports.timers, 1 + random.below(byLeader.size > 0 ? WORK_MS_MAX : RETRY_MS), signal)
    }
    client.connections.closeLane(lane)
  }

  /** Acknowledges the records acquired from the broker, and fetches more. Returns false after an error. */
  async #fetch(
    to: {
      readonly client: Client
      readonly lane: ReturnType<Client['connections']['newLane']>
      readonly nodeId: number
    },
    partitions: readonly number[],
  ): Promise<boolean> {
    const { time, topic, group: groupId, history } = this.#options
    const { client, lane, nodeId } = to
    const known = this.#sessions.get(nodeId) ?? this.#newSession()
    this.#sessions.set(nodeId, known)
    const topicId = client.metadata.topic(topic)!.topicId
    const sentMs = time.monotonicMs()
    const acked = known.held.flatMap((delivery) => this.#decide(delivery, sentMs))
    const added = partitions.filter((partition) => !known.partitions.has(partition))
    const forgotten = [...known.partitions].filter((partition) => !partitions.includes(partition))
    const requested = new Set([...added, ...acked.map(({ partition }) => partition)])
    const fetching = [...new Set([...known.partitions, ...requested])].map((partition) => ({ topic, partition }))
    this.#fetching = fetching
    const led = fetching.map((topicPartition) => ({ topicPartition, ...this.#options.leadership(topicPartition) }))
    try {
      const connection = await client.connections.to(nodeId, lane, { signal: this.#stop.signal })
      const response = await connection.request(
        ShareFetch,
        {
          groupId,
          memberId: this.#id,
          shareSessionEpoch: known.epoch,
          maxWaitMs: 200,
          minBytes: 1,
          maxRecords: RECORDS_MAX,
          batchSize: RECORDS_MAX,
          topics: [
            {
              topicId,
              partitions: [...requested].map((partitionIndex) => ({
                partitionIndex,
                acknowledgementBatches: acked.filter(({ partition }) => partition === partitionIndex).map(batchOf),
              })),
            },
          ],
          forgottenTopicsData: [{ topicId, partitions: forgotten }],
        },
        { timeoutMs: REQUEST_TIMEOUT_MS },
      )
      if (response.errorCode !== 0) throw new Error(errorName(response.errorCode))
      known.epoch++
      known.session.confirmedMs = sentMs
      for (const partition of added) known.partitions.add(partition)
      for (const partition of forgotten) known.partitions.delete(partition)
      this.#take(known, response, { acked, sentMs, led: led.filter(({ id }) => id === nodeId) })
      return response.responses.every((one) => one.partitions.every(({ errorCode }) => errorCode === 0))
    } catch {
      history.missed(fetching)
      this.#sessions.delete(nodeId)
      return false
    } finally {
      this.#fetching = []
    }
  }

  #newSession(): BrokerSession {
    return { session: { member: this.#host, confirmedMs: 0 }, epoch: 0, partitions: new Set(), held: [] }
  }

  #take(
    known: BrokerSession,
    response: ResponseOf<typeof ShareFetch>,
    {
      acked,
      sentMs,
      led,
    }: {
      readonly acked: readonly Delivery[]
      readonly sentMs: number
      readonly led: readonly { readonly topicPartition: TopicPartition; readonly text: string }[]
    },
  ): void {
    const { time, topic, history, events } = this.#options
    const receivedMs = time.monotonicMs()
    const rows = response.responses.flatMap(({ partitions }) => partitions)
    for (const delivery of acked) {
      const code = rows.find(({ partitionIndex }) => partitionIndex === delivery.partition)?.acknowledgeErrorCode ?? 0
      // Only these errors prove a rejection. After any other error, the acknowledgement may still have been stored.
      const isRejected = ['INVALID_RECORD_STATE', 'INVALID_REQUEST', 'UNKNOWN_TOPIC_OR_PARTITION'].includes(
        errorName(code),
      )
      Object.assign(delivery.ack!, {
        respondedMs: receivedMs,
        outcome: code === 0 ? 'stored' : isRejected ? 'refused' : 'unknown',
      })
    }
    // Discard all held records. Those that were not acknowledged stay locked on the broker.
    known.held = []
    const when = { sentMs, receivedMs, lockMs: response.acquisitionLockTimeoutMs }
    for (const { partitionIndex: partition, acquiredRecords, records } of rows) {
      const dueMs = dueTimesOf(records ?? Buffer.alloc(0))
      const topicPartition = { topic, partition }
      // The delivery is attributed to the responding leader only if the leadership has not changed since the request
      // was sent.
      const before = led.find((one) => one.topicPartition.partition === partition)?.text ?? null
      const { text, wallMs } = this.#options.leadership(topicPartition)
      const leadership = before === text ? before : null
      for (const { firstOffset, lastOffset, deliveryCount: count } of acquiredRecords) {
        for (let offset = firstOffset; offset <= lastOffset; offset++) {
          const isEarly = leadership !== null && (dueMs.get(offset) ?? 0) > wallMs
          if (dueMs.has(offset)) events.count('delayed record delivered')
          const delivery = {
            ...topicPartition,
            ...when,
            session: known.session,
            offset,
            count,
            leadership,
            isEarly,
            ack: null,
          }
          history.delivered(delivery)
          known.held.push(delivery)
        }
      }
    }
  }

  /** Chooses how to acknowledge a record. A few records are left unacknowledged, so that their locks expire. */
  #decide(delivery: Delivery, sentMs: number): Delivery[] {
    const { random, isCalm, events } = this.#options
    const luck = isCalm() ? 0 : random.below(20)
    if (luck === 19) {
      events.count('record let go')
      return []
    }
    const type: Acknowledgement['type'] = luck < 14 ? 'accept' : luck < 17 ? 'release' : 'reject'
    delivery.ack = { type, sentMs, respondedMs: null, outcome: 'unknown' }
    return [delivery]
  }
}

/** Returns the due time in wall-clock ms of each record with a delay header, keyed by offset. */
function dueTimesOf(records: Buffer): ReadonlyMap<number, number> {
  const dueMs = new Map<number, number>()
  for (const batch of batchesIn(records)) {
    for (const { offset, headers } of recordsOf(batch)) {
      const value = headers.find(({ key }) => key === DELIVER_AT_HEADER)?.value
      if (value) dueMs.set(offset, Number(value))
    }
  }
  return dueMs
}

function batchOf({ offset, ack }: Delivery) {
  return { firstOffset: offset, lastOffset: offset, acknowledgeTypes: [TYPES[ack!.type]] }
}
