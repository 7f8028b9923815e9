/**
 * `npm run mutation`: plants small bugs, one at a time, and runs the tests near each. Exit code 1 if a mutant survives.
 *
 *   run.ts --changed RANGE [PATH...]     a sample of the mutants in the lines that FROM..TO, or everything after FROM, has changed
 *          [--minutes 5] [--sample 300]  the run ends at whichever comes first
 *          [--seed TEXT]                 default: the current commit
 *   run.ts PATH...                       all mutants of these source files, or of the product code in these folders
 *
 *   --tests '*.test.ts'                  use these test files of each file's folder; commas separate several
 *   --jobs N                             the number of processes; default: one for each core
 */
import { existsSync, globSync, readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname, join, relative, resolve } from 'node:path'
import { parseArgs } from 'node:util'
// tidy-ignore layers: Mutants must run in the tiers and under the conditions of the test runner.
import { entriesOf, TIERS, testFiles } from '../../scripts/test/tiers.ts'
import { REPOSITORY, succeed } from '../support/processes.ts'
import { changedFiles, isProductCode, nearestTests } from './changed-files.ts'
import { type Planted, plant, shuffled } from './mutants.ts'
import { type FileReport, fileReport, HEADING, summary } from './mutation-report.ts'
import { type Trial, tryMutants } from './trials.ts'

const { values, positionals } = parseArgs({
  options: {
    changed: { type: 'string' },
    minutes: { type: 'string', default: '5' },
    sample: { type: 'string', default: '300' },
    seed: { type: 'string' },
    tests: { type: 'string' },
    jobs: { type: 'string', default: `${availableParallelism()}` },
  },
  allowPositionals: true,
})
const paths = positionals.map((argument) => relative(REPOSITORY, resolve(argument)) || '.')
const stop = new AbortController()

function positive(name: 'minutes' | 'sample' | 'jobs'): number {
  const value = Number(values[name])
  if (value > 0 && (name === 'minutes' || Number.isInteger(value))) return value
  throw new Error(
    `Cannot use --${name} ${values[name]}: expected a positive ${name === 'minutes' ? 'number' : 'integer'}`,
  )
}

/** The end-to-end tests of the command line run it in their own process too, where a mutant can be switched on. */
function runsInProcess(file: string): boolean {
  return TIERS.unit.includes(entriesOf(file)[0]!) || file.startsWith('tests/e2e/cli/')
}

function sourcesAt(wanted: string): string[] {
  if (wanted.endsWith('.ts') && existsSync(join(REPOSITORY, wanted))) return [wanted]
  const below = globSync(join(wanted, '**/*.ts'), { cwd: REPOSITORY }).filter(isProductCode)
  if (below.length > 0) return below.toSorted()
  throw new Error(`Cannot mutate "${wanted}": it is neither a source file nor a folder with product code`)
}

function testsBeside(path: string, patterns: readonly string[]): string[] {
  const found = patterns.flatMap((pattern) => globSync(join(dirname(path), pattern), { cwd: REPOSITORY }).toSorted())
  return [...new Set(found)]
}

function tryAll({ mutants, sources }: Planted, nearest: ReadonlyMap<string, readonly string[]>): Promise<Trial[]> {
  const named = values.tests?.split(',')
  const tests = new Map(Array.from(nearest, ([path, own]) => [path, named ? testsBeside(path, named) : own]))
  return tryMutants(mutants, {
    root: REPOSITORY,
    sources,
    isHermetic: [...new Set([...tests.values()].flat())].every(runsInProcess),
    testsOf: (path) => tests.get(path)!,
    jobs: positive('jobs'),
    signal: stop.signal,
    onUnusable: (problem) => {
      console.log(`Left out, because it fails without a mutant: ${problem.split('\n')[0]}`)
      process.exitCode = 1
    },
  })
}

/** Prints the file's problems, and fails the run if it has any. */
function report(path: string, trials: readonly Trial[]): FileReport {
  const source = readFileSync(join(REPOSITORY, path), 'utf8')
  const result = fileReport(path, { source, trials: trials.filter(({ fileName }) => fileName === path) })
  for (const problem of result.problems) console.log(problem)
  if (result.problems.length > 0) process.exitCode = 1
  return result
}

async function mutateChange(range: string): Promise<void> {
  const sampleSize = positive('sample')
  setTimeout(() => stop.abort(), positive('minutes') * 60_000).unref()
  const head = await succeed('git', ['rev-parse', '--short', 'HEAD'], { cwd: REPOSITORY })
  const seed = values.seed ?? `${head.output}`.trim()
  const missing = paths.find((path) => !existsSync(join(REPOSITORY, path)))
  if (missing !== undefined) throw new Error(`Cannot mutate "${missing}": it is neither a file nor a folder`)
  const changed = await changedFiles(range, { root: REPOSITORY, paths, testFiles: testFiles().filter(runsInProcess) })
  const files = new Map(changed.map((file) => [file.path, file]))
  const { mutants, sources } = await plant([...files.keys()], REPOSITORY)
  const all = mutants.filter(({ fileName, location }) => files.get(fileName)!.lines.has(location.start.line))
  const sample = shuffled(all, seed).slice(0, sampleSize)
  const trials = await tryAll({ mutants: sample, sources }, new Map(changed.map(({ path, tests }) => [path, tests])))
  const tried = [...new Set(trials.map(({ fileName }) => fileName))].toSorted()
  const folders = Array.from(Map.groupBy(tried, dirname), ([folder, inFolder]) => ({
    folder,
    reports: inFolder.map((path) => report(path, trials)),
  }))
  console.log(HEADING)
  for (const { folder, reports } of folders) console.log(summary(reports, folder))
  console.log(
    summary(
      folders.flatMap(({ reports }) => reports),
      'all',
    ),
  )
  const ending = trials.length < sample.length ? ', before the time ran out' : ''
  console.log(`Tried ${trials.length} of the ${all.length} mutants in the changed lines, with --seed ${seed}${ending}.`)
  if (trials.length === 0 && all.length > 0) process.exitCode = 1
}

async function mutateFiles(files: readonly string[]): Promise<void> {
  const usable = testFiles().filter(runsInProcess)
  const reports: FileReport[] = []
  let tried = 0
  console.log(HEADING)
  // One run for each folder keeps the heap of the test processes small.
  for (const group of Map.groupBy(files, dirname).values()) {
    const tests = new Map(group.map((path) => [path, nearestTests(path, { testFiles: usable, commits: [] })]))
    const trials = await tryAll(await plant(group, REPOSITORY), tests)
    stop.signal.throwIfAborted()
    tried += trials.length
    for (const path of group) {
      reports.push(report(path, trials))
      console.log(summary(reports.slice(-1), path))
    }
  }
  console.log(summary(reports, 'all'))
  if (tried === 0) throw new Error(`Cannot mutate "${paths.join('", "')}": there are no mutants`)
}

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => stop.abort())
if (values.changed !== undefined) await mutateChange(values.changed)
else if (paths.length > 0) await mutateFiles([...new Set(paths.flatMap(sourcesAt))])
else throw new Error('Nothing to mutate: name files or folders, or pass --changed RANGE')
