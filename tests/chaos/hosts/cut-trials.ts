/**
 * Runs each single cut on Apache Kafka and on the setups of Ottla at the same time, under a light load from Java,
 * librdkafka and Ottla's client with default settings. Each client has a new topic, with one partition led by each
 * broker. The clusters serve all cuts in turn.
 */
import assert from 'node:assert/strict'
import { errorMessageOf } from '@ottla/base'
import { systemClock, systemTimers } from '@ottla/base/time'
import { type Client, openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { DescribeQuorum } from '@ottla/protocol/apis/55-describe-quorum.ts'
import { kafkaJars, TOOL_JVM } from '../../support/apache-kafka.ts'
import { untilIsr } from '../../support/broker-cluster.ts'
import { JAVAC_OPTIONS } from '../../support/java-compiler.ts'
import { succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { tableText } from '../../support/transcript.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { KAFKA_SETUP, type Setup, type Started } from './cut-clusters.ts'
import { CUT_MS, type Cut, type Harm, type Role, worseThanKafka } from './cuts.ts'
import { Hosts } from './hosts.ts'
import { BROKER_PORT } from './network-partitions.ts'
import { storedIn } from './result.ts'
import { type Seen, STEADY_KINDS, SteadyClient, type SteadyKind } from './steady-client.ts'
import { longestGapMs, tallyOf } from './tally.ts'

const IDS = [1, 2, 3]
const ASSIGNMENTS = IDS.map((_, first) => [...IDS.slice(first), ...IDS.slice(0, first)])
const LIGHT_LOAD = ['env', 'STEADY_ROUND_MS=250', 'STEADY_IDEMPOTENCE=false']
const COLUMNS = ['writePauseMs', 'readPauseMs', 'duplicates', 'lost', 'failures'] as const
const RESUME_MS_MAX = 240_000

interface Cluster extends Started {
  readonly name: string
  /** The index of broker 1's host. */
  readonly firstHost: number
  readonly bootstrap: string
  readonly client: Client
}

interface Stage {
  readonly hosts: Hosts
  readonly directory: TempDirectory
  /** Apache Kafka is the first. */
  readonly clusters: readonly Cluster[]
  readonly kinds: readonly SteadyKind[]
}

interface Load {
  readonly cluster: Cluster
  readonly steady: SteadyClient
}

export class CutTrials implements AsyncDisposable {
  readonly #setups: readonly Setup[]
  readonly #stack = new AsyncDisposableStack()
  #stage: Promise<Stage> | null = null
  #count = 0

  constructor(ofOttla: readonly Setup[]) {
    this.#setups = [KAFKA_SETUP, ...ofOttla]
  }

  /** Returns a table of the harms. Throws if a client has fared clearly worse than on Kafka. */
  async check(cut: Cut): Promise<string> {
    this.#stage ??= this.#start()
    const stage = await this.#stage
    const earlier = new Set(logLinesOf(stage))
    try {
      return await this.#compare(stage, cut)
    } catch (error) {
      const lines = logLinesOf(stage).filter((line) => !earlier.has(line) && !line.includes('"request.rejected"'))
      throw new Error([errorMessageOf(error), ...lines].join('\n'), { cause: error })
    }
  }

  async #compare(stage: Stage, cut: Cut): Promise<string> {
    await using stack = new AsyncDisposableStack()
    const loads = await startLoads(stage, { prefix: `cut-${++this.#count}`, stack })
    const period = await cutAndHeal(stage, { cut, loads })
    await Promise.all(loads.map(({ steady }) => steady.finish()))
    const results = await Promise.all(loads.map(async (load) => ({ ...load, harm: await harmOf(load, period) })))
    const rows = results.map(({ cluster, steady, harm }) => {
      return [cluster.name, steady.kind.name, `${steady.acked.length}`, ...COLUMNS.map((name) => `${harm[name]}`)]
    })
    const table = `\n${tableText(['cluster', 'client', 'acknowledged', ...COLUMNS], rows)}`
    const worse = results.slice(stage.kinds.length).flatMap(({ cluster, steady, harm }) => {
      const kafka = results.find((one) => one.steady.kind === steady.kind)!
      const texts = worseThanKafka(harm, kafka.harm)
      return texts.map((text) => [`${cluster.name}, ${steady.kind.name}: ${text}`, ...steady.failures.slice(0, 1)])
    })
    assert.ok(worse.length === 0, [...worse.flat(), table].join('\n'))
    return table
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack[Symbol.asyncDispose]()
  }

  async #start(): Promise<Stage> {
    const stack = this.#stack
    const hosts = stack.use(new Hosts(IDS.length * this.#setups.length))
    const directory = stack.use(new TempDirectory('cuts'))
    const kinds = await kindsIn(directory)
    const clusters: Cluster[] = []
    for (const [index, { name, start }] of this.#setups.entries()) {
      const firstHost = index * IDS.length
      const own = hosts.all.slice(firstHost, firstHost + IDS.length)
      const started = await start({ hosts: own, clientAddress: hosts.clientAddress, stack })
      const bootstrap = own.map(({ address }) => `${address}:${BROKER_PORT}`).join()
      const { ca } = started
      const client = stack.use(await openClient({ bootstrap, ...(ca !== undefined && { ssl: { ca } }) }))
      if (ca !== undefined) directory.write(`${name}.json`, [JSON.stringify({ ca })])
      clusters.push({ ...started, name, firstHost, bootstrap, client })
    }
    return { hosts, directory, clusters, kinds }
  }
}

function logLinesOf({ clusters }: Stage): string[] {
  return clusters.flatMap(({ name, logs }) => (logs?.().split('\n') ?? []).map((line) => `${name} ${line}`))
}

async function kindsIn(directory: TempDirectory): Promise<SteadyKind[]> {
  const classPath = `${directory.path}:${await kafkaJars()}/*`
  const source = `${import.meta.dirname}/Steady.java`
  await succeed('javac', [...JAVAC_OPTIONS, '-proc:none', '-cp', classPath, '-d', directory.path, source])
  const java = { name: 'java', command: ['java', ...TOOL_JVM, '-cp', classPath, 'Steady'], readsAssigned: true }
  return [java, ...STEADY_KINDS.filter(({ readsAssigned }) => readsAssigned)].map((kind) => {
    return { ...kind, command: [...LIGHT_LOAD, ...kind.command] }
  })
}

async function startLoads(stage: Stage, { prefix, stack }: { prefix: string; stack: AsyncDisposableStack }) {
  const loads: Load[] = []
  for (const cluster of stage.clusters) {
    const { name, client, bootstrap, ca } = cluster
    const secured = ca === undefined ? {} : { credentials: stage.directory.of(`${name}.json`) }
    for (const kind of stage.kinds) {
      const topic = `${prefix}-${kind.name}`
      const [created] = await createTopics(client, [{ name: topic, assignments: ASSIGNMENTS }])
      if (created!.error !== null) throw created!.error
      const steady = stack.use(new SteadyClient(kind, { bootstrap, topic, partitions: IDS.length, ...secured }))
      loads.push({ cluster, steady })
    }
    // On a busy machine, Java's first TLS handshake would time out if all clients started together.
    await untilFlowing(loads, 0)
  }
  return loads
}

/** Returns the period from the cut until every client has resumed, and then waits until all replicas are in sync. */
async function cutAndHeal({ hosts, clusters }: Stage, { cut, loads }: { cut: Cut; loads: readonly Load[] }) {
  await untilInSync(loads)
  const controllers = await Promise.all(clusters.map(controllerOf))
  // A client may have timed out while it started.
  for (const { steady } of loads) steady.failures.length = 0
  const fromMs = systemClock.wallMs()
  try {
    for (const [index, { firstHost }] of clusters.entries()) {
      const [controller, a, b] = ASSIGNMENTS[controllers[index]! - 1]!.map((id) => firstHost + id - 1)
      const indexes = { controller: controller!, a: a!, b: b! }
      const addressOf = (role: Role): string => hosts.all[indexes[role]]!.address
      const rules = cut.rules({ controller: addressOf('controller'), a: addressOf('a'), b: addressOf('b') })
      for (const [role, dropped] of Object.entries(rules)) hosts.drop(indexes[role as Role], dropped)
    }
    await systemTimers.sleep(CUT_MS)
  } finally {
    for (const index of hosts.all.keys()) hosts.heal(index)
  }
  await untilInSync(loads)
  await untilFlowing(loads, systemClock.wallMs())
  return { fromMs, untilMs: systemClock.wallMs() }
}

async function controllerOf({ name, client }: Cluster): Promise<number> {
  const request = { topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }] }
  return await waitUntil(`the controller of ${name}`, async () => {
    const { topics } = await (await client.connections.any()).request(DescribeQuorum, request)
    const leaderId = topics[0]?.partitions[0]?.leaderId ?? -1
    return IDS.includes(leaderId) && { found: leaderId }
  })
}

