/**
 * The benchmark entry point: `npm run bench`, `npm run bench:page` or `npm run bench -- peers`. Handles arguments, the working directory
 * and the exit code. Exit codes: 0 all workloads ran, 1 some failed, 2 invalid arguments, 130 interrupted by Ctrl-C. A missed target is not
 * a failure, because the targets apply to one specific machine.
 */
import { NodeDisk } from '@ottla/base/disk'
import { holdProcess, processStdio } from '@ottla/base/terminal'
import { systemClock, systemTimers } from '@ottla/base/time'
import { type BenchOptions, parseBenchArguments, USAGE, UsageError } from './arguments.ts'
import { buildGenerators } from './generators.ts'
import { isGrowth, renderGrowth } from './growth/growth-report.ts'
import { InterruptedError, interruption, listenForInterruption } from './interruption.ts'
import { describeMachine } from './machine.ts'
import { renderPage } from './page/page.ts'
import { pageGroups } from './page/page-rows.ts'
import { readRecorded, withRecorded } from './page/recorded.ts'
import { checkSameSetup, mergeReports, readReport } from './page/saved-report.ts'
import { sourceFile } from './paths.ts'
import { peersCommand } from './peers/peers-command.ts'
import { allGroups, selectGroups, warmUpRows } from './plan.ts'
import { isRace, renderRace } from './race/race-report.ts'
import { type Entry, type Report, renderReport, reportData } from './report.ts'
import type { Group, RowResult } from './row.ts'
import { rowTitle } from './row-title.ts'
import { runGroups } from './run.ts'
import { measureStartBudget, renderStartBudget } from './start-budget.ts'
import { SYSTEM_NAMES } from './systems/all.ts'
import type { SystemUnderTest } from './systems/system-under-test.ts'

/** The default location for broker data. Unlike `/tmp`, which may be a tmpfs, it persists across reboots and is therefore on disk. */
const PARENT_DIRECTORY = '/var/tmp'
const PAGE_SAMPLES = `${PARENT_DIRECTORY}/ottla-bench-page.json`
const PAGE = sourceFile('../results.md')

const streams = processStdio()
const ports = { clock: systemClock, timers: systemTimers, disk: new NodeDisk() }

async function bench(options: BenchOptions): Promise<number> {
  const groups = selectGroups(offeredGroups(options), options)
  const names = groups.flatMap(({ rows }) => rows.map(rowTitle))
  if (names.length === 0) throw new UsageError(`No row matches ${options.only}: see --list`)
  if (options.list) {
    streams.write(`${names.join('\n')}\n`)
    return 0
  }
  if (options.page === 'render') {
    publish(readSaved(options), options)
    return 0
  }
  if (options.page === 'recorded') {
    writePage(ports.disk.readFile(PAGE).toString(), options)
    return 0
  }
  const directory = `${options.data ?? PARENT_DIRECTORY}/ottla-bench-${process.pid}`
  ports.disk.makeDirectory(directory)
  try {
    return options.modules ? await printModules(directory) : await runIn(directory, groups, options)
  } finally {
    await ports.disk.removeTree(directory)
  }
}

function offeredGroups(options: BenchOptions): Group[] {
  return options.page === null ? allGroups(options) : pageGroups(allGroups(options), { isTrial: options.quick })
}

function readSaved(options: BenchOptions): Report {
  const rows = offeredGroups(options).flatMap((group) => group.rows)
  return readReport(ports.disk, options.json ?? PAGE_SAMPLES, rows)
}

async function printModules(directory: string): Promise<number> {
  streams.write(`${renderStartBudget(await measureStartBudget(ports.disk, `${directory}/modules`))}\n`)
  return 0
}

async function runIn(directory: string, groups: readonly Group[], options: BenchOptions): Promise<number> {
  const { page, repeat, against, minutes } = options
  if (page !== null && process.env['OTTLA'] === undefined)
    throw new UsageError('The page describes the built package: run npm run bench:page')
  const deadlineMs = ports.clock.monotonicMs() + (minutes ?? Number.POSITIVE_INFINITY) * 60_000
  const quick = options.quick || page !== null
  const machine = describeMachine(ports.disk, directory)
  const systems = (['ottla', ...against] as const).map((name) => SYSTEM_NAMES[name])
  const head = { machine, systems: await Promise.all(systems.map(entryOf)), quick, repeat }
  const saved = page !== null && options.only !== null ? readSaved(options) : null
  if (saved !== null) checkSameSetup(saved, head)
  const reportOf = (results: readonly RowResult[]): Report =>
    saved === null ? { ...head, results } : mergeReports(saved, { ...head, results })
  const wanted = new Set(groups.flatMap(({ rows }) => rows.flatMap(({ needs }) => needs ?? [])))
  const generators = await buildGenerators(ports.disk, directory, wanted)
  const results = await runGroups(groups, {
    ports,
    generators,
    quick,
    repeat,
    directory,
    systems,
    deadlineMs,
    signal: interruption.signal,
    warmUp: warmUpRows(allGroups(options)),
    save: (soFar) => save(reportOf(soFar), options),
    progress: (line) => streams.writeError(`${elapsedText()}  ${line}\n`),
  })
  publish(reportOf(results), options)
  return results.some(({ failures }) => failures.length > 0) ? 1 : 0
}

function elapsedText(): string {
  return `${Math.round(process.uptime())} s`.padStart(6)
}

function save(report: Report, { json, page }: BenchOptions): void {
  const path = json ?? (page === null ? null : PAGE_SAMPLES)
  if (path !== null) ports.disk.replaceFile(path, Buffer.from(`${JSON.stringify(reportData(report), null, 2)}\n`))
}

function publish(report: Report, options: BenchOptions): void {
  const others = report.results.filter((result) => !(isGrowth(result) || isRace(result)) || result.samples.length === 0)
  const tables = renderGrowth(report.results) + renderRace(report.results)
  streams.write(`\n${renderReport({ ...report, results: others })}\n${tables}`)
  if (options.page !== null) writePage(renderPage(report), options)
}

function writePage(page: string, { markdown }: BenchOptions): void {
  const recorded = readRecorded(ports.disk, sourceFile('../recorded'))
  ports.disk.replaceFile(markdown ?? PAGE, Buffer.from(withRecorded(page, recorded)))
}

async function entryOf({ name, describe, settings, topicConfigs }: SystemUnderTest): Promise<Entry> {
  try {
    return { name, description: await describe(), settings, topicConfigs }
  } catch (error) {
    throw new UsageError(`${name} cannot be measured here: ${(error as Error).message}`, { cause: error })
  }
}

async function run(argv: readonly string[]): Promise<number> {
  if (argv[0] !== 'peers') return await bench(parseBenchArguments(argv))
  const progress = (line: string) => streams.writeError(`${line}\n`)
  return await peersCommand(argv.slice(1), ports, { write: (text) => streams.write(text), progress })
}

const hold = holdProcess()
listenForInterruption()
try {
  process.exitCode = await run(process.argv.slice(2))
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
