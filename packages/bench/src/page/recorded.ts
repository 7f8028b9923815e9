/**
 * The measurements that other commands make, such as `npm run interop -- nexmark`. Each is a file in `recorded/`, and becomes a table of
 * results.md, so that the manual has one page with figures.
 */
import type { Disk } from '@ottla/base/disk'
import { UsageError } from '../arguments.ts'
import { markdownTable } from '../report.ts'

export interface Recorded {
  readonly title: string
  /** The command that repeats the measurement; null if its script is not in the repository. */
  readonly command: string | null
  readonly machine: string
  /** Markdown. */
  readonly method: string
  readonly columns: readonly string[]
  readonly rows: readonly (readonly string[])[]
}

const HEADING = '## Other measurements\n'

/** Returns the measurements in the order of their file names. Throws UsageError. */
export function readRecorded(disk: Disk, directory: string): Recorded[] {
  const names = disk.list(directory).map(({ name }) => name)
  return names.sort().map((name) => {
    try {
      return checked(JSON.parse(disk.readFile(`${directory}/${name}`).toString()))
    } catch (error) {
      throw new UsageError(`Cannot read the measurement "${name}": ${(error as Error).message}`, { cause: error })
    }
  })
}

function checked(recorded: Recorded): Recorded {
  const required = ['title', 'machine', 'method', 'columns', 'rows'] as const
  const missing = required.find((field) => !recorded[field]?.length)
  if (missing !== undefined) throw new Error(`"${missing}" is missing or empty`)
  if (recorded.command === undefined) throw new Error('"command" is missing')
  const uneven = recorded.rows.findIndex(({ length }) => length !== recorded.columns.length)
  if (uneven >= 0) throw new Error(`row ${uneven + 1} must have ${recorded.columns.length} cells`)
  return recorded
}

/** Appends the measurements to the page, in place of any that it has. */
export function withRecorded(page: string, all: readonly Recorded[]): string {
  const sections = all.map(({ title, command, machine, method, columns, rows }) => {
    const source = command === null ? 'The script is not in the repository' : `Command: \`${command}\``
    return `### ${title}\n\n${method}\n\n${source}. Machine: ${machine}.\n\n${markdownTable([columns, ...rows])}`
  })
  const introduction = 'These figures come from separate runs, and are stored in `recorded/`.\n'
  return [page.split(`\n${HEADING}`)[0], HEADING, introduction, ...sections].join('\n')
}
