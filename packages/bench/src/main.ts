/**
 * The entry point of `npm run bench`. Exit codes: 0 all rows ran, 1 a contender failed, the soak lacked some background
 * work or the drill missed a requirement, 2 invalid arguments, 130 interrupted by Ctrl-C.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setFlagsFromString } from 'node:v8'
import { NodeDisk } from '@ottla/base/disk'
import { holdProcess, processStdio } from '@ottla/base/terminal'
import { REPOSITORY } from '../../../tests/support/processes.ts'
import { type BenchOptions, parseBenchArguments, USAGE, UsageError } from './arguments.ts'
import { type DrillRun, runDrill } from './drill/drill.ts'
import { type DrillSystem, kafkaNodes, ottlaNodes } from './drill/nodes.ts'
import { drillText, violationsOf } from './drill/report.ts'
import { shapeOf } from './drill/shape.ts'
import { InterruptedError, interruption, listenForInterruption } from './interruption.ts'
import { describeMachine } from './machine.ts'
import { fillPage, PAGES } from './page/page.ts'
import { PICTURES } from './page/pictures.ts'
import { allRows, selectRows } from './plan.ts'
import { continueResults, type Results, readResults, writeResults } from './results.ts'
import { type Entry, groupOf, type Row } from './row.ts'
import { measureRow } from './run.ts'
import { runSoak, soakText } from './soak/soak.ts'
import { measureStartBudget, renderStartBudget } from './start-budget.ts'
import { type Field, fieldOf } from './systems/field.ts'
import { chooseRuntimes } from './systems/runtimes.ts'
import { comparisonTable } from './tables.ts'
import { Workbench } from './workbench.ts'

const streams = processStdio()
const disk = new NodeDisk()

function progress(line: string): void {
  streams.writeError(`${`${Math.round(process.uptime())} s`.padStart(6)}  ${line}\n`)
}

async function run(options: BenchOptions): Promise<number> {
  const { action, isQuick, samples } = options
  const directory = `${options.data}/ottla-bench-${process.pid}`
  if (action === 'modules') return print(renderStartBudget(await measureStartBudget(disk, directory)))
  const setup = { machine: describeMachine(disk, directory), isQuick }
  const results = action === 'page' || action === 'draw' ? readResults(samples) : continueResults(samples, setup)
  if (action === 'draw') return draw(results, samples)
  const noteVersion = (name: string, version: string) => Object.assign(results.versions, { [name]: version })
  await using bench = new Workbench({ directory, isQuick, noteVersion })
  const field = fieldOf(bench, {
    warmUpRoundsMax: options.warmUpRoundsMax.first,
    progress,
    noteWarmUp: (name, warmed) => Object.assign(results.warmUps, { [name]: warmed }),
  })
  if (action === 'page') return writePages(results, allRows(field), options.only)
  chooseRuntimes()
  if (action === 'soak') return await soak(field, { ...options, results })
  if (action === 'drill') return await drill(field, { ...options, results })
  const rows = selectRows(allRows(field), options)
  if (rows.length === 0) throw new UsageError(`No row matches ${options.only}: see --list --only .`)
  if (action === 'list') return print(rows.map(({ name }) => name).join('\n'))
  const isInstalled = await install(rows)
  if (action === 'install') return isInstalled ? 0 : 1
  return await measure(rows, results, { ...options, shared: field.shared })
}

function print(text: string): number {
  // The program waits for its output before it exits.
  void streams.write(`${text}\n`)
  return 0
}

/** Returns whether everything is installed. A contender that is not fails in its rows, and the others run. */
async function install(rows: readonly Row[]): Promise<boolean> {
  const failed = new Set<string>()
  for (const contender of rows.flatMap(({ contenders }) => contenders)) {
    interruption.signal.throwIfAborted()
    if (failed.has(contender.name)) continue
    await contender.install?.().catch((error: Error) => {
      failed.add(contender.name)
      progress(`Cannot install ${contender.name}: ${error.message}`)
    })
  }
  return failed.size === 0
}

