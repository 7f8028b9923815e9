/**
 * Runs the jobs of `npm test` as child processes, and collects their results. A job is a check, a preparation such as
 * the build, or a process with tests. main.ts creates the jobs and prints the results.
 *
 * The processes of a test in real time have deadlines that no test controls, such as a lease in etcd. They must not
 * wait for a core. So the cores are never overbooked, and such a test never runs beside a CPU-bound job, which would
 * leave no room for its bursts.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import type { TestEvent } from './process.ts'

export interface Job {
  readonly name: string
  /** The command, which runs in the repository root. A test process writes its events to file descriptor 3. */
  readonly command: readonly [string, ...string[]]
  readonly env?: Readonly<Record<string, string>>
  /** The average number of cores that the job uses. */
  readonly cores: number
  /** Whether the job's processes wait for each other in real time. Otherwise the job is CPU-bound. Default: false. */
  readonly isRealTime?: boolean
  /** The job is stopped and fails if it neither exits nor reports a test event for this long. */
  readonly silenceMsMax: number
  /**
   * The jobs that must finish first. If one of them fails, this job fails without running. They must come earlier in
   * the list.
   */
  readonly after?: readonly Job[]
}

export type Outcome = Exclude<TestEvent, { kind: 'started' }>

export interface JobResult {
  readonly outcomes: readonly Outcome[]
  /** The tail of the job's standard output and standard error. */
  readonly output: string
  readonly startMs: number
  readonly endMs: number
  /**
   * The CPU time of the job, including the child processes that it has waited for. The value is 0 on systems other than
   * Linux.
   */
  readonly cpuSeconds: number
}

export interface PoolOptions {
  readonly cores: number
  readonly cwd: string
  /** Stops all jobs. */
  readonly signal: AbortSignal
  readonly onOutcome: (outcome: Outcome, job: Job) => void
  readonly onResult: (result: JobResult, job: Job) => void
}

const OUTPUT_CHARS_MAX = 20_000
/** The time to wait for a job's pipes to close, because a process that the job left running keeps them open. */
const DRAIN_MS_MAX = 2_000
/**
 * The time to wait after SIGTERM before killing the job, because a process in an endless loop cannot handle SIGTERM.
 */
const TERMINATE_MS_MAX = 5_000
const TICKS_PER_SECOND = 100
/** Each job leads a process group, so that the servers that it has started end with it, however it ends. */
const HAS_GROUPS = process.platform !== 'win32'

/**
 * Returns the job to start now, if any: the first one that is ready and fits on the free cores. It overtakes only jobs
 * of its own kind. A job that needs more cores than there are runs alone.
 */
export function nextJob(
  waiting: readonly Job[],
  { running, cores }: { running: readonly Job[]; cores: number },
): Job | undefined {
  const isRealTime = (running[0] ?? waiting[0])?.isRealTime ?? false
  const freeCores = running.reduce((free, job) => free - job.cores, cores)
  for (const job of waiting) {
    if ((job.isRealTime ?? false) !== isRealTime) return undefined
    const isReady = !job.after?.some((earlier) => waiting.includes(earlier) || running.includes(earlier))
    if (isReady && (running.length === 0 || job.cores <= freeCores + Number.EPSILON * cores)) return job
  }
  return undefined
}

export function hasFailed({ outcomes }: JobResult): boolean {
  return outcomes.some(({ kind }) => kind === 'failed')
}

export class JobPool {
  readonly #options: PoolOptions
  readonly #results = new Map<Job, JobResult>()
  readonly #running = new Map<Job, Promise<void>>()
  #chargedSeconds = childrenCpuSeconds()

  constructor(options: PoolOptions) {
    this.#options = options
  }

