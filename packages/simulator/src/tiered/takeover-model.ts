/**
 * Checks the takeover of a tiered or diskless partition after every short sequence of restores, manifest faults and
 * ordinary events. Each event that needs a broker starts a real broker on a copy of the disk, the metadata and the
 * bucket, so each start is also a leader change.
 *
 * Invariants:
 * - An acknowledged record that was uploaded is served at its offset, once the operator has run the commands that the
 *   broker names.
 * - A leader stops only after a manifest fault, and accepts no record while it cannot read the manifest.
 * - The served records belong to one history. The value of a record is the path of all records before it, so a prefix
 *   check is sufficient.
 *
 * ../explore-takeovers.ts searches deeper than the test does.
 */

import { seededRandom } from '@ottla/base'
import { MemoryDisk } from '@ottla/base/disk'
import { bytesSource, ObjectStoreError } from '@ottla/base/objects'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { DAY_MS } from '@ottla/base/time'
import { BrokerFixture, batchOf, fetchOne, NOW_MS, produceOne } from '@ottla/broker/testing/broker-fixture.ts'
import type { RawClient } from '@ottla/broker/testing/raw-client.ts'
import { TIERED_BROKER } from '@ottla/broker/testing/tiered-broker.ts'
import {
  claimBucket,
  needsRebuild,
  parsePosition,
  readPartition,
  rebuildManifest,
  recoverPartition,
} from '@ottla/bucket'
import { type MemoryContent, memoryContent } from '@ottla/metadata/memory'
import { ElectLeaders } from '@ottla/protocol/apis/43-elect-leaders.ts'
import { batchesIn, batchLastOffset, recordsOf } from '@ottla/protocol/records'
import { MANIFEST_NAME } from '@ottla/storage/remote'
import { copyOf, type DiskCopy, restore } from '../disk-copy.ts'

export type TopicKind = 'tiered' | 'diskless'

/** In an `outage`, the leader cannot read the manifest. After `unmerged`, the records are not uploaded yet. */
const BROKER_EVENTS = ['produce', 'unmerged', 'outage', 'leader-change', 'local-retention'] as const
const OPERATOR_EVENTS = ['backup', 'restore', 'restore-disk', 'lose-disk', 'stale-manifest', 'lose-manifest'] as const
type BrokerEvent = (typeof BROKER_EVENTS)[number]
type OperatorEvent = (typeof OPERATOR_EVENTS)[number]
export type ModelEvent = BrokerEvent | OperatorEvent

const DIRECTORY = '/data'
const RECORDS_PER_EVENT = 2
const ATTEMPTS_MAX = 20
/** The `electionType` of an unclean election. */
const UNCLEAN = 1

interface Machine {
  readonly files: DiskCopy
  /** The value of the last record in the log. */
  readonly lastValue: string
}

export interface ModelState {
  readonly kind: TopicKind
  readonly events: readonly ModelEvent[]
  readonly wallMs: number
  readonly machine: Machine
  readonly metadata: MemoryContent
  readonly backup: Pick<ModelState, 'machine' | 'metadata'> | null
  readonly objects: ReadonlyMap<string, Buffer>
  /**
   * The manifest that `stale-manifest` restores: the manifest at the time of the last backup, or the first manifest if
   * there was no backup.
   */
  readonly oldManifest: readonly [string, Buffer] | null
  /** The values of the uploaded records. */
  readonly uploaded: readonly string[]
  /** The values that the last leader served. */
  readonly served: readonly string[]
  /** The event names of the errors that any leader has logged. */
  readonly errors: readonly string[]
  readonly violation: string | null
}

/** Returns the state after the events. The topic starts with two records, and the first violation ends the sequence. */
export async function stateAfter(kind: TopicKind, events: readonly ModelEvent[]): Promise<ModelState> {
  const nothing = { events: [], uploaded: [], served: [], errors: [], backup: null, oldManifest: null, violation: null }
  const stores = { machine: { files: new Map(), lastValue: '' }, metadata: memoryContent(), objects: new Map() }
  let state = await lead({ kind, wallMs: NOW_MS, ...nothing, ...stores }, 'produce')
  for (const event of events) if (state.violation === null) state = (await apply(state, event)) ?? state
  return state
}

