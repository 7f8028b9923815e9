/**
 * An operator makes one mistake while the cluster is under load, and corrects it a few seconds later. Nothing may be lost or changed, the
 * cluster must converge (mistake-run.ts), and a broker that cannot work must name the cause.
 */
import type { LogLine } from '@ottla/base/testing/memory-logger.ts'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import type { Client } from '@ottla/client'
import { describeCluster } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { CLUSTER_KEY, encodeCluster, newUuid } from '@ottla/metadata'
import { MemoryStore, memoryContent } from '@ottla/metadata/memory'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { mistakeIn } from '../checkers/log-lines.ts'
import type { Scenario } from '../search/scenario.ts'
import { LOCAL, MistakeRun, TIERED } from './mistake-run.ts'

interface Mistake {
  /** Makes the mistake and corrects it. Resolves with the anomalies that are particular to this mistake. */
  readonly make: (run: MistakeRun) => Promise<string[]>
  readonly canBeStandalone: boolean
}

const MISTAKES: readonly Mistake[] = [
  { make: mistypeMetadataStore, canBeStandalone: false },
  { make: setClockAhead, canBeStandalone: true },
  { make: mistypeObjectStore, canBeStandalone: true },
  { make: startClone, canBeStandalone: false },
  { make: reorderDirectories, canBeStandalone: true },
]

/** The load before the mistake lasts long enough for the first segments to be uploaded, in most runs. */
const BEFORE_MS = [2_000, 2_500, 300] as const
const HOUR_MS = 3_600_000
/** Both exceed the retention of records and offsets. */
const AHEAD_DAYS = [8, 3650] as const
/** The interval at which brokers ask each other for the time. */
const CLOCK_ROUND_MS = 10_000
const AT_FIRST_USE = 'before-store-is-recorded'
/** The last version of DeleteTopics with a list of names. */
const BY_NAME_VERSION_MAX = 5
const CLONE_ATTEMPTS = 3
const CLONE_TIMEOUT_MS = 1_000

export const MISTAKES_SCENARIO: Scenario = {
  name: 'operator-mistakes',
  summary: 'an operator makes one mistake under load, and corrects it later',
  faultsMs: 4_000,
  expected: [],
  knownFaults: [],
  run: async (trial) => {
    const { make, canBeStandalone } = MISTAKES[trial.seed % MISTAKES.length]!
    const run = await MistakeRun.start(trial, { isStandalone: canBeStandalone && trial.has('standalone', 3) })
    await run.pass(trial.pick('load-before-mistake', BEFORE_MS))
    trial.log(`${make.name} on broker ${run.id} of ${run.cluster.ids.length}`)
    trial.count(make.name)
    const particular = await make(run)
    return [...(await run.finish()), ...particular]
  },
}

/** `object.store` names an empty location, which must stay empty. */
async function mistypeObjectStore(run: MistakeRun): Promise<string[]> {
  const { cluster, trial, id } = run
  const objects = new MemoryObjectStore({ clock: cluster.time })
  if (!trial.has(AT_FIRST_USE, 1))
    await cluster.time.untilTrue(() => cluster.image.objectStore?.proposedBy === undefined)
  const { length } = await cluster.time.until(cluster.objects.list(''))
  trial.log(`the store has ${length} objects, and the metadata says ${JSON.stringify(cluster.image.objectStore)}`)
  await run.stop()
  cluster.override(id, { settings: { 'object.store': 'file:///ojbects' }, objects })
  await run.restart()
  await run.pass(trial.faultsMs)
  await run.stop()
  cluster.override(id, {})
  await run.restart()
  const [stray] = await objects.list('')
  return [
    ...(stray === undefined ? [] : [`foreign write: the mistyped location has the object ${stray.key}`]),
    ...unexplained(run.lines, /^object\.store is "file:\/\/\/ojbects"/),
  ]
}

/** The prefix in `metadata.store` is empty, or belongs to another cluster, whose metadata must not change. */
async function mistypeMetadataStore(run: MistakeRun): Promise<string[]> {
  const { cluster, trial, id } = run
  const content = memoryContent()
  const store = new MemoryStore({ content })
  const isTaken = trial.has('prefix-of-another-cluster', 3)
  const puts = [{ key: CLUSTER_KEY, value: encodeCluster(newUuid(trial.random('other cluster'))) }]
  if (isTaken) await store.commit({ ifRevision: [], puts, deletes: [] })
  const { revision } = content
  await run.stop()
  cluster.override(id, { settings: { 'metadata.store': 'etcd://etcd/otla' }, store })
  cluster.launchBroker(id).then(
    () => run.anomalies.push(`split: broker ${id} serves its data as another cluster`),
    (error: Error) => cluster.logger(id).error(error.message, { error }),
  )
  await run.pass(trial.faultsMs)
  await run.stop()
  cluster.override(id, {})
  await run.restart()
  return [
    ...(isTaken && content.revision !== revision ? ['foreign write: the metadata of another cluster has changed'] : []),
    ...unexplained(run.lines, /^(?=.*"\/otla").*check metadata\.store for a typo/i),
  ]
}

