/**
 * An operator makes one mistake while the cluster is under load, and corrects it a few seconds later. Nothing may be
 * lost or changed, the cluster must converge (mistake-run.ts), and a broker that cannot work must name the cause.
 */
import type { LogLine } from '@ottla/base/testing/memory-logger.ts'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import type { Client } from '@ottla/client'
import { createTopics, describeCluster } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { CLUSTER_KEY, encodeCluster, newUuid } from '@ottla/metadata'
import { MemoryStore, memoryContent } from '@ottla/metadata/memory'
import { DeleteTopics } from '@ottla/protocol/apis/20-delete-topics.ts'
import { mistakeIn } from '../checkers/log-lines.ts'
import { copyOf, type DiskCopy, restore } from '../disk-copy.ts'
import { DATA_DIRECTORY, SECOND_DIRECTORY } from '../machine.ts'
import type { Scenario } from '../search/scenario.ts'
import { commitIdleGroups, DISKLESS, LOCAL, MistakeRun, TIERED } from './mistake-run.ts'

type Configs = { readonly [name: string]: string }

interface Mistake {
  /** Makes the mistake and corrects it. Resolves with the anomalies that are particular to this mistake. */
  readonly make: (run: MistakeRun) => Promise<string[]>
  readonly canBeStandalone: boolean
  /** Alternative settings for all topics. */
  readonly configs?: readonly [Configs, ...Configs[]]
}

const BY_BROKER_TIME = [{ 'message.timestamp.type': 'LogAppendTime' }, { 'retention.time.basis': 'append' }] as const

/**
 * The seed selects the mistake by its position, so a change of this list must keep the mistakes of the regression
 * seeds.
 */
const MISTAKES: readonly Mistake[] = [
  { make: mistypeMetadataStore, canBeStandalone: false },
  { make: setClockBehind, canBeStandalone: true, configs: BY_BROKER_TIME },
  { make: setClockAhead, canBeStandalone: true },
  { make: startClone, canBeStandalone: false },
  { make: reorderDirectories, canBeStandalone: true },
  { make: startOnOldCopy, canBeStandalone: false },
  { make: omitTieringSettings, canBeStandalone: false },
  { make: mistypeObjectStore, canBeStandalone: true },
  { make: mistypeDirectory, canBeStandalone: true },
]

/** The load before the mistake lasts long enough for the first segments to be uploaded, in most runs. */
const BEFORE_MS = [2_000, 2_500, 300] as const
const HOUR_MS = 3_600_000
/** Both exceed the retention of records and offsets. */
const WRONG_DAYS = [8, 3650] as const
/** The interval at which brokers ask each other for the time. */
const CLOCK_ROUND_MS = 10_000
const AT_FIRST_USE = 'before-store-is-recorded'
/** The last version of DeleteTopics with a list of names. */
const BY_NAME_VERSION_MAX = 5
const SOLE = 'sole'
const CLONE_ATTEMPTS = 3
const CLONE_TIMEOUT_MS = 1_000