/** Visits the state after each sequence of at most `depth` further events that ends with a takeover. */
export async function* explore(state: ModelState, depth: number): AsyncGenerator<ModelState> {
  for (const event of [...BROKER_EVENTS, ...(depth > 1 ? OPERATOR_EVENTS : [])]) {
    const next = isRedundant(state.events.at(-1), event) ? null : await apply(state, event)
    if (next === null) continue
    if (!isOperators(event)) yield next
    if (depth > 1 && next.violation === null) yield* explore(next, depth - 1)
  }
}

/**
 * Between two takeovers, only one ordering of the operator's events needs testing, and only the last change to the disk
 * or the manifest has an effect.
 */
function isRedundant(previous: ModelEvent | undefined, event: ModelEvent): boolean {
  const rank = (one: OperatorEvent): number => (one === 'backup' ? 0 : one.endsWith('manifest') ? 2 : 1)
  return previous !== undefined && isOperators(previous) && isOperators(event) && rank(event) <= rank(previous)
}

function isOperators(event: ModelEvent): event is OperatorEvent {
  return OPERATOR_EVENTS.includes(event as OperatorEvent)
}

/** Returns null if the event is impossible in this state. */
async function apply(before: ModelState, event: ModelEvent): Promise<ModelState | null> {
  const state = { ...before, events: [...before.events, event] }
  if (!isOperators(event)) return await lead(state, event)
  const { machine, metadata, backup, objects, oldManifest } = state
  const manifest = manifestIn(objects)
  switch (event) {
    case 'backup':
      return { ...state, backup: { machine, metadata }, oldManifest: manifest ?? oldManifest }
    case 'restore':
      return backup && { ...state, ...backup }
    case 'restore-disk':
      return backup && { ...state, machine: backup.machine }
    case 'lose-disk': {
      // The directory keeps its identity, because the only broker would otherwise wait for the lost disk.
      const files = new Map([...machine.files].filter(([path]) => /^\/data(\/meta\.properties)?$/.test(path)))
      return { ...state, machine: { files, lastValue: '' } }
    }
    case 'stale-manifest':
      return oldManifest && { ...state, objects: new Map([...objects, oldManifest]) }
    case 'lose-manifest':
      return manifest && { ...state, objects: new Map([...objects].filter(([key]) => key !== manifest[0])) }
  }
}

function manifestIn(objects: ModelState['objects']): readonly [string, Buffer] | null {
  return [...objects].find(([key]) => key.endsWith(MANIFEST_NAME)) ?? null
}