  async run(jobs: readonly Job[]): Promise<void> {
    const waiting = new Set(jobs)
    while (waiting.size > 0 && !this.#options.signal.aborted) {
      const next = nextJob([...waiting], { running: [...this.#running.keys()], cores: this.#options.cores })
      if (next !== undefined) {
        waiting.delete(next)
        const ended = this.#runJob(next).then((result) => this.#finish(next, result))
        this.#running.set(next, ended)
      } else await Promise.race(this.#running.values())
    }
    await Promise.all(this.#running.values())
  }

  #finish(job: Job, result: JobResult): void {
    this.#running.delete(job)
    this.#results.set(job, result)
    this.#options.onResult(result, job)
  }

  async #runJob(job: Job): Promise<JobResult> {
    const startMs = performance.now()
    const outcomes: Outcome[] = []
    const report = (outcome: Outcome): void => {
      outcomes.push(outcome)
      this.#options.onOutcome(outcome, job)
    }
    const broken = job.after?.find((earlier) => hasFailed(this.#results.get(earlier)!))
    const { problem, output, cpuSeconds } =
      broken === undefined
        ? await this.#runProcess(job, report)
        : { problem: `Not run, because "${broken.name}" failed`, output: '', cpuSeconds: 0 }
    const result = { outcomes, output, cpuSeconds, startMs, endMs: performance.now() }
    if (problem !== null) report({ kind: 'failed', name: job.name, file: '', detail: problem })
    return result
  }

  /** Runs the job's process. `problem` in the result describes a failure that no test has reported. */
  async #runProcess(
    job: Job,
    report: (outcome: Outcome) => void,
  ): Promise<{ problem: string | null; output: string; cpuSeconds: number }> {
    const { cwd, signal } = this.#options
    const [command, ...args] = job.command
    const env = { ...process.env, ...job.env }
    const child = spawn(command, args, { cwd, env, detached: HAS_GROUPS, stdio: ['ignore', 'pipe', 'pipe', 'pipe'] })
    const silence = new AbortController()
    using watchdog = setTimeout(
      () => silence.abort(new Error(`no progress for ${job.silenceMsMax} ms`)),
      job.silenceMsMax,
    )
    const stop = AbortSignal.any([signal, silence.signal])
    const onStop = (): void => terminate(child)
    stop.addEventListener('abort', onStop)
    const state = { output: '', lastTest: '', hasFailure: false }
    for (const stream of [child.stdout!, child.stderr!]) {
      stream.setEncoding('utf8').on('data', (text) => (state.output = (state.output + text).slice(-OUTPUT_CHARS_MAX)))
    }
    createInterface(child.stdio[3] as Readable).on('line', (line) => {
      const event: TestEvent = JSON.parse(line)
      watchdog.refresh()
      state.hasFailure ||= event.kind === 'failed'
      if (event.kind === 'started') state.lastTest = event.name
      else report(event)
    })
    const closed = once(child, 'close')
    const [code, killedBy] = await once(child, 'exit')
    stop.removeEventListener('abort', onStop)
    signalGroup(child, 'SIGTERM')
    const cpuSeconds = this.#chargeCpu()
    const drain = setTimeout(() => child.stdio.forEach((stream) => void stream?.destroy()), DRAIN_MS_MAX)
    await closed
    clearTimeout(drain)
    signalGroup(child, 'SIGKILL')
    const ending = stop.aborted ? `Stopped (${stop.reason.message})` : `Ended with ${killedBy ?? `exit code ${code}`}`
    const isExplained = code === 0 || (code === 1 && state.hasFailure)
    const place = state.lastTest === '' ? '' : `; the last test that started: ${state.lastTest}`
    return { problem: isExplained ? null : ending + place, output: state.output, cpuSeconds }
  }

  /**
   * Returns the CPU time of the job that just exited. The kernel adds a child's CPU time to its parent's total when the
   * child exits.
   */
  #chargeCpu(): number {
    const before = this.#chargedSeconds
    this.#chargedSeconds = childrenCpuSeconds()
    return this.#chargedSeconds - before
  }
}

function terminate(child: ChildProcess): void {
  signalGroup(child, 'SIGTERM')
  setTimeout(() => child.kill('SIGKILL'), TERMINATE_MS_MAX).unref()
}

function signalGroup(child: ChildProcess, signal: NodeJS.Signals): void {
  try {
    if (HAS_GROUPS) process.kill(-child.pid!, signal)
    else child.kill(signal)
  } catch {
    // All processes of the group have exited.
  }
}

function childrenCpuSeconds(): number {
  if (!existsSync('/proc/self/stat')) return 0
  const text = readFileSync('/proc/self/stat', 'utf8')
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ')
  return (Number(fields[13]) + Number(fields[14])) / TICKS_PER_SECOND
}
