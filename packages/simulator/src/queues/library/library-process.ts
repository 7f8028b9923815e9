/**
 * One process of an application that uses `kafka.queue`: it works, runs the schedule, and adds jobs whose ids the
 * others add too.
 */
import { aborted } from '@ottla/base'
import { pause, type Timers } from '@ottla/base/time'
import { type Client, formats } from '@ottla/client'
import { UnrecoverableError } from '@ottla/client/errors'
import { Kafka } from '@ottla/client/kafka'
import type { ActiveJob, Postponed, Queue } from '@ottla/client/queue'
import type { SimulatedCluster } from '../../cluster.ts'
import type { Trial } from '../../search/trial.ts'
import {
  CUT_OFF_JOB,
  type LibraryHistory,
  type LibraryPlan,
  LOCK_MS,
  POSTPONE_MS,
  QUEUE,
  RATE_LIMIT,
  type Run,
  SLOT_MS,
  type Task,
} from './library-history.ts'

export interface LibraryContext {
  readonly cluster: SimulatedCluster
  readonly trial: Trial
  readonly plan: LibraryPlan
  readonly history: LibraryHistory
  /** Aborts when the load ends. */
  readonly draining: AbortSignal
  readonly anomalies: string[]
}

/** All processes add the id of the current period of this length, at its beginning. */
const ID_PERIOD_MS = 900
/** Handlers are slow enough that a worker does not prefetch. */
const WORK_MS = 60
const LONG_MS = 3_000
const BLOCKED_RUNS = 2
const CLOSE_MS = 500
/** How long a killed process can hold a lock or keep a transaction open. */
const KILL_EFFECT_MS = 8_000

/** Opens the queue on the host of the given client, which is used for nothing else. */
export function openQueue({ cluster, plan }: LibraryContext, { ports }: Client): { kafka: Kafka; queue: Queue<Task> } {
  const kafka = new Kafka({
    brokers: cluster.bootstrap,
    ports,
    connectTimeoutMs: 2_000,
    waitForBrokersMs: 60_000,
    onEvent: () => {},
  })
  const features = { priorities: plan.hasPriorities, ...(plan.hasResults && { result: formats.json() }) }
  return { kafka, queue: kafka.queue(QUEUE, { value: formats.json<Task>(), ...features }) }
}

export class LibraryProcess {
  readonly name: string
  readonly #context: LibraryContext
  readonly #sinceMs: number
  readonly #stopping = new AbortController()
  readonly #running = new Map<Run, AbortSignal | null>()
  #kafka: Kafka | null = null
  #hasExited = false