export const MISTAKES_SCENARIO: Scenario = {
  name: 'operator-mistakes',
  summary: 'an operator makes one mistake under load, and corrects it later',
  faultsMs: 4_000,
  expected: [],
  knownFaults: [],
  run: async (trial) => {
    const { make, canBeStandalone, configs } = MISTAKES[trial.seed % MISTAKES.length]!
    const run = await MistakeRun.start(trial, {
      isStandalone: canBeStandalone && trial.has('standalone', 3),
      configs: configs ? trial.pick('append-basis', configs) : {},
    })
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
  const kept = await keptLeadership(run)
  await run.stop()
  cluster.override(id, {})
  await run.restart()
  const [stray] = await objects.list('')
  return [
    ...kept,
    ...(stray === undefined ? [] : [`foreign write: the mistyped location has the object ${stray.key}`]),
    ...unexplained(run.lines, /^object\.store is "file:\/\/\/ojbects"/),
  ]
}

/** A broker restarts without the settings of tiered storage. */
async function omitTieringSettings(run: MistakeRun): Promise<string[]> {
  const { cluster, trial, id } = run
  await run.stop()
  cluster.override(id, { settings: { 'remote.log.storage.system.enable': 'false' } })
  await run.restart()
  await run.pass(trial.faultsMs)
  const kept = await keptLeadership(run)
  await run.stop()
  cluster.override(id, {})
  await run.restart()
  return [...kept, ...unexplained(run.lines, /has no object store configured/)]
}

/** A broker without its object store must not lead, even when it is in the ISR again and is the preferred leader. */
async function keptLeadership(run: MistakeRun): Promise<string[]> {
  const { cluster, id } = run
  if (cluster.ids.length === 1) return []
  const leads = (): boolean =>
    [TIERED, DISKLESS].some((name) =>
      cluster.image.topicsByName.get(name)!.partitions.some(({ leader }) => leader === id),
    )
  return (await run.passUntil(() => !leads())) ? [] : [`no handover: broker ${id} leads without its object store`]
}

/**
 * A broker with `cluster.id.file` finds neither data nor metadata, as a standalone broker does if its disk is not
 * mounted.
 */
async function mistypeDirectory(run: MistakeRun): Promise<string[]> {
  const { cluster, trial, id } = run
  const settings = { 'cluster.id.file': '/cluster.id' }
  const restart = async (): Promise<void> => {
    await run.stop()
    cluster.override(id, { settings })
    await run.restart()
  }
  await restart()
  await run.stop()
  cluster.override(id, {
    settings: { ...settings, 'log.dirs': '/dtaa' },
    store: new MemoryStore({ content: memoryContent() }),
  })
  launchInVain(run)
  await run.pass(trial.faultsMs)
  await restart()
  return unexplained(run.lines, /there is no cluster in/)
}

/**
 * A broker starts on a backup of its disk, and later on its current disk again. A partition that only it has must get
 * its leader back.
 */
async function startOnOldCopy(run: MistakeRun): Promise<string[]> {
  const { cluster, trial, id, client } = run
  const copy = (): DiskCopy =>
    new Map([DATA_DIRECTORY, SECOND_DIRECTORY].flatMap((path) => [...copyOf(cluster.disk(id), path)]))
  const startOn = async (files: DiskCopy): Promise<void> => {
    cluster.replaceDisk(id)
    restore(cluster.disk(id), files)
    cluster.disk(id).syncAll()
    await run.restart()
  }
  await cluster.time.until(createTopics(client, [{ name: SOLE, assignments: [[id]] }]))
  await run.stop()
  const backup = copy()
  await run.restart()
  await run.pass(trial.faultsMs / 2)
  await run.stop()
  const current = copy()
  await startOn(backup)
  await run.pass(trial.faultsMs / 2)
  const leads = (): boolean => cluster.image.topicsByName.get(SOLE)!.partitions[0]!.leader === id
  if (leads()) return [`stale leader: broker ${id} leads "${SOLE}" on a backup`]
  await run.stop()
  await startOn(current)
  const stranded = (await run.passUntil(leads)) ? [] : [`no leader: "${SOLE}" waits although its disk has returned`]
  return [...stranded, ...unexplained(run.lines, /data is stale/)]
}

/** Starts the affected broker, which must not serve. An error of its startup is added to its log. */
function launchInVain({ cluster, id, anomalies }: MistakeRun): void {
  cluster.launchBroker(id).then(
    () => anomalies.push(`split: broker ${id} serves as another cluster`),
    (error: Error) => cluster.logger(id).error(error.message, { error }),
  )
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
  launchInVain(run)
  await run.pass(trial.faultsMs)
  await run.stop()
  cluster.override(id, {})
  await run.restart()
  return [
    ...(isTaken && content.revision !== revision ? ['foreign write: the metadata of another cluster has changed'] : []),
    ...unexplained(run.lines, /^(?=.*"\/otla").*check metadata\.store for a typo/i),
  ]
}

async function setClockAhead(run: MistakeRun): Promise<string[]> {
  await setClock(run, 1)
  return unexplained(run.lines, /ignores this machine's clock/)
}

async function setClockBehind(run: MistakeRun): Promise<string[]> {
  await setClock(run, -1)
  return unexplained(run.lines, /clock is more than an hour behind/)
}

/**
 * The wall clock is set days ahead or behind, and later right, each time while the broker runs or while it is stopped.
 * The scenario `wrong-clock` has a standalone broker whose clock is wrong for hours.
 */
async function setClock(run: MistakeRun, direction: 1 | -1): Promise<void> {
  const { cluster, trial, id } = run
  const aheadMs = direction * trial.pick('years-ahead', WRONG_DAYS) * 24 * HOUR_MS
  const lastsHours = cluster.ids.length > 1 && trial.has('wrong-for-hours')
  const jump = async (byMs: number, restartFeature: string): Promise<void> => {
    const restarts = trial.has(restartFeature)
    if (restarts) await run.stop()
    trial.log(`the clock of broker ${id} jumps by ${byMs} ms`)
    cluster.jumpClock(id, byMs)
    if (restarts) await run.restart()
  }
  // Hours are too long to simulate, so they are skipped. The brokers first get the round that they would have had
  // meanwhile.
  if (lastsHours) cluster.time.stall(CLOCK_ROUND_MS)
  await run.pass(100)
  await jump(aheadMs, 'wrong-clock-at-start')
  await run.pass(trial.faultsMs / 2)
  if (direction < 0) await cluster.time.until(commitIdleGroups(run.client))
  if (lastsHours) cluster.time.stall(2 * HOUR_MS)
  await run.pass(trial.faultsMs / 2)
  await jump(-aheadMs, 'right-clock-at-start')
}

/**
 * A snapshot of a broker's disk starts against an empty metadata store. Its users believe that they cannot harm the
 * original.
 */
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
