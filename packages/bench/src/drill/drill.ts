/**
 * Runs one drill: builds a cluster and its load, causes the events or the restarts of a long run, and audits the
 * records. drill.md explains the results.
 */
import { errorMessageOf } from '@ottla/base'
import { processCpuMs, systemClock, systemTimers } from '@ottla/base/time'
import { waitUntil } from '../../../../tests/support/wait-until.ts'
import { interruption } from '../interruption.ts'
import type { Workbench } from '../workbench.ts'
import { Cluster, type ClusterFigures, type PartitionState, type Usage } from './cluster.ts'
import type { Audit } from './ledger.ts'
import { securedDial, securedOptions } from './links.ts'
import { Load, type LoadFigures } from './load.ts'
import type { DrillSystem } from './nodes.ts'
import { Pipeline, type PipelineAudit } from './pipeline.ts'
import { BROKER_IDS, type Shape, STEP_MS_MAX, topicsOf } from './shape.ts'
import type { Partition } from './topic.ts'

export const EVENTS = ['no event', 'kill a leader', 'kill the controller', 'rolling restart', 'all reconnect'] as const

export type EventName = (typeof EVENTS)[number]

export interface EventFigures extends LoadFigures, ClusterFigures {
  /** The time until all replicas were in sync, or all clients were connected. Null without an event. */
  readonly recoveredMs: number | null
}

export const THIRDS = ['first third', 'second third', 'last third'] as const

export interface ThirdFigures extends LoadFigures, ClusterFigures {
  readonly p50Ms: number
  readonly p99Ms: number
  /** The mean of each broker, between the restarts. */
  readonly usage: readonly Usage[]
}

export interface DrillRun {
  readonly system: string
  readonly shape: Shape
  readonly events: Partial<Record<EventName, EventFigures>>
  /** The cores that were in use without an event. */
  cores?: { readonly brokers: number; readonly clients: number }
  audit?: Audit
  /** Only a long run has these two. */
  thirds?: ThirdFigures[]
  pipeline?: PipelineAudit
  /** The error that ended the run early. */
  failure?: string
}

export interface DrillOptions {
  readonly bench: Workbench
  readonly shape: Shape
  /** The duration of a long run, which replaces the events. */
  readonly minutes?: number
  readonly progress: (line: string) => void
}

const POLL_MS = 100
const ELECTION_RETRY_MS = 5000
const STEADY_MS = 5000
const USAGE_INTERVAL_MS = 1000
/** Each third of a long run has the same restarts. Broker 1 runs throughout. */
const RESTARTS = [
  { id: 2, how: 'stop' },
  { id: 3, how: 'stop' },
  { id: 2, how: 'kill' },
  { id: 3, how: 'kill' },
] as const
const OFFSETS_TOPIC = '__consumer_offsets'

const nowMs = (): number => systemClock.monotonicMs()

/** Never rejects: a run that fails has the results until then, and its `failure`. */
export async function runDrill(system: DrillSystem, options: DrillOptions): Promise<DrillRun> {
  const { bench, shape, minutes } = options
  const run: DrillRun = { system: system.name, shape, events: {} }
  const progress = (line: string): void => options.progress(`${system.name}, ${shape.partitions} partitions: ${line}`)
  try {
    await using stack = new AsyncDisposableStack()
    await bench.sync()
    const nodes = await system.prepare(stack)
    const cluster = stack.use(new Cluster(nodes))
    const load = stack.use(new Load(shape, securedDial(nodes.ports)))
    const drill = new Drill({ run, cluster, load, progress })
    await drill.build()
    if (minutes === undefined) await drill.runEvents()
    else await drill.runLong(stack.use(new Pipeline(securedOptions(nodes.ports))), minutes)
    await drill.audit()
  } catch (error) {
    run.failure = errorMessageOf(error)
    progress(run.failure)
  }
  return run
}

interface Parts {
  readonly run: DrillRun
  readonly cluster: Cluster
  readonly load: Load
  readonly progress: (line: string) => void
}

class Drill {
  readonly #run: DrillRun
  readonly #cluster: Cluster
  readonly #load: Load
  readonly #progress: (line: string) => void

  constructor({ run, cluster, load, progress }: Parts) {
    this.#run = run
    this.#cluster = cluster
    this.#load = load
    this.#progress = progress
  }