  constructor(context: LibraryContext) {
    this.#context = context
    this.#sinceMs = this.#nowMs
    const { host, client } = context.cluster.clients.open({ signal: this.#stopping.signal })
    this.name = host
    context.trial.log(`${host} starts`)
    client.then((opened) => this.#run(opened)).catch(() => {})
  }

  /** Stops the process as a rollout does. */
  async stop(): Promise<void> {
    const { trial, anomalies, history } = this.#context
    history.stopsMs.set(this.name, this.#nowMs)
    trial.log(`${this.name} stops gracefully`)
    trial.count('worker stopped')
    this.#stopping.abort()
    await this.#kafka?.close({ timeoutMs: CLOSE_MS })
    for (const [{ name }, signal] of this.#running)
      if (signal?.aborted === false) anomalies.push(`not signalled: ${name} runs on ${this.name}, which has closed`)
    this.#exit()
  }

  kill(): void {
    const { trial, history } = this.#context
    trial.log(`${this.name} is killed`)
    trial.count('worker killed')
    history.faults.addKill(this.name, { fromMs: this.#nowMs, toMs: this.#nowMs + KILL_EFFECT_MS })
    this.#exit()
  }

  #exit(): void {
    this.#hasExited = true
    for (const run of this.#running.keys()) this.#end(run, 'interrupted')
    this.#context.cluster.clients.crash(this.name)
    this.#stopping.abort()
  }

  async #run(client: Client): Promise<void> {
    const { plan } = this.#context
    await client[Symbol.asyncDispose]()
    if (this.#stopping.signal.aborted) return
    const { kafka, queue } = openQueue(this.#context, client)
    const { timers } = client.ports
    this.#kafka = kafka
    const options = {
      concurrency: plan.concurrency,
      attempts: plan.attempts,
      backoff: { firstMs: plan.backoffMs, maxMs: plan.backoffMs },
      ...(plan.hasRateLimit && { rateLimit: RATE_LIMIT }),
    }
    const schedule = { name: 'ticks', everyMs: SLOT_MS, catchUpMs: Number.POSITIVE_INFINITY }
    void this.#keepTrying(timers, () => queue.work((job) => this.#handle(job, { queue, timers }), options))
    if (plan.hasSchedule) void this.#keepTrying(timers, () => queue.schedule({ name: 'tick', kind: 'good' }, schedule))
    if (plan.hasIds) await this.#addIds(queue, timers)
  }

  /** Starts a part again, as a supervisor would, if an outage has kept it from starting. */
  async #keepTrying(timers: Timers, start: () => Promise<unknown>): Promise<void> {
    const { history, anomalies, trial } = this.#context
    const { signal } = this.#stopping
    while (!signal.aborted) {
      const fromMs = this.#nowMs
      const error = await start().then(
        () => null,
        (reason: Error) => reason,
      )
      if (error === null || signal.aborted) return
      trial.log(`${this.name} fails: ${error.message}`)
      if (!history.isDisturbed(fromMs, this.#nowMs)) anomalies.push(`worker failed: ${this.name}: ${error.stack}`)
      await pause(200, { timers, signal })
    }
  }

  async #addIds(queue: Queue<Task>, timers: Timers): Promise<void> {
    const { history, draining, trial } = this.#context
    const { signal } = this.#stopping
    for (;;) {
      await pause(ID_PERIOD_MS - (this.#nowMs % ID_PERIOD_MS) + 1, { timers, signal })
      if (signal.aborted || draining.aborted) return
      const task = { name: `id-${Math.floor(this.#nowMs / ID_PERIOD_MS)}`, kind: 'good' } as const
      const onAdded = ({ isDuplicate }: { isDuplicate?: boolean }): void => {
        trial.count(isDuplicate ? 'duplicate id' : 'new id')
        history.added.push({ ...task, priority: 'normal', atMs: this.#nowMs })
      }
      queue.add(task, { id: task.name }).then(onAdded, (error) => trial.log(`${task.name} is not added: ${error}`))
    }
  }

  async #handle(
    job: ActiveJob<Task>,
    { queue, timers }: { queue: Queue<Task>; timers: Timers },
  ): Promise<string | Postponed> {
    const { history, trial, draining } = this.#context
    const { kind } = job.value
    const name = job.slotMs === null ? job.value.name : `${job.value.name}-${job.slotMs}`
    if (this.#hasExited) return await aborted(new AbortController().signal).then(() => name)
    const { topic, attempt } = job
    const began = { worker: this.name, workerSinceMs: this.#sinceMs, startMs: this.#nowMs, endMs: Infinity }
    const run: Run = { name, kind, topic, attempt, ...began, outcome: 'running' }
    history.runs.push(run)
    trial.log(`${this.name} starts ${name} (${kind}), attempt ${attempt}`)
    // Every other long job ignores its signal.
    const signal = kind === 'long' && history.runs.length % 2 === 0 ? job.signal : null
    this.#running.set(run, signal)
    try {
      const longMs = name === CUT_OFF_JOB && attempt === 1 ? LOCK_MS + LONG_MS : LONG_MS
      await timers.sleep(kind === 'long' && !draining.aborted ? longMs : WORK_MS, signal === null ? {} : { signal })
    } catch (error) {
      this.#end(run, 'interrupted')
      // A handler may obey its signal by returning, or by throwing.
      if (Math.floor(run.startMs) % 2 === 0) return 'unfinished'
      throw error
    }
    const waiting = job.signal.aborted ? null : this.#waitingOf(run)
    if (waiting !== null) {
      this.#end(run, waiting)
      if (waiting === 'blocked') throw Object.assign(new Error('Blocked'), { blame: 'transient' })
      if (this.#context.plan.hasResults) this.#checkStatus(job, queue).catch(() => {})
      return job.postpone(POSTPONE_MS)
    }
    const isFlaky = kind === 'flaky' || kind === 'deferring'
    const fails = kind === 'failing' || kind === 'hopeless' || (isFlaky && attempt === 1)
    // Nothing counts after an abort, and a failure during a stop is no attempt.
    const isVoid = job.signal.aborted || (fails && this.#stopping.signal.aborted)
    this.#end(run, isVoid ? 'interrupted' : fails ? 'failed' : 'done')
    if (fails) throw kind === 'hopeless' ? new UnrecoverableError('Hopeless') : new Error('Failed')
    return name
  }

  #waitingOf({ name, kind, attempt }: Run): 'postponed' | 'blocked' | null {
    const earlier = this.#context.history.runs.filter((run) => run.name === name)
    const isPostponed = earlier.some((run) => run.attempt === attempt && run.outcome === 'postponed')
    if (kind === 'deferring') return isPostponed ? null : 'postponed'
    return kind === 'blocked' && earlier.length <= BLOCKED_RUNS ? 'blocked' : null
  }

  async #checkStatus({ value, headers, progress }: ActiveJob<Task>, queue: Queue<Task>): Promise<void> {
    await progress(value.name)
    const { state } = await queue.status(String(headers.find(({ key }) => key === 'ottla-result-key')!.value))
    if (state === 'unknown') this.#context.anomalies.push(`stale status: ${value.name} lacks its stored progress`)
  }

  #end(run: Run, outcome: Run['outcome']): void {
    if (!this.#running.delete(run)) return
    run.endMs = this.#nowMs
    run.outcome = outcome
    this.#context.trial.count(`attempt ${outcome}`)
  }

  get #nowMs(): number {
    return this.#context.cluster.time.monotonicMs()
  }
}
