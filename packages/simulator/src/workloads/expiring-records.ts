/**
 * The records of an idle topic expire while the leader's disk is full. Retention must free space, and the log must stay
 * readable, because no append has failed.
 */
import { type Random, seededRandom } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { CONFIRMATION_MS_MAX } from '@ottla/broker/testing/internals.ts'
import type { Client } from '@ottla/client'
import { Producer } from '@ottla/client/producer'
import type { Events } from '../checkers/events.ts'
import { nameOf, type TopicPartition, type Workload } from './workload.ts'

export interface ExpiringRecordsOptions {
  readonly time: FakeTime
  readonly seed: number | string
  readonly events: Events
  readonly log: (line: string) => void
  readonly client: Client
  /** The partition, which only this workload writes to. It uses LogAppendTime and a retention of `RETENTION_MS`. */
  readonly topicPartition: TopicPartition
  /** The time allowed for retention to find and delete expired segments. */
  readonly deletionMsMax: number
  /** Returns the leader's id, or −1 if there is no leader. */
  readonly leaderId: () => number
  /** Returns a string that changes when the broker restarts or its clock jumps. */
  readonly incarnationOf: (brokerId: number) => string
  /** Returns the state of the broker's log, or null if the broker is not serving. */
  readonly logOn: (brokerId: number) => { readonly isOffline: boolean; readonly segments: number } | null
  /** Fills the broker's disk. Returns a function that frees the space, or null if the disk is already full. */
  readonly fillDisk: (brokerId: number) => (() => void) | null
}

export const RETENTION_MS = 2_000

const PAUSE_MS_MAX = 1_500
const RECORDS = 12
const RECORD_BYTES = 400
/** The segment size is small, so that the records span several segments. */
export const SEGMENT_BYTES = 2_000
/** The polling interval, which is shorter than the time that a controller needs to elect another leader. */
const POLL_MS = 20
const TIMEOUTS = { deliveryTimeoutMs: 3_000, requestTimeoutMs: 1_000 }

export class ExpiringRecords implements Workload {
  readonly #options: ExpiringRecordsOptions
  readonly #random: Random
  readonly #anomalies: string[] = []
  /**
   * The brokers whose disks have been filled. Each disk is filled only once, because a broker backs off exponentially
   * after repeated log failures.
   */
  readonly #filled = new Set<number>()
  readonly #calm = new AbortController()
  readonly #running: Promise<void>
  /** Whether a deletion is late, which it may be while the broker waits for the metadata store. */
  #isOverdue = false

  constructor(options: ExpiringRecordsOptions) {
    this.#options = options
    this.#random = seededRandom(`expiring records of ${options.seed}`)
    this.#running = this.#keepWriting()
  }

  quiesce(): void {
    this.#calm.abort()
  }

  unrest(): string | null {
    return this.#isOverdue ? 'expired records are not deleted yet' : null
  }

  check(): string[] {
    return this.#anomalies
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#calm.abort()
    await this.#running
  }

  async #keepWriting(): Promise<void> {
    const { client, leaderId, fillDisk } = this.#options
    await using producer = new Producer(client, TIMEOUTS)
    while (!this.#calm.signal.aborted) {
      await this.#pause(this.#random.below(PAUSE_MS_MAX))
      if (!(await this.#write(producer))) continue
      const id = leaderId()
      const free = id < 0 || this.#filled.has(id) ? null : fillDisk(id)
      if (free === null) continue
      this.#filled.add(id)
      await this.#expire(id, () => {
        free()
        fillDisk(id)
      })
      this.#isOverdue = false
      free()
    }
  }

  /** Writes the records, and returns whether all in-sync replicas have all of them. */
  async #write(producer: Producer): Promise<boolean> {
    const { topic, partition } = this.#options.topicPartition
    const value = Buffer.alloc(RECORD_BYTES, 'x')
    try {
      // Send one batch per record, because a segment can roll only between batches.
      for (let i = 0; i < RECORDS; i++) await producer.send(topic, { partition, value })
      return true
    } catch {
      return false
    }
  }

  async #expire(brokerId: number, refill: () => void): Promise<void> {
    const { time, events, log, topicPartition, deletionMsMax, leaderId, incarnationOf, logOn } = this.#options
    log(`the disk of broker ${brokerId} is full while records of ${nameOf(topicPartition)} expire`)
    const [incarnation, endMs] = [incarnationOf(brokerId), time.monotonicMs() + RETENTION_MS + deletionMsMax]
    const what = `${nameOf(topicPartition)} on broker ${brokerId}, whose disk is full`
    let replica = logOn(brokerId)
    while (time.monotonicMs() < endMs + CONFIRMATION_MS_MAX) {
      this.#isOverdue = time.monotonicMs() >= endMs
      if (this.#isOverdue && replica!.segments === 1) break
      // Without the store, a broker deletes only on a disk that is nearly full, and a journal checkpoint may have freed
      // much of this one.
      if (this.#isOverdue) refill()
      // The end of the faults does not excuse an overdue deletion.
      await (this.#isOverdue ? time.sleep(POLL_MS) : this.#pause(POLL_MS))
      replica = logOn(brokerId)
      const isCalledOff = this.#calm.signal.aborted && !this.#isOverdue
      if (isCalledOff || incarnationOf(brokerId) !== incarnation || replica === null) return
      if (replica.isOffline) {
        this.#anomalies.push(`offline: ${what}: retention has taken a readable log offline`)
        return
      }
      // Stop if the broker lost leadership: as a follower it must persist the new leader epoch, which fails on a full
      // disk.
      if (leaderId() !== brokerId) return
    }
    events.count('expired on a full disk')
    if (replica!.segments > 1)
      this.#anomalies.push(`not deleted: ${what}: ${replica!.segments} expired segments remain`)
  }

  async #pause(delayMs: number): Promise<void> {
    await this.#options.time.sleep(delayMs, { signal: this.#calm.signal }).catch(() => undefined)
  }
}
