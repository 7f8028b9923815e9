/**
 * Counts the events that a client can cause at any rate, such as authentications and denials. The first occurrence in
 * an interval is passed on at once, and its repetitions are passed on as one event when the interval ends. So the
 * counts of the events add up to the occurrences.
 */
import type { AuditEvent, Occurrence, RunName } from './events.ts'

/**
 * The distinct occurrences in one interval that any client may use up. Further ones are only counted, in one event for
 * each owner.
 */
export const DISTINCT_MAX = 1000
/** Beyond that, each owner still gets this many, so that one cannot hide the others, up to a total of RESERVED_MAX. */
export const OWNER_SHARE_MAX = 100
export const RESERVED_MAX = 10_000
/** The owners that gaps name in one interval. */
const NAMED_GAPS_MAX = 100
const OTHERS = 'other clients'

interface Repeats {
  last: AuditEvent
  count: number
  sinceMs: number
  /** The last entry of each partition in the repeated offset commits. One commit may name only some of them. */
  readonly partitions: Map<string, object>
}

interface CommitData {
  readonly partitions?: readonly { readonly topic: string; readonly partition: number }[]
}

export class Tally {
  /** What is counted, in the plural. */
  readonly #subject: string
  readonly #run: RunName
  readonly #repeats = new Map<string, Repeats | null>()
  readonly #distinctCounts = new Map<string, number>()
  /** What was not itemized, by owner. */
  readonly #excess = new Map<string, Repeats>()

  constructor(subject: string, run: RunName) {
    this.#subject = subject
    this.#run = run
  }

  /**
   * Returns true if this is the first occurrence with this key, which the caller must then store. The owner is a
   * principal or an address.
   */
  note(event: AuditEvent, { key, owner }: { readonly key: string; readonly owner: string }): boolean {
    const known = this.#repeats.get(key)
    const ownCount = this.#distinctCounts.get(owner) ?? 0
    if (known !== undefined) this.#repeats.set(key, withPartitions(counted(known, event)))
    else if (this.#repeats.size >= (ownCount < OWNER_SHARE_MAX ? RESERVED_MAX : DISTINCT_MAX)) this.omit(event, owner)
    else {
      this.#repeats.set(key, null)
      this.#distinctCounts.set(owner, ownCount + 1)
      return true
    }
    return false
  }

  /** Counts the event's occurrences for a gap. */
  omit(event: AuditEvent, owner: string): void {
    const named = this.#excess.has(owner) || this.#excess.size < NAMED_GAPS_MAX ? owner : OTHERS
    this.#excess.set(named, counted(this.#excess.get(named) ?? null, event))
  }

  /** Ends the interval, and returns the events for the occurrences that were only counted. */
  drain(): AuditEvent[] {
    const events = this.#repeats
      .values()
      .flatMap((repeats) => (repeats === null ? [] : [summaryOf(repeats, occurrenceOf(repeats))]))
      .toArray()
    for (const [owner, excess] of this.#excess) {
      const message = `Some ${this.#subject} of ${owner} were only counted, because there were too many distinct ones`
      events.push(summaryOf(excess, { kind: 'gap', gap: { code: 'EVENTS_NOT_ITEMIZED', message, run: this.#run } }))
    }
    this.#repeats.clear()
    this.#distinctCounts.clear()
    this.#excess.clear()
    return events
  }
}

function counted(before: Repeats | null, last: AuditEvent): Repeats {
  const { count = 0, sinceMs = last.timeMs, partitions = new Map<string, object>() } = before ?? {}
  return { last, count: count + (last.count ?? 1), sinceMs, partitions }
}

function withPartitions(repeats: Repeats): Repeats {
  const { what } = repeats.last
  const data: CommitData | undefined = what.kind === 'action' ? what.action.resource.data : undefined
  for (const one of data?.partitions ?? []) repeats.partitions.set(`${one.partition} ${one.topic}`, one)
  return repeats
}

function occurrenceOf({ last: { what }, partitions }: Repeats): Occurrence {
  if (what.kind !== 'action' || partitions.size === 0) return what
  const resource = { ...what.action.resource, data: { partitions: [...partitions.values()] } }
  return { ...what, action: { ...what.action, resource } }
}

function summaryOf({ last, count, sinceMs }: Repeats, what: Occurrence): AuditEvent {
  return { what, timeMs: last.timeMs, sinceMs, count }
}
