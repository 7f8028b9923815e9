/**
 * Runs the benchmark: each repetition runs every workload against every broker, back to back. The order is reversed
 * each time, so that a temporary slowdown of the machine affects all workloads and brokers equally.
 */
import { Arena } from './contestants/arena.ts'
import type { Contestant, LiveBroker } from './contestants/contestant.ts'
import { type MeasureOptions, measureTurn, type Turn } from './measure.ts'
import { missingFor, obstacleFor } from './plan.ts'
import { numberText } from './report.ts'
import type { Group, Row, RowResult, Sample } from './row.ts'
import { rowTitle } from './row-title.ts'

export interface RunOptions extends MeasureOptions {
  /** The brokers under test, in the order of the first repetition. */
  readonly contestants: readonly Contestant[]
  /** The workloads that warm up a new broker process. */
  readonly warmUp: readonly Row[]
  readonly repeat: number
  /** Called after each run of a workload, with all results so far. */
  readonly save: (results: readonly RowResult[]) => void
  /** No workload begins a repetition after this time on the monotonic clock. */
  readonly deadlineMs: number
  /** Aborts the run, which then rejects with the signal's reason. */
  readonly signal: AbortSignal
}

interface Planned {
  readonly row: Row
  readonly result: RowResult
  readonly hasBroker: boolean
}

export async function runGroups(groups: readonly Group[], options: RunOptions): Promise<RowResult[]> {
  const { repeat, contestants, ports, deadlineMs } = options
  const plan = planOf(groups, options)
  const results = plan.map(({ result }) => result)
  await using arena = new Arena({ ...options, warmUp: (contestant, broker) => warmUp(contestant, broker, options) })
  for (let repetition = 1; repetition <= repeat; repetition++) {
    const order = repetition % 2 === 1 ? contestants : contestants.toReversed()
    for (const [index, planned] of plan.entries()) {
      if (repetition > (planned.row.repeatMax ?? repeat) || ports.clock.monotonicMs() > deadlineMs) continue
      for (const contestant of order.filter(({ name }) => planned.row.contestants?.includes(name) ?? true)) {
        await takeTurn(planned, { contestant, repetition, name: `bench-${repetition}-${index}` }, { ...options, arena })
        options.save(results)
      }
    }
  }
  return results
}

function planOf(groups: readonly Group[], options: RunOptions): Planned[] {
  return groups.flatMap(({ rows, hasBroker }) =>
    rows.map((row) => ({
      row,
      hasBroker,
      result: { row, samples: [], failures: [], skipped: obstacleFor(row, options) },
    })),
  )
}

/** Runs one workload against one broker. If the workload fails, the broker process is stopped. */
async function takeTurn(
  { row, result, hasBroker }: Planned,
  turn: Omit<Turn, 'row' | 'broker'>,
  options: RunOptions & { readonly arena: Arena },
): Promise<void> {
  const { arena, repeat, progress, signal } = options
  if (result.skipped !== null) return
  const { contestant, repetition } = turn
  const title = `${repetition}/${repeat}  ${contestant.name.padEnd(7)} ${rowTitle(row)}`
  try {
    signal.throwIfAborted()
    if (!hasBroker) arena.stopAll()
    const broker = hasBroker ? await arena.turnOf(contestant) : null
    const sample = await measureTurn({ ...turn, row, broker }, options)
    result.samples.push(sample)
    progress(`${title}: ${metricsText(row, sample)}`)
  } catch (error) {
    const obituary = await arena.dismiss(contestant.name)
    signal.throwIfAborted()
    const reason = [error instanceof Error ? error.message : String(error), obituary ?? ''].join(' ').trim()
    result.failures.push({ contestant: contestant.name, repetition, reason })
    progress(`${title} failed: ${reason}`)
  }
}

/** Runs short workloads of all kinds for the duration of the warm-up. */
async function warmUp(contestant: Contestant, broker: LiveBroker, options: RunOptions): Promise<void> {
  const { ports, quick, generators, signal, progress } = options
  const rows = options.warmUp.filter((row) => missingFor(row, generators) === null)
  const seconds = quick ? contestant.warmUpSeconds.quick : contestant.warmUpSeconds.full
  progress(`${contestant.name} runs after ${Math.round(broker.readyMs)} ms; ${seconds} s of load until it is warm`)
  const endMs = ports.clock.monotonicMs() + seconds * 1000
  for (let i = 0; ports.clock.monotonicMs() < endMs && rows.length > 0; i++) {
    signal.throwIfAborted()
    const turn = { row: rows[i % rows.length]!, contestant, broker, name: `warm-up-${i}`, repetition: 0 }
    await measureTurn(turn, { ...options, quick: true, isWarmUp: true })
  }
}

function metricsText(row: Row, { figures }: Sample): string {
  return row.figures
    .flatMap(({ name }) => (name in figures ? [`${numberText(figures[name]!)} ${name}`] : []))
    .join(', ')
}
