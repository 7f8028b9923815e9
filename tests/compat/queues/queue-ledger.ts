/**
 * Tracks the deliveries and acknowledgements of a share group's consumers, and detects violations: a record that is
 * lost, finished twice, redelivered after it was finished, or held by two consumers at once.
 *
 * Only the partition leader knows which consumer holds a record. A new leader therefore redelivers held records, so
 * deliveries are compared only while the leader does not change.
 */
import { getOrInsert } from '@ottla/base'
import type { Decision, QueueEvent, QueuePlace } from './queue-events.ts'

interface Delivery {
  readonly place: QueuePlace
  readonly by: string
  readonly count: number
  readonly gotMs: number
  readonly untilMs: number
  decision: Decision | null
  acknowledgedMs: number
  /**
   * The time at which the broker's confirmation of the acknowledgement reached the consumer, or Infinity if it never
   * did.
   */
  storedMs: number
}

/** A period in which the consumer may have lost its acquired records. */
interface Disconnect {
  readonly sinceMs: number
  readonly atMs: number
}

/** A record of the dead-letter topic. */
export interface Letter extends QueuePlace {
  readonly count: number
  readonly isRejected: boolean
  readonly atMs: number
}

/** The leader epoch of each partition, or null if it is unknown. */
export type Epochs = readonly (number | null)[]

interface Leaders {
  readonly jobs: Epochs
  readonly letters: Epochs
  readonly atMs: number
}

const FAULTS_MAX = 20
/** A leader change propagates to the brokers and the observer within this time. */
const PROPAGATION_MS_MAX = 1_500

export class QueueLedger {
  readonly #deliveriesMax: number
  /** The deliveries of each record. */
  readonly #deliveries = new Map<string, Delivery[]>()
  readonly #byId = new Map<string, Delivery>()
  /** The times at which each consumer lost its acquired records, in chronological order. */
  readonly #cuts = new Map<string, Disconnect[]>()
  readonly #leaders: Leaders[] = []

  constructor({ deliveriesMax }: { readonly deliveriesMax: number }) {
    this.#deliveriesMax = deliveriesMax
  }

  get deliveryCount(): number {
    return this.#deliveries.values().reduce((sum, all) => sum + all.length, 0)
  }

  /** The number of records whose acceptance or rejection was confirmed. */
  get finishedCount(): number {
    return this.#deliveries.values().reduce((sum, all) => sum + (all.some(isFinal) ? 1 : 0), 0)
  }

