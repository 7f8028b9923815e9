/**
 * One run of an application that uses `kafka.queue` with a random set of its features, through faults, rollouts and
 * kills. A steady client adds jobs, awaits their results, and pauses the queue. library-checks.ts judges the run after
 * the queue has drained.
 */
import type { Random } from '@ottla/base'
import { DAY_MS, pause } from '@ottla/base/time'
import { JobFailedError } from '@ottla/client/errors'
import type { Kafka } from '@ottla/client/kafka'
import type { Queue } from '@ottla/client/queue'
import { SimulatedCluster } from '../../cluster.ts'
import { paceOf } from '../../pace.ts'
import type { Trial } from '../../search/trial.ts'
import { runOutage } from '../outage.ts'
import { brokerSettings, configure } from '../queue-setup.ts'
import { checkLibrary, type Stored } from './library-checks.ts'
import {
  type Added,
  CUT_OFF_JOB,
  FAR_JOB,
  LibraryHistory,
  LOCK_MS,
  libraryPlan,
  QUEUE,
  SLOT_MS,
  type Task,
} from './library-history.ts'
import { type LibraryContext, LibraryProcess, openQueue } from './library-process.ts'

const STEP_MS = 250
const WARM_UP_MS = 1_500
const CALM_MS = 14_000
const DRAIN_MS_MAX = 120_000
const KINDS: readonly Task['kind'][] = ['flaky', 'flaky', 'failing', 'hopeless', 'long', ...Array(15).fill('good')]
const BURST_JOBS = 25
const LONG_JOB_INTERVAL_MS_MAX = 6_000
const SHORT_RETENTION = { 'retention.ms': '2000', 'segment.ms': '1000' }
const DELAY_MS_MAX = 12_000
/** The smallest window, of which the workers together hold fewer jobs than a burst has. */
const WINDOW_JOBS = 100
const BLOCKED_JOBS = 30
const WRITE_OUTAGE_MS = 2_000

export async function runLibrary(trial: Trial): Promise<string[]> {
  const { seed } = trial
  const brokers = trial.pick('three-brokers', [1, 3])
  const ofQueues = {
    'default.replication.factor': String(brokers),
    'group.share.record.lock.duration.ms': String(LOCK_MS),
    'group.share.partition.max.record.locks': String(WINDOW_JOBS),
  }
  const settings = { ...brokerSettings(trial, brokers), ...ofQueues }
  const cluster = await SimulatedCluster.start({ seed, trial, brokers, settings, pace: paceOf(seed, null) })
  const draining = new AbortController()
  const history = new LibraryHistory()
  const context = { cluster, trial, plan: libraryPlan(trial), history, draining: draining.signal, anomalies: [] }
  const client = await cluster.client({ isSteady: true })
  await new LibraryRun(context, () => openQueue(context, client)).run(draining)
  await cluster.time.until(client[Symbol.asyncDispose]())
  await cluster[Symbol.asyncDispose]()
  return context.anomalies
}

class LibraryRun {
  readonly #context: LibraryContext
  readonly #open: () => { kafka: Kafka; queue: Queue<Task> }
  readonly #kafka: Kafka
  readonly #queue: Queue<Task>
  readonly #processes: LibraryProcess[]
  #pendingCount = 0

  constructor(context: LibraryContext, open: () => { kafka: Kafka; queue: Queue<Task> }) {
    const { kafka, queue } = open()
    this.#context = context
    this.#open = open
    this.#kafka = kafka
    this.#queue = queue
    this.#processes = Array.from({ length: context.plan.workers }, () => new LibraryProcess(context))
  }