  async build(): Promise<void> {
    const topics = topicsOf(this.#run.shape)
    await Promise.all(BROKER_IDS.map((id) => this.#cluster.start(id)))
    this.#progress('the brokers are ready')
    await this.#within('the topics', this.#cluster.createTopics(topics))
    for (const brokerId of BROKER_IDS)
      await this.#untilMetadata('the topics', { brokerId, topics, condition: isInSync })
    for (const id of BROKER_IDS) this.#cluster.expectSession(id)
    this.#progress('the topics exist')
    await this.#within('the producers', this.#load.start())
    await this.#settle()
    const figures = { ...this.#load.takeFigures(), ...(await this.#cluster.takeFigures()) }
    this.#progress(`the clients are running: ${JSON.stringify(figures)}`)
  }

  async runEvents(): Promise<void> {
    await this.#event('no event', () => this.#measureCores())
    await this.#event('kill a leader', async () => {
      const controllerId = await this.#controllerId()
      return await this.#kill(BROKER_IDS.find((id) => id !== controllerId)!)
    })
    await this.#event('kill the controller', async () => await this.#kill(await this.#controllerId()))
    await this.#event('rolling restart', () => this.#roll())
    await this.#event('all reconnect', () => this.#reconnect())
  }

  async runLong(pipeline: Pipeline, minutes: number): Promise<void> {
    await this.#within('the pipeline', pipeline.start())
    this.#run.thirds = []
    for (const name of THIRDS) {
      const figures = await this.#third(pipeline, (minutes * 60_000) / THIRDS.length)
      this.#run.thirds.push(figures)
      this.#progress(`${name}: ${JSON.stringify(figures)}`)
    }
    pipeline.stopProducing()
    await this.#until('the last copies', async () => {
      pipeline.checkRunning()
      return pipeline.isDrained ? null : 'some are missing'
    })
    this.#run.pipeline = await this.#within('the audit of the pipeline', pipeline.audit())
  }

  async audit(): Promise<void> {
    this.#load.stopProducing()
    await this.#until('the last acknowledgements', async () => (this.#load.isDrained ? null : 'some are missing'))
    this.#run.audit = await this.#within('the audit', this.#load.audit())
    this.#progress(JSON.stringify(this.#run.audit))
  }

