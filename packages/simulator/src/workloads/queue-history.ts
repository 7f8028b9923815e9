/**
 * The history of a share group's consumers, and its invariants: a completed record stays completed, no record is held
 * by two consumers at once or delivered too early, and no record is lost.
 *
 * A consumer does not always know the outcome of its requests. So a consumer is known to hold a record only until the
 * last request in its session that received a response. A record may be completed even if the response is missing, and
 * a lost response may have contained records.
 */
import { nameOf, type TopicPartition } from './workload.ts'

/** One session of a consumer at a broker. */
export interface QueueSession {
  readonly member: string
  /** The send time of the last request to which the broker responded. */
  confirmedMs: number
}

/** One record that a consumer received. */
export interface Delivery extends TopicPartition {
  readonly session: QueueSession
  readonly offset: number
  readonly count: number
  readonly sentMs: number
  readonly receivedMs: number
  /**
   * Identifies the leadership under which the record was delivered. Null if the leader may have changed during the
   * request.
   */
  readonly leadership: string | null
  readonly lockMs: number
  /** Whether the record was delivered before it was due, according to its header and the leader's clock. */
  readonly isEarly: boolean
  ack: Acknowledgement | null
}

export interface Acknowledgement {
  readonly type: 'accept' | 'release' | 'reject'
  readonly sentMs: number
  /** The time of the broker's response. Null if the response has not arrived or was lost. */
  respondedMs: number | null
  outcome: 'stored' | 'refused' | 'unknown'
}

/** The broker archives a record after this many deliveries. */
export const DELIVERIES_MAX = 10

export class QueueHistory {
  readonly #deliveries = new Map<string, Delivery[]>()
  /** The number of fetches that received no response and may have acquired records. */
  readonly #lostFetches = new Map<string, number>()

  delivered(delivery: Delivery): void {
    const key = `${nameOf(delivery)} ${delivery.offset}`
    this.#deliveries.set(key, [...(this.#deliveries.get(key) ?? []), delivery])
  }

  missed(topicPartitions: readonly TopicPartition[]): void {
    for (const topicPartition of topicPartitions)
      this.#lostFetches.set(nameOf(topicPartition), (this.#lostFetches.get(nameOf(topicPartition)) ?? 0) + 1)
  }

  /** Whether the record needs no further delivery. */
  isFinished(topicPartition: TopicPartition, offset: number): boolean {
    const deliveries = this.#deliveries.get(`${nameOf(topicPartition)} ${offset}`) ?? []
    const isFinal = deliveries.some(({ ack }) => ack !== null && ack.type !== 'release' && ack.outcome !== 'refused')
    return isFinal || deliveries.length + (this.#lostFetches.get(nameOf(topicPartition)) ?? 0) >= DELIVERIES_MAX
  }

  /** The number of records that are known to be completed. */
  get finishedCount(): number {
    return this.#deliveries.values().reduce((sum, deliveries) => sum + (deliveries.some(isStored) ? 1 : 0), 0)
  }

  /** Returns the anomalies. It must be called at the end of the run, when the last responses are known. */
  check(): string[] {
    return Array.from(this.#deliveries)
      .flatMap(([key, deliveries]) => {
        const members = deliveries.filter(isStored).map(({ session }) => session.member)
        const twice = members.length > 1 ? [`finished by ${members.join(' and ')}`] : []
        const early = deliveries.some(({ isEarly }) => isEarly) ? ['delivered before it was due'] : []
        const pairs = deliveries.flatMap((one, i) => deliveries.slice(i + 1).map((next) => conflict(one, next)))
        return [...twice, ...early, ...pairs.filter((text) => text !== null)].map((text) => `queue: ${key} was ${text}`)
      })
      .slice(0, 5)
  }
}

function isStored({ ack }: Delivery): boolean {
  return ack !== null && ack.type !== 'release' && ack.outcome === 'stored'
}

/**
 * Describes the conflict between two deliveries of a record, or returns null if there is none. A deposed leader may
 * deliver a record once more, but its consumers cannot acknowledge that delivery. So only deliveries by the same leader
 * are compared.
 */
function conflict(one: Delivery, next: Delivery): string | null {
  if (one.leadership === null || one.leadership !== next.leadership) return null
  const { session, ack, sentMs, lockMs } = one
  const isDone = isStored(one) && ack!.respondedMs! < next.sentMs
  if (isDone) return `delivered to ${next.session.member} after ${session.member} had finished it`
  const heldUntilMs = Math.min(session.confirmedMs, sentMs + lockMs, ack?.sentMs ?? Infinity)
  return next.receivedMs < heldUntilMs ? `held by ${session.member} and ${next.session.member} at the same time` : null
}
