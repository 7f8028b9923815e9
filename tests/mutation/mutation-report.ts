/** Turns Stryker's results for one file into counts, and into the lines that need attention. */
import type { DecidingFile } from './deciding-files.ts'

interface Position {
  readonly line: number
  readonly column: number
}

/** One result of Stryker. Lines and columns start at 1. */
export interface Mutant {
  readonly fileName: string
  readonly location: { readonly start: Position; readonly end: Position }
  readonly replacement: string
  readonly status: string
}

export interface FileReport {
  readonly counts: Record<(typeof COLUMNS)[number], number>
  /** The survivors that are not listed as equivalent, and the listed mutants that have not survived. */
  readonly problems: readonly string[]
}

export const COLUMNS = ['killed', 'timed out', 'equivalent', 'survived'] as const
const OUTCOMES: Readonly<Record<string, string>> = { NoCoverage: 'not reached', RuntimeError: 'ended the process' }
const CODE_CHARS_MAX = 70

export function fileReport(
  { path, equivalent = [] }: Pick<DecidingFile, 'path' | 'equivalent'>,
  { source, mutants }: { readonly source: string; readonly mutants: readonly Mutant[] },
): FileReport {
  const counts = { killed: 0, 'timed out': 0, equivalent: 0, survived: 0 }
  const unused = equivalent.map(([mutant]) => mutant)
  const problems = mutants.length === 0 ? [`${path}: has no mutants`] : []
  const lines = source.split('\n')
  for (const mutant of mutants.toSorted((a, b) => a.location.start.line - b.location.start.line)) {
    if (mutant.status === 'Ignored') continue
    const name = nameOf(mutant, lines)
    if (mutant.status === 'Killed') counts.killed++
    else if (mutant.status === 'Timeout') counts['timed out']++
    else if (unused.includes(name)) {
      unused.splice(unused.indexOf(name), 1)
      counts.equivalent++
    } else {
      counts.survived++
      const outcome = OUTCOMES[mutant.status] ?? 'survived'
      problems.push(`${path}:${mutant.location.start.line}: ${outcome}: ${name}`)
    }
  }
  return { counts, problems: [...problems, ...unused.map((name) => `${path}: listed, but did not survive: ${name}`)] }
}

/** Names a mutant by its code and its replacement, so that the name stays valid when lines move. */
function nameOf({ location: { start, end }, replacement }: Mutant, lines: readonly string[]): string {
  const spanned = [...lines.slice(start.line - 1, end.line - 1), lines[end.line - 1]!.slice(0, end.column - 1)]
  return `${shortened(spanned.join('\n').slice(start.column - 1))} → ${shortened(replacement)}`
}

function shortened(code: string): string {
  const text = code.replaceAll(/\s+/g, ' ')
  const half = CODE_CHARS_MAX / 2
  return text.length <= CODE_CHARS_MAX ? text : `${text.slice(0, half)}…${text.slice(-half)}`
}