async function untilInSync(loads: readonly Load[]): Promise<void> {
  for (const { cluster, steady } of loads) await untilIsr(cluster.client, steady.topic, IDS, RESUME_MS_MAX)
}

/** Resolves once every client has written to and read from each partition after this time. */
async function untilFlowing(loads: readonly Load[], sinceMs: number): Promise<void> {
  const flows = (seen: readonly Seen[]): boolean =>
    new Set(seen.filter(({ atMs }) => atMs > sinceMs).map(({ partition }) => partition)).size === IDS.length
  const check = async () => {
    const still = loads.filter(({ steady }) => !flows(steady.acked) || !flows(steady.read))
    const names = still.map(
      ({ cluster, steady }) => `${steady.kind.name} on ${cluster.name} ${steady.failures[0] ?? ''}`,
    )
    return still.length === 0 || { missing: names.join(', ') }
  }
  await waitUntil('records of every client in every partition', check, { timeoutMs: RESUME_MS_MAX })
}

async function harmOf({ cluster, steady }: Load, period: { fromMs: number; untilMs: number }): Promise<Harm> {
  const harm = { writePauseMs: 0, readPauseMs: 0, duplicates: 0, lost: 0, failures: steady.failures.length }
  const pauseMs = (seen: readonly Seen[]): number =>
    longestGapMs(
      seen.map(({ atMs }) => atMs),
      period,
    )
  for (const partition of IDS.keys()) {
    const acked = steady.acked.filter((one) => one.partition === partition)
    const stored = await storedIn(cluster.client, { topic: steady.topic, partition })
    const { lost, twice } = tallyOf({ acked, stored, delivered: [] })
    harm.writePauseMs = Math.max(harm.writePauseMs, pauseMs(acked))
    harm.readPauseMs = Math.max(harm.readPauseMs, pauseMs(steady.read.filter((one) => one.partition === partition)))
    harm.duplicates += twice
    harm.lost += lost
  }
  return harm
}