  async run(draining: AbortController): Promise<void> {
    const { cluster, trial, plan, history, anomalies } = this.#context
    const { time } = cluster
    const step = () => time.run(STEP_MS)
    for (const load of [this.#addJobs(), this.#replaceProcesses(), this.#pauseRegularly()]) this.#track(load)
    for (const load of [this.#addLongJobs(), this.#runScripts(), this.#interruptSchedule()]) this.#track(load)
    for (const load of [this.#resetConnections(), this.#addDelayedJobs()]) this.#track(load)
    if (plan.hasWaitingJobs) this.#track(this.#addWaitingJobs())
    await time.run(WARM_UP_MS)
    if (trial.pick('faults', [false, true, true])) await runOutage({ cluster, trial, history: history.faults }, step)
    if (plan.hasResults && plan.hasResultOutages) this.#track(this.#rejectWrites(`${QUEUE}.results`))
    if (plan.hasWaitingJobs && plan.catchUpMs === null && trial.has('library:copy-outages'))
      this.#track(this.#rejectWrites(QUEUE))
    if (plan.hasLostLocks) this.#track(this.#loseLock())
    await time.run(CALM_MS)
    trial.log('the load ends')
    draining.abort()
    const wall = { offsetMs: time.wallMs() - time.monotonicMs(), endMs: time.wallMs() }
    let stored: Stored
    do {
      await time.run(8 * STEP_MS)
      stored = await time.until(this.#readStored())
    } while (!this.#isDrained(stored, wall.endMs) && time.wallMs() < wall.endMs + DRAIN_MS_MAX)
    anomalies.push(...checkLibrary({ history, plan, stored, wall, brokers: cluster.ids.length }))
    await time.until(Promise.all([...this.#processes.map((one) => one.stop()), this.#kafka.close({ timeoutMs: 0 })]))
  }

  #isDrained({ dead, jobs, startOffset }: Stored, endMs: number): boolean {
    const { history, plan } = this.#context
    if (startOffset <= (history.farOffset ?? -1)) return false
    const done = new Set(history.runs.filter(({ outcome }) => outcome === 'done').map(({ name }) => name))
    const isOver = ({ name, result }: Added): boolean => (done.has(name) || dead.has(name)) && result !== 'pending'
    const hasSlots = !plan.hasSchedule || jobs.some(({ name, slotMs }) => name === 'tick' && slotMs! > endMs)
    return this.#pendingCount === 0 && hasSlots && history.added.every(isOver)
  }

  #track(work: Promise<unknown>): void {
    this.#pendingCount++
    const failed = (error: Error): void => void this.#context.anomalies.push(`load failed: ${error.stack}`)
    void work.catch(failed).finally(() => this.#pendingCount--)
  }

  /** Resolves with false when the load has ended. */
  async #wait(ms: number): Promise<boolean> {
    const { cluster, draining } = this.#context
    await pause(ms, { timers: cluster.time, signal: draining })
    return !draining.aborted
  }

  async #addJobs(): Promise<void> {
    const random = this.#context.trial.random('jobs')
    for (let count = 0; await this.#wait(random.below(900));) {
      for (let left = random.below(12) === 0 ? BURST_JOBS : 1; left > 0; left--)
        this.#track(this.#add({ name: `job-${count++}`, kind: KINDS[random.below(KINDS.length)]! }, random))
    }
  }

  async #addLongJobs(): Promise<void> {
    const { plan, trial } = this.#context
    const random = trial.random('long jobs')
    for (let count = 0; plan.hasLongJobs && (await this.#wait(random.below(LONG_JOB_INTERVAL_MS_MAX))); count++)
      this.#track(this.#add({ name: `long-${count}`, kind: 'long' }, random))
  }

  async #addWaitingJobs(): Promise<void> {
    const random = this.#context.trial.random('waiting jobs')
    for (let count = 0; await this.#wait(random.below(4_000)); count++) {
      this.#track(this.#add({ name: `deferring-${count}`, kind: 'deferring' }, random))
      for (let index = 0; count === 1 && index < BLOCKED_JOBS; index++)
        this.#track(this.#add({ name: `blocked-${index}`, kind: 'blocked' }, random))
    }
  }

  async #add(task: Task, random: Random): Promise<void> {
    const { cluster, plan, history, trial } = this.#context
    const priority = plan.hasPriorities ? (['high', 'normal', 'low'] as const)[random.below(3)]! : 'normal'
    const stored = await this.#queue
      .add(task, { priority })
      .catch((error) => trial.log(`${task.name} is not added: ${error}`))
    if (stored === undefined) return
    const added: Added = { ...task, priority, atMs: cluster.time.monotonicMs() }
    history.added.push(added)
    if (!plan.hasResults) return
    added.result = 'pending'
    void this.#queue.result(stored).then(
      (value) => Object.assign(added, { result: { value } }),
      (error) => Object.assign(added, { result: error instanceof JobFailedError ? 'dead' : { value: String(error) } }),
    )
  }

  async #replaceProcesses(): Promise<void> {
    const { plan, trial } = this.#context
    const random = trial.random('processes')
    while ((plan.hasRollouts || plan.hasKills) && (await this.#wait(1_000 + random.below(4_000)))) {
      const oldest = this.#processes.shift()!
      if (plan.hasKills && (!plan.hasRollouts || random.below(4) === 0)) oldest.kill()
      else await oldest.stop()
      this.#processes.push(new LibraryProcess(this.#context))
    }
  }

  /** Makes a topic reject every batch for a while. No record may be accepted whose result or copy is rejected. */
  async #rejectWrites(name: string): Promise<void> {
    const { cluster, history, trial } = this.#context
    const resource = { type: 'topic', name } as const
    if (!cluster.image.topicsByName.has(resource.name)) return
    const admin = { client: await this.#kafka.client() }
    const outage = history.faults.beginOutage(cluster.time.monotonicMs())
    trial.log(`${resource.name} rejects writes`)
    await configure(admin, resource, { 'max.message.bytes': '1' })
    await cluster.time.sleep(WRITE_OUTAGE_MS)
    await configure(admin, resource, { 'max.message.bytes': '1000000' })
    trial.log(`${resource.name} accepts writes again`)
    outage.toMs = cluster.time.monotonicMs()
  }

  /** Resets all connections of a worker, often while a fetch response with a new job is on its way. */
  async #resetConnections(): Promise<void> {
    const { cluster, plan, history, trial } = this.#context
    const random = trial.random('resets')
    for (let count = 0; plan.hasResets && (await this.#wait(1_000 + random.below(3_000))); count++) {
      const task = { name: `reset-${count}`, kind: random.below(3) === 0 ? 'long' : 'good' } as const
      await this.#add(task, random)
      if (random.below(2) === 0) await cluster.time.sleep(random.below(200))
      if (this.#processes.length === 0) continue
      const worker = this.#processes[random.below(this.#processes.length)]!
      trial.log(`the connections of ${worker.name} are reset`)
      trial.count('worker reset')
      history.resetsMs.push(cluster.time.monotonicMs())
      for (const id of cluster.ids) cluster.network.reset(`broker-${id}`, worker.name)
    }
  }

  /** Adds jobs whose delays exceed the retention. */
  async #addDelayedJobs(): Promise<void> {
    const { plan, history, trial } = this.#context
    if (!plan.hasShortRetention) return
    const random = trial.random('delayed jobs')
    const { offset } = await this.#queue.add({ name: FAR_JOB, kind: 'good' }, { delayMs: DAY_MS })
    await configure({ client: await this.#kafka.client() }, { type: 'topic', name: QUEUE }, SHORT_RETENTION)
    // Only a finished job gives the broker a reason to move the far one.
    await this.#queue.add({ name: 'after-far', kind: 'good' })
    history.farOffset = offset
    for (let count = 0; await this.#wait(random.below(3_000)); count++) {
      const task = { name: `delayed-${count}`, kind: 'good' } as const
      const added = await this.#queue.add(task, { delayMs: random.below(DELAY_MS_MAX) }).catch(() => null)
      if (added !== null)
        history.added.push({ ...task, priority: 'normal', atMs: this.#context.cluster.time.monotonicMs() })
    }
  }

  /** Cuts off a worker that has just started a long job, so that it loses the job's lock. */
  async #loseLock(): Promise<void> {
    const { cluster, history, trial } = this.#context
    const task = { name: CUT_OFF_JOB, kind: 'long' } as const
    await this.#add(task, trial.random('lost lock'))
    const running = () => history.runs.find(({ name, outcome }) => name === task.name && outcome === 'running')
    while (running() === undefined) if (!(await this.#wait(STEP_MS))) return
    const { worker } = running()!
    const outage = history.faults.beginOutage(cluster.time.monotonicMs())
    trial.log(`${worker} is cut off`)
    cluster.network.cut(worker)
    await cluster.time.sleep(LOCK_MS)
    cluster.network.heal(worker)
    outage.toMs = cluster.time.monotonicMs() + LOCK_MS
  }

  /** A script adds one job, and closes its client without waiting for `add`. */
  async #runScripts(): Promise<void> {
    const { cluster, plan, history, anomalies } = this.#context
    for (let count = 0; plan.hasScripts && (await this.#wait(3_000)); count++) {
      const { kafka, queue } = this.#open()
      const [task, fromMs] = [{ name: `script-${count}`, kind: 'good' } as const, cluster.time.monotonicMs()]
      const adding = queue.add(task, plan.hasIds ? { id: task.name } : {})
      const [added] = await Promise.allSettled([adding, kafka.close()])
      const atMs = cluster.time.monotonicMs()
      if (added.status === 'fulfilled') history.added.push({ ...task, priority: 'normal', atMs })
      else if (!history.isDisturbed(fromMs, atMs)) anomalies.push(`dropped at close: ${task.name}: ${added.reason}`)
    }
  }

  async #interruptSchedule(): Promise<void> {
    const { cluster, plan, history } = this.#context
    const { catchUpMs } = plan
    if (catchUpMs === null) return
    const options = { name: 'sweeps', everyMs: SLOT_MS, catchUpMs }
    for (let stoppedMs: number | null = null; await this.#wait(3_000);) {
      const startMs = cluster.time.monotonicMs()
      const schedule = await this.#queue.schedule({ name: 'sweep', kind: 'good' }, options).catch(() => null)
      if (schedule !== null && stoppedMs !== null)
        history.gaps.push({ stoppedMs, startMs, startedMs: cluster.time.monotonicMs() })
      await schedule?.stop()
      stoppedMs = schedule === null ? null : cluster.time.monotonicMs()
    }
  }

  async #pauseRegularly(): Promise<void> {
    const { cluster, plan, trial, history } = this.#context
    const random = trial.random('pauses')
    const succeeds = (call: Promise<void>) => call.then(() => true).catch(() => cluster.time.sleep(STEP_MS))
    while (plan.hasPauses && (await this.#wait(2_000 + random.below(4_000)))) {
      const isPaused = await succeeds(this.#queue.pause())
      const period = { fromMs: cluster.time.monotonicMs(), toMs: Infinity }
      if (isPaused) history.pauses.push(period)
      trial.log('the queue is paused')
      trial.count('queue paused')
      const newcomer = new LibraryProcess(this.#context)
      await this.#wait(500 + random.below(3_000))
      await newcomer.stop()
      period.toMs = cluster.time.monotonicMs()
      trial.log('the queue resumes')
      while (!(await succeeds(this.#queue.resume())));
    }
  }

  async #readStored(): Promise<Stored> {
    const read = async (topic: string) => {
      if (!this.#context.cluster.image.topicsByName.has(topic)) return []
      const assignments = [{ topic, partition: 0, from: 'beginning', until: 'end' }] as const
      await using reader = await this.#kafka.reader({ assignments, isolation: 'read_committed' })
      return await Array.fromAsync(reader.records(), ({ value, headers, offset }) => {
        const header = (name: string) => headers.find(({ key }) => key === `ottla-${name}`)?.value?.toString() ?? null
        const slotMs = header('slot') === null ? null : Number(header('slot'))
        // The dead letter of a deleted job has no value.
        const { name = '' } = (JSON.parse(String(value)) as Task | null) ?? {}
        return { name, offset, id: header('job-id'), slotMs, isRetry: header('origin') !== null }
      })
    }
    const [jobs, dead] = [await read(QUEUE), await read(`dlq.${QUEUE}`)]
    return {
      jobs: jobs.filter(({ isRetry }) => !isRetry),
      dead: new Set(dead.map(({ name }) => name)),
      startOffset: jobs[0]?.offset ?? Number.POSITIVE_INFINITY,
      hasFarJob: jobs.some(({ name }) => name === FAR_JOB),
    }
  }
}
