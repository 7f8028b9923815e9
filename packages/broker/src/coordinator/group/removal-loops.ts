/**
 * Finds what only a sequence of events shows: a member that leaves and joins again without a restart, and a group whose
 * members are removed, or leave, again and again while it commits nothing new.
 *
 * A removal continues a streak only if its member has joined since the streak's last removal. So the members that a
 * deployment or a failed machine takes away count once, however many they are. A streak is a loop only if it
 * removes a client again, because an autoscaler may kill one new process after another while the group is idle.
 */
import { BoundedMap } from '@ottla/base'
import type { Clock } from '@ottla/base/time'
import type { EventCause } from '@ottla/protocol/apis/10071-describe-events.ts'
import { type CoordinatorEvent, digestOf } from '../runtime/events.ts'

export const LOOP_REMOVALS_MIN = 3
/** Several times the default poll interval, which is the period of most loops. */
export const STREAK_GAP_MS_MAX = 3_600_000
/** An application that closes its consumer when it crashes. Deployments look alike, but are fewer and further apart. */
const DEPARTURES: Rule = { name: 'left', countMin: 5, gapMsMax: 600_000 }
const REMOVALS: Rule = { name: 'removed', countMin: LOOP_REMOVALS_MIN, gapMsMax: STREAK_GAP_MS_MAX }
/** Removals within this time count as one, so that a group's offsets are not added up for each of 1,000 members. */
const TOGETHER_MS = 500
/** The limit on the streaks, and on the connections of members. */
const REMEMBERED_MAX = 10_000
/** The latest joins, and the latest removed clients, that a streak remembers. */
const JOINS_MAX = 16
const PARTITIONS_MAX = 3

const TIMEOUTS: ReadonlySet<EventCause> = new Set(['session-expired', 'rebalance-timed-out', 'sync-timed-out'])
/** The reasons with which Java's and Ottla's consumers leave when their application is too slow. */
const TOO_SLOW = /(?:poll|processing) timeout has expired/

/** When a streak is a loop. A group has one streak for each rule. */
interface Rule {
  readonly name: string
  readonly countMin: number
  readonly gapMsMax: number
}

interface Streak {
  readonly count: number
  readonly lastMs: number
  readonly position: number
  /** The digests of the members that have joined since `lastMs`. */
  readonly joined: string[]
  /** The digests of the clients that it has removed. */
  readonly clients: readonly string[]
  readonly partitions: CoordinatorEvent['partitions']
}

interface Removal {
  readonly group: string
  readonly member: string
  readonly partitions: CoordinatorEvent['partitions']
}

export interface RemovalLoopsOptions {
  readonly clock: Clock
  /** The sum of the group's committed offsets, or null for a group that never commits any. */
  readonly positionOf: (groupId: string) => number | null
}

export class RemovalLoops {
  readonly #options: RemovalLoopsOptions
  readonly #streaks = new BoundedMap<string, Streak>(REMEMBERED_MAX)
  /** By connection id. */
  readonly #left = new BoundedMap<number, Removal>(REMEMBERED_MAX)
  /** By connection id, the time before which its member cannot have exceeded its poll interval. */
  readonly #youngUntilMs = new BoundedMap<number, number>(REMEMBERED_MAX)

  constructor(options: RemovalLoopsOptions) {
    this.#options = options
  }

  /** Returns the events to report in place of this one. */
  follow(event: CoordinatorEvent): CoordinatorEvent[] {
    const { cause, memberId, connectionId } = event
    if (memberId === undefined) return [event]
    const partitions = event.partitions?.slice(0, PARTITIONS_MAX)
    const own = { group: digestOf(event.name), member: digestOf(memberId), partitions }
    if (TIMEOUTS.has(cause) || (cause === 'member-left' && TOO_SLOW.test(event.reason ?? '')))
      return [event, ...this.#removed(own, event)]
    const nowMs = this.#options.clock.monotonicMs()
    // An application that unsubscribes and subscribes again also keeps its connection.
    if (cause === 'member-left' && !event.reason && nowMs >= (this.#youngUntilMs.get(connectionId!) ?? nowMs))
      this.#left.set(connectionId!, own)
    else if (cause === 'member-left') return [event, ...this.#removed(own, event, DEPARTURES)]
    if (cause !== 'member-joined' && cause !== 'member-replaced') return [event]
    // Half of it, because a client may join in the background, after its last poll.
    this.#youngUntilMs.set(connectionId!, nowMs + (event.timeoutMs ?? 0) / 2)
    const left = this.#left.get(connectionId!)
    this.#left.delete(connectionId!)
    const events: CoordinatorEvent[] =
      left?.group === own.group ? [{ ...event, cause: 'member-returned' }, ...this.#removed(left, event)] : [event]
    for (const { name } of [REMOVALS, DEPARTURES]) {
      const joined = this.#streaks.get(`${name} ${own.group}`)?.joined ?? []
      if (joined.push(own.member) > JOINS_MAX) joined.shift()
    }
    return events
  }

  #removed(
    { group, member, partitions: held }: Removal,
    { name, client, reason }: CoordinatorEvent,
    rule = REMOVALS,
  ): CoordinatorEvent[] {
    const key = `${rule.name} ${group}`
    const nowMs = this.#options.clock.monotonicMs()
    const known = this.#streaks.get(key)
    if (known !== undefined && nowMs - known.lastMs < TOGETHER_MS) return []
    const position = this.#options.positionOf(name)
    if (position === null) return []
    const last = known?.position === position && nowMs - known.lastMs <= rule.gapMsMax ? known : undefined
    if (last?.joined.includes(member) === false) return []
    const count = (last?.count ?? 0) + 1
    const partitions = held?.length ? held : last?.partitions
    const removed = digestOf(`${client?.clientHost} ${client?.clientId}`)
    const clients = [...(last?.clients ?? []), removed].slice(-JOINS_MAX)
    this.#streaks.set(key, { count, lastMs: nowMs, position, joined: [], clients, partitions })
    if (count < rule.countMin || !last!.clients.includes(removed)) return []
    const loop = { cause: 'removal-loop', name, client, partitions, offsets: position } as const
    return [{ ...loop, timeoutMs: nowMs - last!.lastMs, ...(rule === DEPARTURES && { reason }) }]
  }
}