/**
 * The wall clock is set days ahead, and later back, each time while the broker runs or while it is stopped. A standalone broker follows its
 * clock after an hour by design, so the mistake lasts that long only in a cluster.
 */
async function setClockAhead(run: MistakeRun): Promise<string[]> {
  const { cluster, trial, id } = run
  const aheadMs = trial.pick('years-ahead', AHEAD_DAYS) * 24 * HOUR_MS
  const lastsHours = cluster.ids.length > 1 && trial.has('wrong-for-hours')
  const jump = async (byMs: number, restartFeature: string): Promise<void> => {
    const restarts = trial.has(restartFeature)
    if (restarts) await run.stop()
    trial.log(`the clock of broker ${id} jumps by ${byMs} ms`)
    cluster.jumpClock(id, byMs)
    if (restarts) await run.restart()
  }
  // Hours are too long to simulate, so they are skipped. The brokers first get the round that they would have had meanwhile.
  if (lastsHours) cluster.time.stall(CLOCK_ROUND_MS)
  await run.pass(100)
  await jump(aheadMs, 'wrong-clock-at-start')
  await run.pass(trial.faultsMs / 2)
  if (lastsHours) cluster.time.stall(2 * HOUR_MS)
  await run.pass(trial.faultsMs / 2)
  await jump(-aheadMs, 'right-clock-at-start')
  return unexplained(run.lines, /ignores this machine's clock/)
}

/** A snapshot of a broker's disk starts against an empty metadata store. Its users believe that they cannot harm the original. */
async function startClone(run: MistakeRun): Promise<string[]> {
  const { cluster, trial, id } = run
  const clone = cluster.launchClone(id)
  const { host, client } = cluster.clients.open({ address: clone.address })
  const connected = await cluster.time.until(client)
  const { brokers } = await cluster.time.until(describeCluster(connected, { includeFenced: true }))
  const others = brokers.map(({ host, port }) => `${host}:${port}`).filter((address) => address !== clone.address)
  void useClone(run, connected)
  await run.pass(trial.faultsMs)
  cluster.clients.crash(host)
  clone.kill()
  const { lines } = clone.logger
  return [
    ...lines.flatMap((line) => mistakeIn(line) ?? []).map((mistake) => `mistake: the clone: ${mistake}`),
    ...others.map((address) => `foreign address: the clone names ${address}`),
    ...unexplained(lines, /The cluster is on hold/),
  ]
}

/** The checkers of the original cluster notice a request that has reached it. */
async function useClone({ cluster, trial }: MistakeRun, client: Client): Promise<void> {
  const producer = new Producer(client)
  const deletes = trial.has('topic-deletion')
  for (let attempt = 0; attempt < CLONE_ATTEMPTS; attempt++) {
    producer.send(LOCAL, { value: 'a test record' }).catch(() => {})
    if (deletes) deleteAtController(client).catch(() => {})
    await cluster.time.sleep(CLONE_TIMEOUT_MS)
  }
}

/** Kafka's admin client connects to the advertised controller. Ottla's would reuse its connection to the clone. */
async function deleteAtController(client: Client): Promise<void> {
  await client.metadata.refresh()
  const connection = await client.connections.to(client.metadata.controllerId, 'change')
  const request = { topicNames: [TIERED], timeoutMs: CLONE_TIMEOUT_MS }
  await connection.request(DeleteTopics, request, { timeoutMs: CLONE_TIMEOUT_MS, versionMax: BY_NAME_VERSION_MAX })
}

/** The order of `log.dirs` has no meaning, so the broker must serve in both orders. */
async function reorderDirectories(run: MistakeRun): Promise<string[]> {
  const reverse = async (): Promise<void> => {
    await run.stop()
    run.cluster.reverseDirectories(run.id)
    await run.restart()
  }
  await reverse()
  await run.pass(run.trial.faultsMs)
  await reverse()
  return []
}

function unexplained(lines: readonly LogLine[], cause: RegExp): string[] {
  return lines.some(({ message }) => cause.test(message)) ? [] : [`silent: no log message matches ${cause}`]
}