async function measure(
  rows: readonly Row[],
  results: Results,
  options: BenchOptions & Pick<Field, 'shared'>,
): Promise<number> {
  const { rounds, pointRounds, warmUpRoundsMax, samples } = options
  const common = { warmUpRoundsMax: warmUpRoundsMax.row, progress, signal: interruption.signal }
  const layoutOf = (row: Row | undefined): string | undefined => row?.contenders[0]?.layout
  for (const group of Map.groupBy(rows, groupOf).values()) {
    for (const row of group) {
      const save = (entries: readonly Entry[]): void => {
        results.rows[row.name] = entries
        writeResults(samples, results)
      }
      await measureRow(row, { ...common, save, rounds: row.isPoint === true ? pointRounds : rounds })
      if (layoutOf(row) !== layoutOf(rows[rows.indexOf(row) + 1])) await options.shared.stopTemporary()
    }
    print(comparisonTable(group.map(({ name }) => ({ workload: name, entries: results.rows[name]! }))))
  }
  return rows.some(({ name }) => results.rows[name]!.some(({ failure }) => failure !== null)) ? 1 : 0
}

async function soak(field: Field, { results, minutes, samples }: BenchOptions & { results: Results }): Promise<number> {
  progress('The soak begins')
  results.soak = await runSoak(field, minutes).finally(() => interruption.signal.throwIfAborted())
  writeResults(samples, results)
  print(soakText(results.soak))
  draw(results, samples)
  const missing = Object.entries(results.soak.work).flatMap(([kind, count]) => (count === 0 ? [kind] : []))
  if (missing.length > 0) progress(`The soak had no ${missing.join(' and no ')}`)
  return missing.length === 0 ? 0 : 1
}

async function drill({ bench, ottla, kafka }: Field, options: BenchOptions & { results: Results }): Promise<number> {
  const { results, samples, without, isLongRun, minutes } = options
  const systems: DrillSystem[] = []
  if (without?.test(ottla.name) !== true) systems.push(ottlaNodes(bench, await ottla.install()))
  if (without?.test(kafka.name) !== true) {
    await kafka.install()
    systems.push(kafkaNodes(bench))
  }
  if (systems.length === 0) throw new UsageError(`--without ${without} leaves no system for the drill`)
  // While thousands of clients connect, major garbage collections would take a third of this process's CPU time.
  setFlagsFromString('--heap-growing-percent=300')
  const runs: DrillRun[] = []
  for (const shape of options.partitions.map(shapeOf)) {
    for (const system of systems) {
      const done = await runDrill(system, { bench, shape, progress, ...(isLongRun ? { minutes } : {}) })
      const isOther = (run: DrillRun): boolean =>
        run.system !== done.system || run.shape.partitions !== shape.partitions
      runs.push(done)
      if (!isLongRun) results.drills = [...(results.drills ?? []).filter(isOther), done]
      writeResults(samples, results)
      interruption.signal.throwIfAborted()
    }
  }
  print(drillText(runs))
  return runs.some((done) => violationsOf(done).length > 0) ? 1 : 0
}

/** Writes the pictures and the list of the soak's peaks beside the file of samples. */
function draw(results: Results, samples: string): number {
  const prefix = `${samples.replace(/\.json$/, '')}-`
  if (writePictures(results, prefix) === 0) throw new UsageError(`"${samples}" has no samples of latency to draw`)
  if (results.soak === undefined) return 0
  writeFileSync(`${prefix}peaks.txt`, `${soakText(results.soak)}\n`)
  return print(`${prefix}peaks.txt`)
}

/** Returns the number of pictures that have samples. */
function writePictures(results: Results, prefix: string): number {
  let count = 0
  for (const [name, pictureOf] of Object.entries(PICTURES)) {
    const picture = pictureOf(results)
    if (picture === null) continue
    writeFileSync(prefix + name, picture)
    print(prefix + name)
    count++
  }
  return count
}

function writePages(results: Results, rows: readonly Row[], only: RegExp | null): number {
  if (results.isQuick) throw new UsageError('The samples of --quick are too short to quote')
  if (only === null) writePictures(results, join(REPOSITORY, 'packages/bench/'))
  for (const page of PAGES) {
    const path = join(REPOSITORY, page)
    const { text, unchanged } = fillPage(readFileSync(path, 'utf8'), { results, rows, only })
    writeFileSync(path, text)
    print(unchanged.length === 0 ? page : `${page}, except these tables, which lack samples: ${unchanged.join(', ')}`)
  }
  return 0
}

const hold = holdProcess()
listenForInterruption()
try {
  process.exitCode = await run(parseBenchArguments(process.argv.slice(2)))
} catch (error) {
  if (error instanceof InterruptedError) {
    process.exitCode = error.exitCode
  } else if (error instanceof UsageError) {
    streams.writeError(`${error.message}\n${USAGE}\n`)
    process.exitCode = 2
  } else throw error
} finally {
  hold.release()
}
await streams.drained()
