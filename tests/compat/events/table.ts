/** Runs one row of the table, which is an event with all clients, and repeats the cells that are undecided. */
import { outlast } from '../../support/wait-until.ts'
import type { TestedClient } from './clients.ts'
import { type ClusterEvent, clientsIn } from './events.ts'
import type { Lane } from './lane.ts'
import type { CellName } from './recording.ts'
import { evidenceOf } from './references.ts'
import { harmText, type Limits, type Outcome, type Verdict, verdictOf } from './verdict.ts'

export interface Cell extends CellName {
  readonly runs: Outcome[]
  readonly errors: string[]
  verdict: Verdict
}

export interface RowOptions {
  readonly clients: readonly TestedClient[]
  /** Null passes every cell, to record a reference. */
  readonly limits: Limits | null
  /** Default: 1. */
  readonly runsMin?: number
  /** Called before some cells are repeated. */
  readonly onRepeat?: (cells: readonly Cell[]) => void
}

/**
 * The pause before a run that can fail a cell, so that one stall does not harm all its runs. After a leader has failed
 * to drain in time, Ottla does not wait for it again for this long.
 */
const COOL_DOWN_MS = 30_000
const SHOWN_ERRORS_MAX = 3
const ERROR_CHARS_MAX = 200

export async function runRow(lane: Lane, event: ClusterEvent, options: RowOptions): Promise<Cell[]> {
  const { limits, runsMin = 1, onRepeat } = options
  const row = clientsIn(event, options.clients).map((client) => {
    const cell: Cell = { event: event.name, client: client.name, runs: [], errors: [], verdict: { is: 'undecided' } }
    return { client, cell, expectation: limits && { ...limits, ...evidenceOf(event, client) } }
  })
  for (let run = 0; ; run++) {
    const open = row.filter(({ cell }) => cell.verdict.is === 'undecided' || run < runsMin)
    if (open.length === 0) return row.map(({ cell }) => cell)
    if (run >= runsMin) onRepeat?.(open.map(({ cell }) => cell))
    const isLastChance = open.some(({ cell }) => cell.verdict.is === 'undecided' && cell.verdict.isLastChance)
    // Each run of a disk's event has a new cluster.
    if (isLastChance && event.disk === undefined) await outlast(COOL_DOWN_MS)
    const results = await lane.run(
      event,
      open.map(({ client }) => client),
    )
    for (const [index, { cell, expectation }] of open.entries()) {
      const { outcome, errors } = results[index]!
      cell.runs.push(outcome)
      cell.errors.push(...errors)
      cell.verdict = expectation === null ? { is: 'passed' } : verdictOf(cell.runs, expectation)
    }
  }
}

/** The records and the harm of each run, followed by the first errors that the application saw. */
export function cellText({ client, runs, errors, verdict }: Cell): string {
  const failure = verdict.is === 'failed' ? `. FAILED: ${verdict.faults.join(', ')}, unlike a reference` : ''
  const harms = runs.map((run) => `${run.acknowledged} acknowledged, ${harmText(run) || 'no harm'}`).join('; ')
  const shown = [...new Set(errors)]
    .slice(0, SHOWN_ERRORS_MAX)
    .map((error) => `\n    ${error.slice(0, ERROR_CHARS_MAX)}`)
  return `${client}: ${harms}${failure}${shown.join('')}`
}
