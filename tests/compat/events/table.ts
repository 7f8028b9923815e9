/** Runs one row of the table, which is an event with all producers, and repeats the cells that are undecided. */
import { outlast } from '../../support/wait-until.ts'
import { type Cluster, type System, startCluster } from './cluster.ts'
import type { ClusterEvent } from './events.ts'
import type { TestedProducer } from './producers.ts'
import { type CellName, Recording } from './recording.ts'
import { Trial } from './trial.ts'
import { harmText, type Outcome, sumOf, type Verdict, verdictOf } from './verdict.ts'

export interface Cell extends CellName {
  readonly runs: Outcome[]
  readonly errors: string[]
  verdict: Verdict
}

export interface RowOptions {
  readonly producers: readonly TestedProducer[]
  /** Default: 2. */
  readonly harmedRunsToFail?: number
  /** Default: 1. */
  readonly runsMin?: number
  /** False passes every cell, to record a reference. Default: true. */
  readonly isJudged?: boolean
}

/** Events that run one after the other on one cluster. Lanes can run concurrently. */
export interface Lane {
  readonly name: string
  readonly events: readonly ClusterEvent[]
  start(system: System): Promise<Cluster>
}

/**
 * The pause before a run that can fail a cell, so that one stall does not harm all its runs. After a leader has failed
 * to drain in time, Ottla does not wait for it again for this long.
 */
const COOL_DOWN_MS = 30_000
const SHOWN_ERRORS_MAX = 3
const ERROR_CHARS_MAX = 200

export function lanesOf(all: readonly ClusterEvent[]): Lane[] {
  const byAutoCreation = Map.groupBy(all, ({ withoutAutoCreation }) => `${!withoutAutoCreation}`)
  return Array.from(byAutoCreation, ([value, events]) => ({
    name: `auto.create.topics.enable=${value}`,
    events,
    start: (system) => startCluster(system, { 'auto.create.topics.enable': value }),
  }))
}

export async function runRow(cluster: Cluster, event: ClusterEvent, options: RowOptions): Promise<Cell[]> {
  const { harmedRunsToFail = 2, runsMin = 1, isJudged = true } = options
  const recordings = isJudged ? [new Recording('kafka'), new Recording('release')] : []
  const row = options.producers.map((producer) => {
    const cell: Cell = {
      event: event.name,
      producer: producer.name,
      runs: [],
      errors: [],
      verdict: { is: 'undecided' },
    }
    return { producer, cell, references: recordings.map((recording) => recording.get(cell)) }
  })
  for (;;) {
    const open = row.filter(({ cell }) => cell.verdict.is === 'undecided' || cell.runs.length < runsMin)
    if (open.length === 0) return row.map(({ cell }) => cell)
    if (open.some(({ cell }) => cell.verdict.is === 'undecided' && cell.verdict.isLastChance))
      await outlast(COOL_DOWN_MS)
    const producers = open.map(({ producer }) => producer)
    await using trial = await Trial.start(cluster, { producers, metadataAgeMs: event.metadataAgeMs })
    await event.run(trial)
    await trial.finish()
    for (const [index, { producer, cell, references }] of open.entries()) {
      const { outcome, errors } = trial.senders[index]!
      cell.runs.push(outcome)
      cell.errors.push(...errors)
      cell.verdict = verdictOf(cell.runs, { ...event, references, harmedRunsToFail, races: producer.races })
    }
  }
}

/** The harm of each run, followed by the first errors that the application saw. */
export function cellText({ producer, runs, errors, verdict }: Cell): string {
  const failure =
    verdict.is === 'failed' ? `. FAILED: ${verdict.harms.join(', ')}, unlike Kafka or the last release` : ''
  const harms = runs.map((run) => harmText(run) || 'no harm').join('; ')
  const shown = [...new Set(errors)]
    .slice(0, SHOWN_ERRORS_MAX)
    .map((error) => `\n    ${error.slice(0, ERROR_CHARS_MAX)}`)
  return `${producer}: ${sumOf(runs).acknowledged} acknowledged; ${harms}${failure}${shown.join('')}`
}
