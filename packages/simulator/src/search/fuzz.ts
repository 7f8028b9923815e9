/**
 * The fuzzer: reports and shrinks each failure, adds it to the regression list that the tests run, and summarizes the
 * coverage.
 */
// biome-ignore-all lint/style/noRestrictedImports: The search for seeds runs outside the simulation.
import { appendFileSync, readFileSync } from 'node:fs'
import { regressions } from '@ottla/base/testing/seeds.ts'
import { PROBE_TABLES } from '../cluster-probes.ts'
import { type Case, isTestFile, kindOf, type Result, replayCommand } from './case.ts'
import { Coverage } from './coverage.ts'
import { SCENARIOS } from './scenarios.ts'
import { type SearchOptions, search } from './search.ts'
import type { Worker } from './worker.ts'

/** The maximum number of runs for shrinking one failure. */
export const SHRINK_RUNS_MAX = 40
const FAULTS_MS_MIN = 250
const SHORTER = [1 / 2, 3 / 4]

export interface FuzzOptions extends Omit<SearchOptions, 'coverage' | 'onFailure'> {
  readonly isFirst: boolean
  readonly isDryRun: boolean
  readonly showsCoverage: boolean
  /** The list to which failures are added. */
  readonly regressionsPath: string
  readonly print: (line: string) => void
}

const TRANSCRIPT_LINES_MAX = 40
const ANOMALIES_MAX = 5
const PAIRS_MAX = 10

/** Resolves with true if no run failed, and the runs have done their work. */
export async function fuzz(options: FuzzOptions): Promise<boolean> {
  const { print, isFirst, isDryRun } = options
  const coverage = new Coverage(PROBE_TABLES.flatMap(({ states }) => states))
  const kinds = new Set<string>()
  const onFailure = async (failed: Result, worker: Worker): Promise<boolean> => {
    const { focus, seed } = failed.case
    print(
      `FAILED ${focus}, seed ${seed}: ${failed.anomalies[0]!.split('\n')[0]}\n  replay: ${replayCommand(failed.case)}`,
    )
    // One bug usually makes many seeds fail. Only the first failure of each kind is shrunk and added to the list.
    const kind = `${focus} ${kindOf(failed)}`
    if (isDryRun || kinds.has(kind)) return !isFirst
    kinds.add(kind)
    const isShrinkable = !isTestFile(focus) && failed.features.length > 0
    const smallest = isShrinkable ? await shrink(failed, (one) => worker.run(one)) : failed
    print(describe(smallest))
    record(smallest, options.regressionsPath)
    return !isFirst
  }
  print(`Searching ${options.focuses.join(', ')} from seed ${options.from} with ${options.jobs} processes`)
  await search({ ...options, coverage, onFailure })
  for (const line of summaryOf(coverage, options)) print(line)
  const { shortfall } = coverage
  if (shortfall !== null) print(`FAILED, because too little was tested: ${shortfall}`)
  return shortfall === null && [...coverage.totals.values()].every(({ failed }) => failed === 0)
}

function describe({ case: one, transcript, anomalies, features }: Result): string {
  return [
    ...transcript.slice(-TRANSCRIPT_LINES_MAX),
    ...anomalies.slice(0, ANOMALIES_MAX),
    ...(features.length > 0 ? [`  features left after shrinking: ${features.join(', ')}`] : []),
    `  replay: ${replayCommand(one)}`,
    '  Added to regression-seeds.jsonl, which npm run test:all runs.',
  ].join('\n')
}

function record({ case: one, anomalies }: Result, path: string): void {
  const text = readFileSync(path, 'utf8')
  if (regressions(text).some(({ focus, seed }) => focus === one.focus && seed === one.seed)) return
  const lineBreak = text === '' || text.endsWith('\n') ? '' : '\n'
  appendFileSync(path, `${lineBreak}${JSON.stringify({ ...one, anomaly: kindOf({ anomalies }) })}\n`)
}

function* summaryOf(coverage: Coverage, { focuses, showsCoverage }: FuzzOptions): Generator<string> {
  const row = (name: string, cells: readonly (string | number)[]): string =>
    name.padEnd(16) + cells.map((cell) => String(cell).padStart(10)).join('')
  yield row('', ['runs', 'failed', 'CPU s', 'each'])
  for (const [focus, { runs, failed, cpuMs }] of coverage.totals) {
    yield row(focus, [runs, failed, (cpuMs / 1000).toFixed(1), (cpuMs / 1000 / Math.max(1, runs)).toFixed(2)])
  }
  if (showsCoverage)
    for (const name of [...coverage.counts.keys()].sort()) yield `${name}: ${coverage.counts.get(name)}`
  const never = coverage.neverReached(
    SCENARIOS.flatMap(({ name, expected }) => (focuses.includes(name) ? expected : [])),
  )
  yield `Never reached: ${never.join(', ') || 'nothing'}`
  const { met, neverMet } = coverage.pairs
  const shown = showsCoverage ? neverMet : neverMet.slice(0, PAIRS_MAX)
  yield `Pairs of states: ${met} met, ${neverMet.length} never${shown.length < neverMet.length ? ' (--coverage prints all)' : ''}`
  for (const pair of shown) yield `  ${pair}`
}

/**
 * Shrinks a failing case while it still fails with the same kind of anomaly. Shortens the fault duration, and disables
 * features and individual faults, by delta debugging (Zeller and Hildebrandt, 2002). The result is small, but not
 * minimal.
 */
export async function shrink(failed: Result, run: (one: Case) => Promise<Result>): Promise<Result> {
  let smallest = failed
  let runs = 0
  const stillFails = async (change: Partial<Case>): Promise<boolean> => {
    if (++runs > SHRINK_RUNS_MAX) return false
    const result = await run({ ...smallest.case, ...change })
    if (kindOf(result) !== kindOf(failed)) return false
    smallest = result
    return true
  }
  for (const factor of SHORTER) {
    const shorter = (): number => Math.round((smallest.case.faultsMs ?? 0) * factor)
    while (shorter() >= FAULTS_MS_MIN && (await stillFails({ faultsMs: shorter() }))) {
      // The loop body is empty because `stillFails` stores the shorter case whenever it returns true.
    }
  }
  for (let size = Math.ceil(smallest.features.length / 4); size >= 1; size = Math.floor(size / 2)) {
    const candidates = smallest.features.toReversed()
    for (let index = 0; index < candidates.length; index += size) {
      const chunk = candidates.slice(index, index + size).filter((feature) => smallest.features.includes(feature))
      if (chunk.length > 0) await stillFails({ without: [...(smallest.case.without ?? []), ...chunk] })
    }
  }
  return smallest
}