/** Starts a broker, performs the event, stops the broker, and checks the invariants. */
async function lead(state: ModelState, event: BrokerEvent): Promise<ModelState> {
  const fixture = await start(state, event)
  const { time, disk, logger, objects: store } = fixture
  if (state.events.length === 0) await createTopic(fixture, state.kind)
  const client = await fixture.connect({ allowsDelay: true })
  const isOutage = event === 'outage'
  await acceptLostDisk(fixture, { client, events: state.events })
  await time.run(isOutage ? 7000 : 4000)
  await claimIfRestored(fixture)
  const isStopped = !isOutage && (await rebuildIfStopped(fixture))
  let served = isOutage ? [] : await readAll(fixture, client)
  let lastValue = served.at(-1) ?? state.machine.lastValue
  const before = lastValue
  if (isOutage || event === 'produce' || event === 'unmerged') lastValue = await produce(fixture, { client, lastValue })
  if (event === 'local-retention') await expireShared(fixture)
  if (event === 'produce') await time.run(4000)
  if (event === 'produce' || event === 'local-retention') served = await readAll(fixture, client)
  await fixture[Symbol.asyncDispose]()
  const objects = new Map<string, Buffer>()
  const whole = { position: 0, bytesMax: 2 ** 20 }
  for (const { key } of await store.list(''))
    objects.set(key, (await MemoryObjectStore.prototype.get.call(store, key, whole)).content)
  const errors = logger.lines
    .filter(({ level, fields }) => level === 'error' && fields['event'] !== NOT_OWNER)
    .map(({ fields }) => fields)
  const segments = [...objects].flatMap(([key, content]) => (key.endsWith('.segment') ? [content] : []))
  const isStored = (value: string): boolean => segments.some((content) => content.includes(`${value} `))
  const owed = state.uploaded
  const isDamaged = state.events.some((one) => one.endsWith('manifest'))
  const duringOutage = lastValue === before ? null : 'a recovering leader has accepted records'
  const afterTakeover =
    isStopped && !isDamaged ? 'a leader has stopped without a manifest fault' : violationOf(served, owed)
  return {
    ...state,
    objects,
    served,
    wallMs: time.wallMs() + 1000,
    metadata: fixture.content,
    machine: { files: copyOf(disk, DIRECTORY), lastValue },
    oldManifest: state.oldManifest ?? manifestIn(objects),
    uploaded: [...new Set([...owed, ...served.filter(isStored)])],
    errors: [...state.errors, ...errors.map((fields) => `${fields['event']}`)],
    violation: isOutage ? duringOutage : afterTakeover,
  }
}

const NOT_OWNER = 'object-store-lease.in-use'

function accessOf({ objects: store, time }: BrokerFixture) {
  return { store, clock: time, timers: time, random: seededRandom(time.wallMs()), signal: new AbortController().signal }
}

/**
 * Runs `ottla cluster elect-leaders --unclean` if the controller has asked for it. Only the loss of a disk's data is a
 * reason.
 */
async function acceptLostDisk(
  { logger, time }: BrokerFixture,
  { client, events }: { readonly client: RawClient; readonly events: readonly ModelEvent[] },
): Promise<void> {
  if (!events.some((event) => event.endsWith('-disk'))) return
  await time.run(1000)
  if (!logger.lines.some(({ fields }) => fields['event'] === 'election.no-candidates')) return
  await time.until(client.request(ElectLeaders, 2, { electionType: UNCLEAN, topicPartitions: null, timeoutMs: 5000 }))
}

/** Runs `ottla bucket claim` if the broker has asked for it. */
async function claimIfRestored(fixture: BrokerFixture): Promise<void> {
  const line = fixture.logger.lines.find(({ fields }) => fields['event'] === NOT_OWNER)
  if (line === undefined) return
  const [, clusterId, position] = /--cluster (\S+) --position (\S+)/.exec(String(line.fields['remedy']))!
  await claimBucket(accessOf(fixture), { clusterId: clusterId!, position: parsePosition(position!) })
  await fixture.time.run(4000)
}

/** Runs `ottla bucket rebuild` if the leader has asked for it, and returns whether it has. */
async function rebuildIfStopped(fixture: BrokerFixture): Promise<boolean> {
  const { logger, objects: store, time } = fixture
  if (!logger.lines.some(({ fields }) => fields['event'] === 'tiering.stopped')) return false
  const { key } = (await store.list('')).find((one) => one.key.endsWith('.segment'))!
  const [clusterId, topicId] = key.split('/') as [string, string]
  const access = accessOf(fixture)
  const rebuild = async (): Promise<void> => {
    const folder = await readPartition(access, { clusterId, topicId, partition: 0 })
    const partition = await recoverPartition(access, folder)
    if (needsRebuild(partition)) await rebuildManifest(access, partition)
  }
  await time.until(rebuild())
  await time.run(8000)
  return true
}