  /**
   * An event lasts until the cluster has its original shape again. `cause` resolves with the time that the recovery
   * took.
   */
  async #event(name: EventName, cause: () => Promise<number | null>): Promise<void> {
    const recoveredMs = await cause()
    await this.#settle()
    this.#run.events[name] = { recoveredMs, ...this.#load.takeFigures(), ...(await this.#cluster.takeFigures()) }
    this.#progress(`${name}: ${JSON.stringify(this.#run.events[name])}`)
  }

  async #third(pipeline: Pipeline, durationMs: number): Promise<ThirdFigures> {
    const samples: Usage[][] = []
    for (const { id, how } of RESTARTS) {
      const endMs = nowMs() + durationMs / RESTARTS.length
      await (how === 'kill' ? this.#kill(id) : this.#restart(id))
      await this.#settle()
      do {
        await systemTimers.sleep(USAGE_INTERVAL_MS, { signal: interruption.signal })
        for (const part of [this.#cluster, this.#load, pipeline]) part.checkRunning()
        samples.push(this.#cluster.usage)
      } while (nowMs() < endMs)
    }
    const usage = BROKER_IDS.map((_, index) => {
      const mean = (name: keyof Usage) => samples.reduce((sum, all) => sum + all[index]![name], 0) / samples.length
      return { megabytes: mean('megabytes'), descriptors: mean('descriptors') }
    })
    const delays = { p50Ms: this.#load.delayMs(50), p99Ms: this.#load.delayMs(99) }
    return { ...delays, usage, ...this.#load.takeFigures(), ...(await this.#cluster.takeFigures()) }
  }

  async #controllerId(): Promise<number> {
    let id = -1
    await this.#until('a controller', async () => {
      id = await this.#cluster.controllerId()
      return BROKER_IDS.includes(id) ? null : 'there is none'
    })
    return id
  }

  async #measureCores(): Promise<null> {
    const before = { atMs: nowMs(), brokers: this.#cluster.cpuSeconds, clients: processCpuMs() }
    await systemTimers.sleep(STEADY_MS)
    const elapsedMs = nowMs() - before.atMs
    this.#run.cores = {
      brokers: ((this.#cluster.cpuSeconds - before.brokers) * 1000) / elapsedMs,
      clients: (processCpuMs() - before.clients) / elapsedMs,
    }
    return null
  }

  /** The broker stays down until the others have taken over all its partitions. */
  async #kill(id: number): Promise<number> {
    await this.#cluster.end(id, 'kill')
    const killedMs = nowMs()
    await this.#untilClients('the failover', ({ writtenMs }) => writtenMs > killedMs)
    const startMs = nowMs()
    await this.#bringBack(id)
    return nowMs() - startMs
  }

  /** The controller is last, as operators do it, so that it changes only once. */
  async #roll(): Promise<number> {
    const controllerId = await this.#controllerId()
    const startMs = nowMs()
    for (const id of [...BROKER_IDS.filter((one) => one !== controllerId), controllerId]) await this.#restart(id)
    return nowMs() - startMs
  }

  async #restart(id: number): Promise<void> {
    await this.#within(`the shutdown of broker ${id}`, this.#cluster.end(id, 'stop'))
    this.#progress(`broker ${id} has stopped`)
    await this.#bringBack(id)
  }

  async #reconnect(): Promise<number> {
    const startMs = nowMs()
    this.#load.disconnect()
    await this.#within('the connections', this.#load.connect())
    return nowMs() - startMs
  }

  /** Asks the restarted broker, because another one may not know yet that it had left the ISRs. */
  async #bringBack(brokerId: number): Promise<void> {
    await this.#within(`the start of broker ${brokerId}`, this.#cluster.start(brokerId))
    this.#progress(`broker ${brokerId} is ready`)
    await this.#untilMetadata('full ISRs', { brokerId, condition: isInSync })
    this.#progress(`broker ${brokerId} is in sync`)
    this.#cluster.expectSession(brokerId)
  }

  /**
   * Waits until the preferred replicas lead, all partitions take writes, all groups commit, and all clients are
   * connected.
   */
  async #settle(): Promise<void> {
    let electedMs = Number.NEGATIVE_INFINITY
    const elect = async (): Promise<void> => {
      if (nowMs() - electedMs < ELECTION_RETRY_MS) return
      await this.#cluster.electPreferredLeaders()
      electedMs = nowMs()
    }
    const condition = (partition: PartitionState): boolean =>
      isInSync(partition) && partition.leaderId === partition.replicaNodes[0]
    await this.#untilMetadata('the preferred leaders', { brokerId: BROKER_IDS[0]!, condition, otherwise: elect })
    const sinceMs = nowMs()
    await this.#untilClients('writes', ({ writtenMs }) => writtenMs > sinceMs)
    await this.#untilClients('commits', ({ committedMs }) => committedMs > sinceMs)
    await this.#within('the connections', this.#load.connect())
  }

  async #untilMetadata(
    what: string,
    options: Parameters<Cluster['strikeOff']>[1] & { topics?: readonly string[]; otherwise?: () => Promise<void> },
  ): Promise<void> {
    const pending = new Set(options.topics ?? [...topicsOf(this.#run.shape), OFFSETS_TOPIC])
    await this.#until(what, async () => {
      await this.#cluster.strikeOff(pending, options)
      if (pending.size > 0) await options.otherwise?.()
      return pending.size === 0 ? null : `${pending.size} topics remain`
    })
  }

  async #untilClients(what: string, condition: (partition: Partition) => boolean): Promise<void> {
    await this.#until(what, async () => {
      const count = this.#load.countWithout(condition)
      return count === 0 ? null : `${count} topics remain`
    })
  }

  /** Gives the work the timeout of a step. */
  async #within<T>(what: string, work: Promise<T>): Promise<T> {
    let isDone = false
    const watched = work.finally(() => {
      isDone = true
    })
    await Promise.race([watched, this.#until(what, async () => (isDone ? null : 'still in progress'))])
    return await watched
  }

  /** `missing` resolves with what is still missing, or null. It is also called again after a failed request. */
  async #until(what: string, missing: () => Promise<string | null>): Promise<void> {
    const check = async () => {
      interruption.signal.throwIfAborted()
      this.#cluster.checkRunning()
      this.#load.checkRunning()
      const text = await missing().catch(errorMessageOf)
      return text === null || { missing: `${text}. The clients' errors: ${this.#load.errorsText}` }
    }
    await waitUntil(what, check, { timeoutMs: STEP_MS_MAX, intervalMs: POLL_MS })
  }
}

function isInSync({ isrNodes }: PartitionState): boolean {
  return isrNodes.length === BROKER_IDS.length
}
