/** Checks each guarantee of `kafka.queue` against the history and the committed records of a run. Pure. */
import { seconds } from '../job-history.ts'
import {
  type LibraryHistory,
  type LibraryPlan,
  POSTPONE_MS,
  QUEUE,
  RATE_LIMIT,
  type Run,
  SLOT_MS,
} from './library-history.ts'

export interface Stored {
  /** The first records of jobs, without those of retries. `slotMs` is in wall-clock time. */
  readonly jobs: readonly { readonly name: string; readonly id: string | null; readonly slotMs: number | null }[]
  readonly dead: ReadonlySet<string>
  /** The offset of the first record that the queue's topic retains. */
  readonly startOffset: number
  readonly hasFarJob: boolean
}

export interface Checked {
  readonly history: LibraryHistory
  readonly plan: LibraryPlan
  readonly stored: Stored
  readonly brokers: number
  /** The wall-clock time at which the monotonic clock was 0, and at which the load ended. */
  readonly wall: { readonly offsetMs: number; readonly endMs: number }
}

/** The time that a response takes without faults, with a wide margin. */
const LATENCY_MS = 200
/** How long a worker may hold a job before it starts, or wait with its acknowledgement. */
const HOLD_MS = 3_000

export function checkLibrary(checked: Checked): string[] {
  const checks = [checkIds, checkSlots, checkGaps, checkRetries, checkOutcomes, checkPauses, checkRate, checkPriorities]
  return [...checks, checkOverlaps, checkRetention].flatMap((check) => [...check(checked)])
}

function* checkIds({ stored }: Checked): Generator<string> {
  for (const [id, jobs] of Map.groupBy(stored.jobs, (job) => job.id))
    if (id !== null && jobs.length > 1) yield `duplicate id: ${id} has ${jobs.length} jobs`
}

function* checkSlots({ stored, plan, wall }: Checked): Generator<string> {
  if (!plan.hasSchedule) return
  const slots = slotsIn(stored, 'tick')
  for (const [index, slot] of slots.entries()) {
    const stepMs = slot - (slots[index - 1] ?? slot - SLOT_MS)
    if (stepMs === 0) yield `duplicate slot: ${seconds(slot - wall.offsetMs)} has two jobs`
    else if (stepMs !== SLOT_MS) yield `missing slot: the slot before ${seconds(slot - wall.offsetMs)} has no job`
  }
  if (!((slots.at(-1) ?? 0) > wall.endMs - SLOT_MS))
    yield 'stalled schedule: the slots at the end of the load have no job'
}

function* checkGaps({ stored, plan, history, wall }: Checked): Generator<string> {
  const slots = new Set(slotsIn(stored, 'sweep'))
  for (const { stoppedMs, startMs, startedMs } of history.gaps) {
    const first = (Math.floor((stoppedMs + wall.offsetMs) / SLOT_MS) + 1) * SLOT_MS
    for (let slot = first; slot - wall.offsetMs < startMs; slot += SLOT_MS) {
      const slotMs = slot - wall.offsetMs
      const isOwedAt = (nowMs: number): boolean => nowMs - slotMs <= plan.catchUpMs! || nowMs - slotMs < SLOT_MS
      if (slots.has(slot) && !isOwedAt(startMs - 1)) yield `expired slot: ${seconds(slotMs)} has a job`
      if (!slots.has(slot) && isOwedAt(startedMs + 1)) yield `missed slot not made up: ${seconds(slotMs)} has no job`
    }
  }
}

function slotsIn({ jobs }: Stored, schedule: string): number[] {
  return jobs.flatMap(({ name, slotMs }) => (name === schedule ? (slotMs ?? []) : [])).toSorted((a, b) => a - b)
}

function* checkRetries({ history, plan }: Checked): Generator<string> {
  for (const [name, runs] of Map.groupBy(history.runs, (run) => run.name)) {
    for (const [index, next] of runs.entries()) {
      const before = runs[index - 1]
      // A fault may have forked the job at any earlier attempt, after which its runs interleave.
      if (before === undefined || history.isDisturbed(forkableFromMs(history, runs[0]!), next.startMs)) continue
      const anomaly = checkRetry({ before, next, plan })
      if (anomaly !== null)
        yield `${anomaly}: ${name} ended as ${before.outcome} in attempt ${before.attempt} at ${seconds(before.endMs)}, and began attempt ${next.attempt} at ${seconds(next.startMs)}`
    }
  }
}

/** The time from which a fault may have forked a job. The broker may have been moving a delayed one. */
function forkableFromMs({ added }: LibraryHistory, { name, startMs }: Run): number {
  return ((name.startsWith('delayed-') ? added.find((one) => one.name === name)?.atMs : null) ?? startMs) - HOLD_MS
}

function* checkOverlaps({ history }: Checked): Generator<string> {
  for (const [name, runs] of Map.groupBy(history.runs, (run) => run.name)) {
    for (const [index, { startMs, worker }] of runs.entries()) {
      const before = runs[index - 1]
      // A stopping worker hands back the job of a handler that ignores its signal.
      if (before === undefined || Math.min(before.endMs, history.stopsMs.get(before.worker) ?? Infinity) <= startMs)
        continue
      if (!history.isDisturbed(forkableFromMs(history, runs[0]!), startMs))
        yield `twice at once: ${name} began on ${worker} at ${seconds(startMs)}, while it ran on ${before.worker}`
    }
  }
}