function violationOf(served: readonly string[], owed: readonly string[]): string | null {
  const mixed = served.findIndex((value, at) => at > 0 && !value.startsWith(`${served[at - 1]}/`))
  if (mixed >= 0) return `two histories are mixed: ${served[mixed]} follows ${served[mixed - 1]}`
  const lost = owed.filter((value) => !served.includes(value))
  return lost.length === 0 ? null : `uploaded records are lost at offsets ${lost.map(offsetOf).join(', ')}`
}

function offsetOf(value: string): number {
  return value.split('/').length - 2
}

async function start(state: ModelState, event: BrokerEvent): Promise<BrokerFixture> {
  const time = new FakeTime({ wallMs: state.wallMs, isAlone: true })
  const disk = new MemoryDisk({ random: seededRandom(1), clock: time })
  restore(disk, state.machine.files)
  const store = new MemoryObjectStore({ clock: time })
  for (const [key, content] of state.objects) await store.put(key, bytesSource(content))
  const get = store.get.bind(store)
  store.get = async (key, range) => {
    if (event === 'outage' && key.endsWith(MANIFEST_NAME)) throw new ObjectStoreError('Slow down', 'unavailable')
    return await get(key, range)
  }
  const put = store.put.bind(store)
  store.put = async (key, ...rest) => {
    if (event === 'unmerged' && key.endsWith('.segment')) throw new ObjectStoreError('Slow down', 'unavailable')
    return await put(key, ...rest)
  }
  const settings = {
    ...TIERED_BROKER,
    'log.dirs': DIRECTORY,
    'diskless.merge.interval.ms': '1000',
    ...(event !== 'local-retention' && { 'log.initial.task.delay.ms': `${DAY_MS}` }),
  }
  const content = structuredClone(state.metadata)
  const seed = state.events.length
  return await BrokerFixture.start({ time, disk, objects: store, content, settings, seed })
}

async function createTopic(fixture: BrokerFixture, kind: TopicKind): Promise<void> {
  const own =
    kind === 'diskless'
      ? { 'diskless.enable': 'true' }
      : { 'local.retention.bytes': '1', 'internal.segment.bytes': '2000' }
  const configs = { 'remote.storage.enable': 'true', 'retention.ms': '-1', ...own }
  await fixture.createTopic(await fixture.connect(), 't', { configs })
}

/** Returns the last acknowledged value. Each record fills more than half of a tiered segment. */
async function produce(
  { time }: BrokerFixture,
  { client, lastValue }: { readonly client: RawClient; readonly lastValue: string },
): Promise<string> {
  for (let count = 0; count < RECORDS_PER_EVENT; count++) {
    await time.run(1)
    const timestampMs = time.wallMs()
    const value = `${lastValue}/${(timestampMs - NOW_MS).toString(36)}`
    const batch = batchOf({ records: [{ value: value.padEnd(1200), timestampMs }] })
    if ((await time.until(produceOne(client, batch))).errorCode === 0) lastValue = value
  }
  return lastValue
}

/** Advances time until the quarantine of the shared objects from earlier processes has started and expired. */
async function expireShared({ time }: BrokerFixture): Promise<void> {
  await time.run(4000)
  time.jumpWall(4 * DAY_MS)
  await time.run(4000)
}

/** Reads up to the end of the partition, or up to an offset that stays unavailable. */
async function readAll({ time }: BrokerFixture, client: RawClient): Promise<string[]> {
  const values: string[] = []
  for (let [offset, attempts] = [0, 0]; attempts < ATTEMPTS_MAX;) {
    const { errorCode, records, highWatermark } = await time.until(fetchOne(client, { offset }))
    if (errorCode === 0 && offset >= highWatermark) break
    const batches = [...batchesIn(records ?? Buffer.alloc(0))]
    for (const batch of batches) {
      for (const record of recordsOf(batch)) {
        const value = record.value!.toString().trimEnd()
        values.push(offsetOf(value) === record.offset ? value : `${value} at offset ${record.offset}`)
      }
      offset = batchLastOffset(batch, 0) + 1
    }
    if (batches.length > 0) continue
    attempts++
    await time.run(1000)
  }
  return values
}
