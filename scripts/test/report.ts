/** Prints the results of `npm test`: each failure when it happens, a line for each job and tier, and the summary. */
import { relative } from 'node:path'
import { hasFailed, type Job, type JobResult, type Outcome } from './jobs.ts'
import { ROOT } from './tiers.ts'

export interface Tier {
  readonly name: string
  readonly jobs: readonly Job[]
}

const KINDS = ['passed', 'failed', 'skipped'] as const

export class TestReport {
  readonly #tiers: readonly Tier[]
  readonly #print: (line: string) => void
  readonly #results = new Map<Job, JobResult>()

  constructor(tiers: readonly Tier[], print: (line: string) => void) {
    this.#tiers = tiers
    this.#print = print
  }

  get hasFailed(): boolean {
    return this.#results.values().some(hasFailed)
  }

  outcome(outcome: Outcome): void {
    if (outcome.kind === 'failed') this.#print(`\n✖ ${titleOf(outcome)}\n${indented(outcome.detail)}\n`)
  }

  result(result: JobResult, job: Job): void {
    this.#results.set(job, result)
    const tier = this.#tiers.find(({ jobs }) => jobs.includes(job))!
    if (hasFailed(result) && result.output !== '') this.#print(`Output of ${job.name}:\n${indented(result.output)}`)
    const counts = countsOf([result]).flatMap((count, index) => (count === 0 ? [] : [`${count} ${KINDS[index]}`]))
    const details = [...counts, ...timesOf([result])]
    const progress = `${this.#results.size}/${this.#tiers.flatMap(({ jobs }) => jobs).length}`
    this.#print(`${hasFailed(result) ? '✖' : '✔'} [${progress}] ${tier.name}: ${job.name} (${details.join(', ')})`)
    const results = this.#resultsOf(tier)
    if (results.length < tier.jobs.length) return
    this.#print(`== ${tier.name} ${results.some(hasFailed) ? 'FAILED' : 'passed'} (${timesOf(results).join(', ')})\n`)
  }

  /** Prints each skipped test with its reason. */
  skipped(): void {
    for (const outcome of this.#results.values().flatMap((result) => result.outcomes))
      if (outcome.kind === 'skipped') this.#print(`skipped: ${titleOf(outcome)}: ${outcome.detail}`)
  }

  /** Prints the summary, which ends with the line `N passed, N failed, N skipped`. */
  summary(): void {
    const all = [...this.#results.values()]
    const outcomes = all.flatMap((result) => result.outcomes)
    for (const one of outcomes) if (one.kind === 'failed') this.#print(`✖ ${titleOf(one)}`)
    const rows = [
      ['tier', ...KINDS, 'seconds', 'CPU seconds'],
      ...this.#tiers.map((tier) => rowOf(tier.name, this.#resultsOf(tier))),
      ...(this.#tiers.length > 1 ? [rowOf('all', all)] : []),
    ]
    this.#print('')
    for (const [name, ...cells] of rows) this.#print(name!.padEnd(10) + cells.map((cell) => cell.padStart(13)).join(''))
    const [passed, failed, skipped] = countsOf(all)
    this.#print(`\n${passed} passed, ${failed} failed, ${skipped} skipped`)
  }

  #resultsOf({ jobs }: Tier): JobResult[] {
    return jobs.flatMap((job) => this.#results.get(job) ?? [])
  }
}

function titleOf({ file, name }: Outcome): string {
  return file === '' ? name : `${relative(ROOT, file)}: ${name}`
}

function indented(text: string): string {
  return text.trimEnd().replaceAll(/^/gm, '    ')
}

function countsOf(results: readonly JobResult[]): number[] {
  const outcomes = results.flatMap((result) => result.outcomes)
  return KINDS.map((wanted) => outcomes.filter(({ kind }) => kind === wanted).length)
}

/** Returns the time from the start of the first job to the end of the last job. */
function secondsOf(results: readonly JobResult[]): number {
  if (results.length === 0) return 0
  return (Math.max(...results.map(({ endMs }) => endMs)) - Math.min(...results.map(({ startMs }) => startMs))) / 1000
}

function cpuSecondsOf(results: readonly JobResult[]): number {
  return results.reduce((sum, { cpuSeconds }) => sum + cpuSeconds, 0)
}

function timesOf(results: readonly JobResult[]): string[] {
  const cpu = cpuSecondsOf(results)
  return [`${secondsOf(results).toFixed(1)} s`, ...(cpu === 0 ? [] : [`${cpu.toFixed(1)} s of CPU`])]
}

function rowOf(name: string, results: readonly JobResult[]): string[] {
  const cpu = cpuSecondsOf(results)
  return [name, ...countsOf(results).map(String), secondsOf(results).toFixed(0), cpu === 0 ? '-' : cpu.toFixed(0)]
}
