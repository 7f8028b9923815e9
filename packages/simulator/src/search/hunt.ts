/**
 * Benchmarks the fuzzer: searches for each planted bug or known fault separately, and reports the CPU time needed to
 * find it.
 */
import { PLANTED_BUGS } from '../planted/bugs.ts'
import { type Case, type Result, replayCommand } from './case.ts'
import { Coverage } from './coverage.ts'
import { SCENARIOS } from './scenarios.ts'
import { type SearchOptions, search } from './search.ts'
import { Worker } from './worker.ts'

export interface Target {
  readonly name: string
  /** The scenarios that cover the target's area. */
  readonly focuses: readonly string[]
  readonly common: Pick<Case, 'plant' | 'known'>
  readonly anomaly: RegExp
}

export interface HuntOptions extends Pick<SearchOptions, 'from' | 'durationMs' | 'runsMax' | 'jobs' | 'common'> {
  /** The scenarios to search. If null, each bug is searched for in the scenarios that cover it. */
  readonly focuses: readonly string[] | null
  readonly print: (line: string) => void
}

/**
 * Matches any anomaly except a crash, because the process also crashes if a bug's patch no longer applies to the
 * source.
 */
const NO_CRASH = /^(?!crash:)/
const ANOMALY_CHARACTERS_MAX = 110

export function plantedTargets(): Target[] {
  return PLANTED_BUGS.map(({ name, focus }) => ({ name, focuses: [focus], common: { plant: name }, anomaly: NO_CRASH }))
}

export function knownTargets(): Target[] {
  return [...new Set(SCENARIOS.flatMap(({ knownFaults }) => knownFaults))].map((fault) => {
    const listing = SCENARIOS.filter(({ knownFaults }) => knownFaults.includes(fault)).map(({ name }) => name)
    const { name, anomaly, focus } = fault
    return { name, anomaly, focuses: focus === undefined ? listing : [focus], common: { known: name } }
  })
}

/** Searches for each bug in its own process, with the full time budget. Resolves with true if all bugs were found. */
export async function hunt(targets: readonly Target[], options: HuntOptions): Promise<boolean> {
  const { print, jobs } = options
  const waiting = [...targets]
  const missed: string[] = []
  let totalMs = 0
  const work = async (): Promise<void> => {
    using control = new Worker()
    for (let target = waiting.shift(); target !== undefined; target = waiting.shift()) {
      const { found, runs, cpuMs } = await find(target, { options, control })
      totalMs += cpuMs
      if (found === null) missed.push(target.name)
      const anomaly = found?.anomalies.find((text) => target.anomaly.test(text))?.split('\n')[0] ?? 'NOT FOUND'
      const replay = found === null ? '' : `\`${replayCommand(found.case)}\``
      print(
        `| ${[target.name, runs, (cpuMs / 1000).toFixed(1), anomaly.slice(0, ANOMALY_CHARACTERS_MAX), replay].join(' | ')} |`,
      )
    }
  }
  print('| name | runs | CPU s | anomaly | replay |\n| --- | --- | --- | --- | --- |')
  await Promise.all(Array.from({ length: jobs }, work))
  const summary = `${targets.length - missed.length} of ${targets.length} found in ${(totalMs / 1000).toFixed(0)} CPU s`
  print(missed.length === 0 ? summary : `${summary}; missed: ${missed.join(', ')}`)
  return missed.length === 0
}

async function find(target: Target, { options, control }: { options: HuntOptions; control: Worker }) {
  const coverage = new Coverage([])
  let found = null as Result | null
  await search({
    ...options,
    focuses: options.focuses ?? target.focuses,
    common: { ...options.common, ...target.common },
    jobs: 1,
    coverage,
    onFailure: async (failed) => {
      if (!failed.anomalies.some((text) => target.anomaly.test(text))) return true
      // Rerun the case without the target bug. If it still fails, it has found a different bug.
      const { plant: _plant, known: _known, ...plain } = failed.case
      if ((await control.run(plain)).anomalies.length > 0) {
        options.print(`Fails without ${target.name} too: ${replayCommand(plain)}`)
        return true
      }
      found = failed
      return false
    },
  })
  const totals = [...coverage.totals.values()]
  const sum = (key: 'runs' | 'cpuMs'): number => totals.reduce((total, one) => total + one[key], 0)
  return { found, runs: sum('runs'), cpuMs: sum('cpuMs') }
}