  take(event: QueueEvent): void {
    if ('got' in event) {
      const { got: place, by, count, atMs: gotMs, untilMs } = event
      const got = { place, by, count, gotMs, untilMs: untilMs ?? Infinity }
      const delivery = { ...got, decision: null, acknowledgedMs: Infinity, storedMs: Infinity }
      getOrInsert(this.#deliveries, keyOf(place), () => []).push(delivery)
      this.#byId.set(event.id, delivery)
    } else if ('said' in event) {
      Object.assign(this.#byId.get(event.said)!, { decision: event.decision, acknowledgedMs: event.atMs })
    } else if ('stored' in event) {
      for (const id of event.stored) this.#byId.get(id)!.storedMs = event.atMs
    } else if ('cut' in event) {
      this.disconnected(event.cut, event)
    }
  }

  disconnected(consumer: string, { sinceMs, atMs }: Disconnect): void {
    getOrInsert(this.#cuts, consumer, () => []).push({ sinceMs, atMs })
  }

  /** Records the leaders of both topics. Must be called frequently. */
  leaders(leaders: Leaders): void {
    this.#leaders.push(leaders)
  }

  /** Returns the violations. Call at the end of the run, with all records of the log and of the dead-letter topic. */
  faults({ log, letters }: { readonly log: readonly QueuePlace[]; readonly letters: readonly Letter[] }): string[] {
    const lettersOf = Map.groupBy(letters, keyOf)
    const faults = log.flatMap((place) => {
      const deliveries = this.#deliveries.get(keyOf(place)) ?? []
      const own = lettersOf.get(keyOf(place)) ?? []
      const texts = [...this.#ends(deliveries, own), ...this.#again(deliveries), ...this.#letterFaults(own)]
      return texts.map((text) => `${keyOf(place)} ${text}`)
    })
    return faults.slice(0, FAULTS_MAX)
  }

  /** The history of the record, for debugging a violation. */
  history(key: string): string[] {
    return (this.#deliveries.get(key) ?? []).map((delivery) => {
      const { by, count, gotMs, decision, acknowledgedMs, storedMs } = delivery
      const after = (ms: number): string => (ms === Infinity ? 'never' : `after ${ms - gotMs} ms`)
      const disconnect = after(this.#disconnectMs(delivery))
      const when = new Date(gotMs).toISOString().slice(11, 23)
      return `${when} delivery ${count} to ${by}; ${decision} ${after(acknowledgedMs)}, stored ${after(storedMs)}, cut ${disconnect}`
    })
  }

  /** Yields the violations in a record's final outcome. */
  *#ends(deliveries: readonly Delivery[], letters: readonly Letter[]): Generator<string> {
    const final = deliveries.filter(isFinal)
    const mayBeFinal = deliveries.some(({ decision }) => decision === 'accept' || decision === 'reject')
    if (letters.length === 0 && !mayBeFinal) yield `was lost after ${deliveries.length} deliveries`
    if (final.length > 1) yield `was finished by ${final.map(({ by }) => by).join(' and ')}`
    const accepted = final.find(({ decision }) => decision === 'accept')
    const isBoth = letters.some(({ partition, atMs }) => {
      // If a leader crashes after writing the dead letter, the next leader delivers the record again.
      return accepted !== undefined && this.#hasSameLeader('jobs', partition, atMs, accepted.storedMs)
    })
    if (isBoth) yield `was accepted by ${accepted!.by}, but also archived`
    const rejected = final.find(({ decision }) => decision === 'reject')
    if (rejected !== undefined && letters.length === 0) yield `was rejected by ${rejected.by}, and has no dead letter`
  }

  *#again(deliveries: readonly Delivery[]): Generator<string> {
    for (const one of deliveries) {
      if (one.count > this.#deliveriesMax) yield `was delivered ${one.count} times`
      for (const next of deliveries) {
        if (next === one || next.gotMs < one.gotMs) continue
        const isOver = isFinal(one) && next.gotMs > one.storedMs
        const isHeld = next.gotMs < this.#heldUntilMs(one)
        if (!(isOver || isHeld) || !this.#hasSameLeader('jobs', one.place.partition, one.gotMs, next.gotMs)) continue
        if (isOver) yield `was delivered to ${next.by} after ${one.by} had finished it`
        else yield `was held by ${one.by} and ${next.by} at the same time`
      }
    }
  }

  *#letterFaults(letters: readonly Letter[]): Generator<string> {
    for (const { count, isRejected } of letters) {
      if (!isRejected && count !== this.#deliveriesMax) yield `was archived after ${count} deliveries`
    }
    const [first, second] = letters
    if (second === undefined) return
    // The broker repeats a write whose response was lost with the leader of the dead-letter partition.
    const between = [first!.partition, first!.atMs, second.atMs] as const
    if (this.#hasSameLeader('jobs', ...between) && this.#hasSameLeader('letters', ...between))
      yield 'has two dead letters'
  }

  #heldUntilMs(delivery: Delivery): number {
    return Math.min(delivery.untilMs, delivery.acknowledgedMs, this.#disconnectMs(delivery))
  }

  #disconnectMs({ by, gotMs }: Delivery): number {
    return this.#cuts.get(by)?.find(({ atMs }) => atMs >= gotMs)?.sinceMs ?? Infinity
  }

  #hasSameLeader(topic: 'jobs' | 'letters', partition: number, ...betweenMs: readonly [number, number]): boolean {
    const [fromMs, untilMs] = [Math.min(...betweenMs) - PROPAGATION_MS_MAX, Math.max(...betweenMs) + PROPAGATION_MS_MAX]
    const known = this.#leaders.filter(({ atMs }) => atMs >= fromMs && atMs <= untilMs)
    const epochs = new Set(known.map((leaders) => leaders[topic][partition]))
    return epochs.size === 1 && !epochs.has(null)
  }
}

function isFinal({ decision, storedMs }: Delivery): boolean {
  return decision !== null && decision !== 'release' && storedMs < Infinity
}

function keyOf({ partition, offset }: QueuePlace): string {
  return `${partition}@${offset}`
}
