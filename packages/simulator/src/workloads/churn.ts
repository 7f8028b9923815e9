/**
 * A simulated operator deletes the oldest records of a partition, and changes its `retention.bytes`. A request may have
 * an unknown outcome, so only acknowledged deletions are checked.
 */
import { type Random, seededRandom } from '@ottla/base'
import type { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Client } from '@ottla/client'
import { deleteRecords, incrementalAlterConfigs } from '@ottla/client/admin'
import type { Events } from '../checkers/events.ts'
import type { SimulatedCluster } from '../cluster.ts'
import { holders, logOn } from '../final-checks.ts'
import type { ProduceAndRead, Reading, Sent } from './produce-and-read.ts'
import { type FinalLog, isAt, nameOf, type TopicPartition, type Workload } from './workload.ts'

/** The maximum number of reported anomalies per kind. */
const REPORTED_MAX = 3

export interface ChurnOptions {
  readonly cluster: SimulatedCluster
  readonly time: FakeTime
  readonly seed: number | string
  readonly client: Client
  readonly events: Events
  readonly log: (line: string) => void
  readonly topicPartition: TopicPartition
  readonly traffic: ProduceAndRead
  readonly highWatermark: (topicPartition: TopicPartition) => number
  /** The log start offset on a broker, by default the leader; null if it has no open replica. */
  readonly startOffset: (brokerId?: number) => number | null
}

const PAUSE_MS_MAX = 2_000
const TIMEOUT_MS = 4_000
const RETENTION_BYTES = ['-1', '2000', '10000'] as const

export class Churn implements Workload {
  readonly #options: ChurnOptions
  readonly #random: Random
  readonly #calm = new AbortController()
  readonly #running: Promise<void>
  /** The log start offset of each broker at the end of the run. */
  readonly #startOffsets = new Map<number, number>()
  /** The offset below which the cluster has confirmed the deletion of records. */
  #deletedTo = 0
  #highestStart = 0
  #isChanging = true
  #undone: string | null = null

  constructor(options: ChurnOptions) {
    this.#options = options
    this.#random = seededRandom(`churn of ${options.seed}`)
    this.#running = this.#keepChanging()
  }

  quiesce(): void {
    this.#calm.abort()
  }

  unrest(): string | null {
    return this.#isChanging ? 'an admin request is still in flight' : null
  }

