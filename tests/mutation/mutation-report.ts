/** Turns the verdicts for one file into counts, and into the lines that need attention. */
import type { Trial } from './trials.ts'

export type Counts = Record<(typeof COLUMNS)[number], number>

export interface FileReport {
  readonly counts: Counts
  /** One line for each survivor. */
  readonly problems: readonly string[]
}

export interface FileTrials {
  readonly source: string
  readonly trials: readonly Trial[]
}

const COLUMNS = ['killed', 'timed out', 'survived'] as const
const CODE_CHARS_MAX = 70

export const HEADING = row([...COLUMNS, 'share'], '')

export function fileReport(path: string, { source, trials }: FileTrials): FileReport {
  const counts = { killed: 0, 'timed out': 0, survived: 0 }
  const problems: string[] = []
  const lines = source.split('\n')
  for (const trial of trials.toSorted((a, b) => a.location.start.line - b.location.start.line)) {
    const { verdict, location } = trial
    const name = nameOf(trial, lines)
    if (verdict === 'killed' || verdict === 'timed out') counts[verdict]++
    else {
      counts.survived++
      problems.push(`${path}:${location.start.line + 1}: ${verdict}: ${name}`)
    }
  }
  return { counts, problems }
}

/** Returns a row below HEADING with the sums, and the share of survivors. */
export function summary(reports: readonly FileReport[], name: string): string {
  const sumOf = (column: keyof Counts): number => reports.reduce((sum, { counts }) => sum + counts[column], 0)
  const total = sumOf('killed') + sumOf('timed out') + sumOf('survived')
  return row([...COLUMNS.map(sumOf), total === 0 ? '-' : `${((100 * sumOf('survived')) / total).toFixed(1)} %`], name)
}

function row(cells: readonly (string | number)[], name: string): string {
  return `${cells.map((cell) => String(cell).padStart(11)).join('')}  ${name}`.trimEnd()
}

/** Names a mutant by its code and its replacement. */
function nameOf({ location: { start, end }, replacement }: Trial, lines: readonly string[]): string {
  const spanned = [...lines.slice(start.line, end.line), lines[end.line]!.slice(0, end.column)]
  return `${shortened(spanned.join('\n').slice(start.column))} → ${shortened(replacement)}`
}

function shortened(code: string): string {
  const text = code.replaceAll(/\s+/g, ' ')
  const half = CODE_CHARS_MAX / 2
  return text.length <= CODE_CHARS_MAX ? text : `${text.slice(0, half)}…${text.slice(-half)}`
}
