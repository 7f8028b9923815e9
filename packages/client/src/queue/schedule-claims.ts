/**
 * The stored progress of a schedule, and the decision what a process writes next. schedule.ts carries the decisions
 * out.
 *
 * Invariant: a slot gets a job only from the definition that owns the schedule, and only if it is after the time of the
 * last claim.
 *
 * A record of `NAME.schedules` has the schedule's name as its key. Its value is the time up to which slots have their
 * jobs, in ms since the Unix epoch, then a space, and then the other fields of `ScheduleClaim` as JSON. Release 0.3.0
 * reads and writes only the time.
 *
 * A call of `schedule` with another definition becomes the owner, with a higher rank. The processes of the replaced
 * definition stand by, because the new one may be rolled back without restarting them. Now and then they name
 * themselves as the contender. A process of the owner answers with a claim without a contender. If none does, the
 * contender becomes the owner, but keeps its rank. It therefore yields as soon as the newer definition is back, and two
 * definitions never alternate.
 */
import { isLegacyTimeOf } from '../legacy/schedule-time.ts'
import { dueSlots, type NextSlot } from './slots.ts'

export interface Definition {
  /** A hash of the job and of all options. */
  readonly version: string
  /** Orders the definitions of a schedule by the time at which they were started. */
  readonly rank: number
}

export interface ScheduleClaim {
  readonly untilMs: number
  /**
   * The timing (see `timingOf`) that decides which slots after `untilMs` were missed. Null after a claim of release
   * 0.3.0.
   */
  readonly timing: string | null
  readonly owner: Definition | null
  readonly contender: (Definition & { readonly timing: string }) | null
}

/** A schedule as one process runs it. */
export interface LocalSchedule {
  readonly version: string
  /** Null until the schedule has started. */
  readonly rank: number | null
  readonly timing: string
  readonly next: NextSlot
  readonly catchUpMs: number
  /** The wall-clock time of the call of `schedule`. */
  readonly startedMs: number
}

export interface Situation {
  readonly last: ScheduleClaim | undefined
  /** The slots of `last.timing`. */
  readonly lastNext: NextSlot
  readonly nowMs: number
  /** For how long this process has seen no claim of the owner or of a contender. */
  readonly quietMs: number
}

export interface Step {
  /** Null if there is nothing to write. */
  readonly claim: ScheduleClaim | null
  /** The slots whose jobs are added together with the claim. */
  readonly slots: readonly number[]
  readonly rank: number
  /** If another definition owns the schedule, the time until the next step. Otherwise null. */
  readonly standbyMs: number | null
}

/** How long a contender waits for the owner's answer. */
const ANSWER_MS_MAX = 10_000
/** A process that stands by contends this long after one of its slots, and not sooner after a claim. */
const QUIET_MS_MIN = 2_000
/** Without a slot, it contends after this time, so that the stored definition is soon one that runs. */
const QUIET_MS_MAX = 60_000

export function nextStep(local: LocalSchedule, situation: Situation): Step {
  const { last, nowMs } = situation
  const { version, timing } = local
  const ownerRank = last?.owner?.rank ?? 0
  const isOwner = last?.owner?.version === version
  const rank = isOwner ? Math.max(ownerRank, local.rank ?? 0) : (local.rank ?? Math.max(nowMs, ownerRank + 1))
  const owned = { timing, owner: { version, rank }, contender: null }
  // A new schedule begins now, and has no missed slots.
  if (last === undefined) return { claim: { ...owned, untilMs: nowMs }, slots: [], rank, standbyMs: null }
  const standby = !isOwner && rank <= ownerRank ? standBy({ ...local, rank }, { ...situation, last }) : null
  if (standby !== null) return standby
  const { slots, rest } = owedSlots(local, { ...situation, last })
  if (!isOwner || last.timing !== timing || last.contender !== null)
    return { claim: { ...owned, untilMs: Math.max(last.untilMs, nowMs), ...rest }, slots, rank, standbyMs: null }
  return { claim: slots.length === 0 ? null : { ...owned, untilMs: slots.at(-1)! }, slots, rank, standbyMs: null }
}

type Continued = Situation & { readonly last: ScheduleClaim }

/** Returns null if the owner has not answered in time. */
function standBy(local: LocalSchedule & Definition, { last, nowMs, quietMs }: Continued): Step | null {
  const { version, rank, timing, next } = local
  const { contender } = last
  const waiting = (standbyMs: number): Step => ({ claim: null, slots: [], rank, standbyMs })
  if (contender === null) {
    const untilSlotMs = next(last.untilMs) + QUIET_MS_MIN - nowMs
    const waitMs = Math.max(QUIET_MS_MIN - quietMs, Math.min(untilSlotMs, QUIET_MS_MAX - quietMs))
    if (waitMs > 0) return waiting(waitMs)
  } else if (contender.version === version || contender.rank >= rank) {
    // A newer contender goes first.
    const waitMs = (contender.version === version ? 1 : 2) * ANSWER_MS_MAX - quietMs
    return waitMs > 0 ? waiting(waitMs) : null
  }
  return { ...waiting(ANSWER_MS_MAX), claim: { ...last, contender: { version, rank, timing } } }
}

/**
 * Returns the due slots. After a change of the timing, a slot from before the start counts only if both timings have
 * it. If more slots are due than one claim takes, `rest` says where, and under which timing, the next claim continues.
 */
function owedSlots(local: LocalSchedule, { last, lastNext, nowMs }: Continued) {
  const { timing, next, catchUpMs, startedMs } = local
  const isUnchanged = last.timing === timing || last.contender?.timing === timing
  const isChanged = !isUnchanged && last.timing !== null
  const hasMissed = isUnchanged || isChanged || isLegacyTimeOf(next, last.untilMs)
  const times = { lastMs: hasMissed ? last.untilMs : Math.max(last.untilMs, startedMs), nowMs, catchUpMs }
  const due = dueSlots(next, times)
  const untilMs = due.at(-1) ?? nowMs
  const rest = next(untilMs) <= nowMs ? { untilMs, timing: isChanged ? last.timing : timing } : null
  if (!isChanged) return { slots: due, rest }
  const slots = due.filter((slot) => slot > startedMs || lastNext(slot - 1) === slot)
  if (slots.length > 0 || rest !== null) return { slots, rest }
  // The newest missed slot of the former timing gets its job too, even if this timing has a later one.
  const newest = dueSlots(lastNext, { ...times, catchUpMs: 0 })
  return { slots: newest.filter((slot) => next(slot - 1) === slot), rest }
}

export function encodeClaim({ untilMs, timing, owner, contender }: ScheduleClaim): string {
  return `${untilMs} ${JSON.stringify({ timing, owner, contender })}`
}

/**
 * A tombstone, or a value that is not a time, makes it a new schedule. A time alone leaves the owner and the contender
 * as they were.
 */
export function decodeClaim(value: Buffer | null, before: ScheduleClaim | undefined): ScheduleClaim | undefined {
  const text = String(value)
  const untilMs = Number.parseInt(text, 10)
  if (!Number.isSafeInteger(untilMs)) return undefined
  try {
    const { timing, owner, contender } = JSON.parse(text.slice(text.indexOf(' ') + 1)) as ScheduleClaim
    if (typeof timing === 'string' && Number.isSafeInteger(owner?.rank))
      return { untilMs, timing, owner, contender: contender ?? null }
  } catch {
    // Only the time is valid.
  }
  return { untilMs, timing: null, owner: before?.owner ?? null, contender: before?.contender ?? null }
}
