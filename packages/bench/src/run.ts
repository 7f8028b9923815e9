/**
 * Runs the benchmark: each repetition runs every workload against every broker, back to back. The order is reversed
 * each time, so that a temporary slowdown of the machine affects all workloads and brokers equally.
 */

import { type MeasureOptions, measureTurn, type Turn } from './measure.ts'
import { missingFor, obstacleFor } from './plan.ts'
import { numberText } from './report.ts'
import type { Group, Row, RowResult, Sample } from './row.ts'
import { rowTitle } from './row-title.ts'
import { BrokerPool } from './systems/broker-pool.ts'
import type { LiveBroker, SystemUnderTest } from './systems/system-under-test.ts'

export interface RunOptions extends MeasureOptions {
  /** The brokers under test, in the order of the first repetition. */
  readonly systems: readonly SystemUnderTest[]
  /** The workloads that warm up a new broker process. */
  readonly warmUp: readonly Row[]
  readonly repeat: number
  /** Called after each run of a workload, with all results so far. */
  readonly save: (results: readonly RowResult[]) => void
  /** The deadline, on the monotonic clock, after which no further repetitions start. */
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
  const { repeat, systems, ports, deadlineMs } = options
  const plan = planOf(groups, options)
  const results = plan.map(({ result }) => result)
  await using pool = new BrokerPool({ ...options, warmUp: (system, broker) => warmUp(system, broker, options) })
  for (let repetition = 1; repetition <= repeat; repetition++) {
    const order = repetition % 2 === 1 ? systems : systems.toReversed()
    for (const [index, planned] of plan.entries()) {
      if (repetition > (planned.row.repeatMax ?? repeat) || ports.clock.monotonicMs() > deadlineMs) continue
      for (const system of order.filter(({ name }) => planned.row.systems?.includes(name) ?? true)) {
        await takeTurn(planned, { system, repetition, name: `bench-${repetition}-${index}` }, { ...options, pool })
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
  options: RunOptions & { readonly pool: BrokerPool },
): Promise<void> {
  const { pool, repeat, progress, signal } = options
  if (result.skipped !== null) return
  const { system, repetition } = turn
  const title = `${repetition}/${repeat}  ${system.name.padEnd(7)} ${rowTitle(row)}`
  try {
    signal.throwIfAborted()
    if (!hasBroker) pool.stopAll()
    const broker = hasBroker ? await pool.turnOf(system) : null
    const sample = await measureTurn({ ...turn, row, broker }, options)
    result.samples.push(sample)
    progress(`${title}: ${metricsText(row, sample)}`)
  } catch (error) {
    const obituary = await pool.dismiss(system.name)
    signal.throwIfAborted()
    const reason = [error instanceof Error ? error.message : String(error), obituary ?? ''].join(' ').trim()
    result.failures.push({ system: system.name, repetition, reason })
    progress(`${title} failed: ${reason}`)
  }
}

/** Runs short workloads of all kinds for the duration of the warm-up. */
async function warmUp(system: SystemUnderTest, broker: LiveBroker, options: RunOptions): Promise<void> {
  const { ports, quick, generators, signal, progress } = options
  const rows = options.warmUp.filter((row) => missingFor(row, generators) === null)
  const seconds = quick ? system.warmUpSeconds.quick : system.warmUpSeconds.full
  progress(`${system.name} runs after ${Math.round(broker.readyMs)} ms; ${seconds} s of load until it is warm`)
  const endMs = ports.clock.monotonicMs() + seconds * 1000
  for (let i = 0; ports.clock.monotonicMs() < endMs && rows.length > 0; i++) {
    signal.throwIfAborted()
    const turn = { row: rows[i % rows.length]!, system, broker, name: `warm-up-${i}`, repetition: 0 }
    await measureTurn(turn, { ...options, quick: true, isWarmUp: true })
  }
}

function metricsText(row: Row, { metrics }: Sample): string {
  return row.metrics
    .flatMap(({ name }) => (name in metrics ? [`${numberText(metrics[name]!)} ${name}`] : []))
    .join(', ')
}