function* checkRetention({ history: { farOffset }, stored }: Checked): Generator<string> {
  if (farOffset === null) return
  if (!stored.hasFarJob) yield 'expired: the job that is due after the run is gone'
  else if (stored.startOffset <= farOffset) yield 'retained: a delayed job keeps the finished jobs that follow it'
}

function checkRetry({ before, next, plan }: { before: Run; next: Run; plan: LibraryPlan }): string | null {
  if (before.outcome === 'done') return 'repeated'
  if (before.outcome === 'postponed' && next.startMs < before.endMs + POSTPONE_MS - 1) return 'postponement cut short'
  const cause = before.outcome === 'interrupted' ? 'a rollout' : 'waiting'
  if (before.outcome !== 'failed') return next.attempt === before.attempt ? null : `attempt used by ${cause}`
  if (before.kind === 'hopeless') return 'unrecoverable error retried'
  if (next.attempt !== before.attempt + 1 || next.attempt > plan.attempts) return 'wrong attempt'
  return next.startMs < before.endMs + 0.8 * plan.backoffMs - 1 ? 'backoff cut short' : null
}

function* checkOutcomes({ history, plan, stored }: Checked): Generator<string> {
  for (const { name, kind, atMs, result } of history.added) {
    const runs = history.runs.filter((run) => run.name === name)
    const [isDone, isDead] = [runs.some(({ outcome }) => outcome === 'done'), stored.dead.has(name)]
    if (!isDone && !isDead) yield `lost: ${name} was added, but is neither done nor dead`
    if (runs[0] !== undefined && runs[0].attempt > 1 && !history.isDisturbed(atMs - HOLD_MS, runs[0].startMs))
      yield `attempt used unseen: ${name} began with attempt ${runs[0].attempt} at ${seconds(runs[0].startMs)}`
    const failures = runs.filter(({ outcome }) => outcome === 'failed').length
    const isDue = failures >= (kind === 'hopeless' ? 1 : plan.attempts)
    if (isDead && !isDue && !history.isDisturbed(atMs - HOLD_MS, Infinity))
      yield `dead too early: ${name} is dead after ${failures} of ${plan.attempts} attempts`
    const isRight = result === 'dead' ? isDead : typeof result === 'object' && isDone && result.value === name
    if (result !== undefined && !isRight) yield `wrong result: ${name} has the result ${JSON.stringify(result)}`
  }
}

function* checkPauses({ history }: Checked): Generator<string> {
  for (const { name, worker, workerSinceMs, startMs } of history.runs) {
    const pause = history.pauses.find(({ fromMs, toMs }) => fromMs + LATENCY_MS < startMs && startMs < toMs)
    if (pause === undefined) continue
    // A worker that was cut off may not know of the pause. A new worker must know of it.
    const mayBeCutOff =
      history.faults.isDisturbed(pause.fromMs - HOLD_MS, startMs) || history.hasReset(pause.fromMs, startMs)
    if (workerSinceMs > pause.fromMs + LATENCY_MS || !mayBeCutOff)
      yield `started while paused: ${name} on ${worker} at ${seconds(startMs)}`
  }
}

/** An attempt that starts early in a window may have been admitted in the previous one, so it is not counted. */
function* checkRate({ history, plan, wall }: Checked): Generator<string> {
  if (!plan.hasRateLimit) return
  const { max, perMs } = RATE_LIMIT
  const counted = history.runs.filter(({ startMs }) => !history.faults.isDisturbed(startMs - perMs, startMs))
  const windows = Map.groupBy(counted, ({ startMs }) => Math.floor((startMs + wall.offsetMs) / perMs))
  for (const [window, runs] of windows) {
    const count = runs.length + (windows.get(window + 1)?.length ?? 0)
    const late = runs.filter(({ startMs }) => (startMs + wall.offsetMs) % perMs >= LATENCY_MS)
    if (late.length > max || count > 3 * max)
      yield `rate exceeded: ${runs.length} attempts began in the window of ${seconds(runs[0]!.startMs)}`
  }
  for (const [index, { startMs }] of history.runs.entries())
    if (index >= max * (startMs / perMs + 2))
      yield `rate exceeded: ${index + 1} attempts began until ${seconds(startMs)}`
}

/**
 * While a job of high priority waits, a worker may start the lower jobs of one fetch from each broker, and of a fetch
 * in flight.
 */
function* checkPriorities({ history, plan, brokers }: Checked): Generator<string> {
  // With a rate limit, a job may wait in another worker.
  if (plan.hasRateLimit) return
  for (const { name, atMs } of history.added.filter(({ priority }) => priority === 'high')) {
    const untilMs = history.runs.find((run) => run.name === name)?.startMs
    if (untilMs === undefined || history.isDisturbed(atMs, untilMs) || history.hasReset(atMs, untilMs)) continue
    const lower = history.runs.filter(
      ({ topic, startMs }) => topic !== `${QUEUE}.priority-high` && startMs > atMs + LATENCY_MS && startMs < untilMs,
    )
    for (const [worker, runs] of Map.groupBy(lower, (run) => run.worker))
      if (runs.length > (brokers + 1) * plan.concurrency)
        yield `priority ignored: ${worker} started ${runs.length} lower jobs while ${name} waited from ${seconds(atMs)} to ${seconds(untilMs)}`
  }
}
