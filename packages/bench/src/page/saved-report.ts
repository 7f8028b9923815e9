/** Reads the samples of an earlier run, which `reportData` wrote, and merges in the results of rerun workloads. */
import type { Disk } from '@ottla/base/disk'
import { UsageError } from '../arguments.ts'
import type { Report, reportData } from '../report.ts'
import type { Row } from '../row.ts'
import { rowTitle } from '../row-title.ts'

/** Returns a result for each of `rows`, without samples if the file has none. Throws UsageError. */
export function readReport(disk: Disk, path: string, rows: readonly Row[]): Report {
  try {
    const { rows: saved, ...head } = JSON.parse(disk.readFile(path).toString()) as ReturnType<typeof reportData>
    const results = rows.map((row) => {
      const { samples = [], failures = [], skipped = null } = saved.find((one) => rowTitle(one) === rowTitle(row)) ?? {}
      return { row, samples, failures, skipped }
    })
    return { ...head, results }
  } catch (error) {
    const reason = (error as Error).message
    throw new UsageError(`Cannot read the samples in "${path}": ${reason}. Measure the whole page first`, {
      cause: error,
    })
  }
}

/** Merges new results into a saved report. Workloads without new samples keep their results, so a failed run loses no data. */
export function mergeReports(saved: Report, fresh: Report): Report {
  const results = saved.results.map(
    (old) => fresh.results.find(({ row, samples }) => rowTitle(row) === rowTitle(old.row) && samples.length > 0) ?? old,
  )
  const added = fresh.systems.filter(({ name }) => !saved.systems.some((entry) => entry.name === name))
  return { ...saved, systems: [...saved.systems, ...added], results }
}

/** Throws UsageError if the setups differ, because the page must describe one machine and one version of each broker. */
export function checkSameSetup(saved: Report, fresh: Pick<Report, 'machine' | 'systems'>): void {
  const setupOf = ({ machine, systems }: typeof fresh): string => {
    const versions = systems.filter(({ name }) => name !== 'earlier').map(({ description }) => description)
    return [machine.cpu, `${machine.cores} cores`, machine.fileSystem, ...versions].join('; ')
  }
  if (setupOf(saved) !== setupOf(fresh))
    throw new UsageError(
      `The saved samples are from "${setupOf(saved)}", not "${setupOf(fresh)}". Measure the whole page`,
    )
}