  /** Checks that deleted records stay deleted, whichever broker leads. */
  inspect(): void {
    const { topicPartition, startOffset } = this.#options
    const start = startOffset()
    this.#highestStart = Math.max(this.#highestStart, start ?? 0)
    if (start === null || start >= this.#deletedTo) return
    this.#undone ??= `deletion undone: the log start offset of ${nameOf(topicPartition)} moved back to ${start} from ${this.#deletedTo}`
  }

  check(): string[] {
    const { cluster, topicPartition, traffic } = this.#options
    const replicas = holders(cluster, topicPartition).flatMap((id) => {
      const { log, wrong } = logOn(cluster, id, topicPartition)
      // Retention may have deleted more records between the end of the run and the shutdown of the broker.
      const startOffset = Math.max(this.#startOffsets.get(id) ?? 0, log.records[0]?.offset ?? 0)
      const bounds = { startOffset, deletedTo: this.#deletedTo, highestStart: this.#highestStart }
      return [...wrong, ...checkBounded(log, bounds, traffic).map((text) => `${text} on ${id}`)]
    })
    return [...(this.#undone === null ? [] : [this.#undone]), ...replicas]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const { cluster, startOffset } = this.#options
    for (const id of cluster.ids) this.#startOffsets.set(id, startOffset(id) ?? 0)
    this.#calm.abort()
    await this.#running
  }

  async #keepChanging(): Promise<void> {
    const { time, log } = this.#options
    const { signal } = this.#calm
    for (;;) {
      await time.sleep(1 + this.#random.below(PAUSE_MS_MAX), { signal }).catch(() => undefined)
      if (signal.aborted) break
      const change = this.#random.below(3) === 0 ? this.#configure() : this.#deleteRecords()
      await change.catch((error: Error) => log(`an admin request has an unknown outcome: ${error.message}`))
    }
    this.#isChanging = false
  }

  async #deleteRecords(): Promise<void> {
    const { client, events, log, topicPartition, highWatermark } = this.#options
    const end = highWatermark(topicPartition)
    const beforeOffset = Number.isFinite(end) && this.#random.below(2) === 0 ? this.#random.below(end + 1) : 'end'
    const [done] = await deleteRecords(client, [{ ...topicPartition, beforeOffset }], { timeoutMs: TIMEOUT_MS })
    if (done?.error !== null) return
    events.count('records deleted')
    this.#deletedTo = Math.max(this.#deletedTo, done.logStartOffset)
    log(`records of ${nameOf(topicPartition)} below ${done.logStartOffset} are deleted`)
  }

  async #configure(): Promise<void> {
    const { client, events, log, topicPartition } = this.#options
    const value = RETENTION_BYTES[this.#random.below(RETENTION_BYTES.length)]!
    const change = {
      resource: { type: 'topic', name: topicPartition.topic },
      changes: [{ name: 'retention.bytes', operation: 'set', value }],
    } as const
    const [done] = await incrementalAlterConfigs(client, [change], { timeoutMs: TIMEOUT_MS })
    if (done?.error !== null) return
    events.count('config altered')
    log(`${topicPartition.topic} has retention.bytes=${value}`)
  }
}

export interface Bounds {
  /** The log start offset. */
  readonly startOffset: number
  /** The offset below which the broker has confirmed the deletion of records. */
  readonly deletedTo: number
  /**
   * The highest log start offset of any leader. A later leader's start offset may be lower if a deletion was not
   * confirmed. Default: 0.
   */
  readonly highestStart?: number
}

/**
 * Checks a topic whose oldest records are deleted by retention and by DeleteRecords. No record at or after the log
 * start offset is missing, readers have skipped only deleted records, and deleted records stay deleted. Pure.
 */
export function checkBounded(
  log: FinalLog,
  bounds: Bounds,
  known: { sent: readonly Sent[]; readings: readonly Reading[] },
): string[] {
  const { startOffset, deletedTo, highestStart = 0 } = bounds
  const undone =
    deletedTo > startOffset
      ? [`deletion undone: the log starts at ${startOffset}, although ${deletedTo} was confirmed`]
      : []
  const left = log.records.filter(({ offset }) => offset >= startOffset)
  const sent = known.sent.filter(isAt(log))
  const read = known.readings
    .filter(isAt(log))
    .flatMap((reading) => misread({ ...log, records: left }, Math.max(startOffset, highestStart), reading))
  return [...undone, ...misplaced(left, startOffset, sent), ...read].map((text) => `${text} (${nameOf(log)})`)
}

function misplaced(left: FinalLog['records'], startOffset: number, sent: readonly Sent[]): string[] {
  const offsets = new Map<string, number[]>()
  for (const { offset, value } of left) offsets.set(value, [...(offsets.get(value) ?? []), offset])
  const hole = left.findIndex(({ offset }, i) => i > 0 && offset !== left[i - 1]!.offset + 1)
  const holes = hole < 0 ? [] : [`hole: ${left[hole]!.offset} follows ${left[hole - 1]!.offset}`]
  const wrong = sent.flatMap(({ value, offset }) => {
    const found = offsets.get(value) ?? []
    if (found.length > 1) return [`duplicate: a record is stored at offsets ${found.join(' and ')}`]
    if (offset === null || (offset < startOffset && found.length === 0)) return []
    if (found.length === 0)
      return [`lost: a record was acknowledged at offset ${offset}, at or after the log start offset ${startOffset}`]
    return found[0] === offset
      ? []
      : [`moved: a record was acknowledged at offset ${offset} but is stored at ${found[0]}`]
  })
  return [...holes, ...wrong.slice(0, REPORTED_MAX)]
}

function misread(log: FinalLog, startOffset: number, { consumer, records, error }: Reading): string[] {
  if (error !== null) return [`ended: ${consumer}: ${error.message}`]
  for (const [i, { offset }] of records.entries()) {
    const next = i === 0 ? 0 : records[i - 1]!.offset + 1
    if (offset < next) return [`poll back: ${consumer} read offset ${offset} instead of ${next}`]
    if (offset > next && offset > startOffset)
      return [`poll skip: ${consumer} read offset ${offset} instead of ${next}`]
  }
  const values = new Map(log.records.map(({ offset, value }) => [offset, value]))
  const unlike = records.find(({ offset, value }) => (values.get(offset) ?? value) !== value)
  return unlike === undefined ? [] : [`read ahead: ${consumer} read a different record at offset ${unlike.offset}`]
}
