/**
 * Runs `ottla cluster recover` against a metadata store: collects the brokers' reports, and loads the newest copy as a
 * new timeline.
 *
 * Crash rule: the brokers stay on hold, with their copies unchanged, until the last commit, and only that commit
 * changes the history. An interrupted run can therefore be repeated. Each run rewrites the hold document first, and its
 * commits are conditional on that revision, which fences earlier and concurrent runs.
 */
import { assert, type Random } from '@ottla/base'
import type { Clock, Timers } from '@ottla/base/time'
import type { StoreNames } from '@ottla/config'
import {
  type ChangeSet,
  CLUSTER_KEY,
  encodeHold,
  HISTORY_PREFIX,
  HOLD_KEY,
  imageOf,
  type MetadataStore,
  newUuid,
  positionOf,
  REPORTS_PREFIX,
  timelineOf,
} from '@ottla/metadata'
import { splitChangeSet } from '../controller/plan.ts'
import { placeHold, readHistory, reportsIn } from './hold.ts'
import { type Copy, copyOf } from './metadata-copy.ts'
import {
  outlookOf,
  planRecovery,
  RecoveryError,
  type RecoveryInput,
  type RecoveryPlan,
  recoveredDocuments,
  TIMELINE_EPOCHS,
} from './recovery-plan.ts'

export { RecoveryError }

const POLL_MS = 250
/** The number of attempts to load the documents. An attempt fails if a commit conflicts or has an unknown outcome. */
const ATTEMPTS_MAX = 5

export interface RecoveryOptions {
  readonly store: MetadataStore
  readonly clock: Clock
  readonly timers: Timers
  readonly random: Random
  readonly signal: AbortSignal
  /** How messages name the store. */
  readonly names?: Pick<StoreNames, 'product' | 'place'>
  /** The ids of the brokers to give up. */
  readonly without: readonly number[]
  /** Whether to start a new timeline even if the cluster is not on hold. */
  readonly force: boolean
  /** How long to wait for the hold and for the brokers' reports. */
  readonly waitMs: number
  /** Called when the command starts to wait for these brokers. The list is empty if it waits for the first broker. */
  readonly onWait?: (brokerIds: readonly number[]) => void
}

/** What a recovery does, for the operator. */
export interface RecoverySummary {
  readonly clusterId: string
  /** Why the cluster is on hold, or null if it is not. */
  readonly reason: string | null
  /** The broker with the newest copy, or null if the store has the newest metadata. */
  readonly source: number | null
  readonly timeline: number
  readonly leaderEpochMin: number
  readonly store: PositionSummary | null
  readonly brokers: readonly BrokerSummary[]
  readonly counts: { readonly [kind in 'topics' | 'partitions' | 'users' | 'acls']: number }
  /** The brokers whose disks are older than the metadata. */
  readonly restored: readonly number[]
  /** The partitions, as `TOPIC-INDEX`, that continue from the source's backup, and those that will have no leader. */
  readonly fromLastBackup: readonly string[]
  readonly needingDecision: readonly string[]
}

export interface PositionSummary {
  readonly timeline: number
  readonly counter: number
}

export interface BrokerSummary {
  readonly id: number
  readonly state: 'ready' | 'missing' | 'given-up' | 'stale'
  readonly position: PositionSummary | null
}

interface Survey extends RecoveryInput {
  readonly plan: RecoveryPlan
  /** The revision of the hold document in the store itself, or 0. */
  readonly holdRevision: number
}

/**
 * Returns the plan, or null if the cluster is not on hold. Changes nothing. Rejects with RecoveryError or
 * StoreUnavailable.
 */
export async function describeRecovery(options: RecoveryOptions): Promise<RecoverySummary | null> {
  const survey = await awaitReports(options)
  return survey === null ? null : summaryOf(survey)
}

/**
 * Recovers the cluster. Returns what was done, or null if the cluster is not on hold. Rejects as `describeRecovery`
 * does.
 */
export async function recover(options: RecoveryOptions): Promise<RecoverySummary | null> {
  if (options.force || options.store.wasFenced === true) await requestHold(options)
  const termId = newUuid(options.random)
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const survey = await awaitReports({ ...options, force: false })
    if (survey === null) return null
    if (survey.plan.awaited.length > 0) throw unreported(survey, options)
    if (await load(survey, { ...options, termId })) return summaryOf(survey)
    // The last commit may have been applied although its response was lost.
    if ((await readHistory(options.store)).terms.some(({ id }) => id === termId)) return summaryOf(survey)
  }
  throw new RecoveryError(
    `Cannot recover: ${options.names?.product ?? nameOf(options)} does not accept the writes. Check its health, and run the command again`,
  )
}

/**
 * Puts a running cluster on hold, but only if the recovery will not have to wait for a broker that is down. A server
 * that was fenced always gets the hold, because some brokers may still serve on its successor.
 */
async function requestHold({ store, random, without }: RecoveryOptions): Promise<void> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const content = copyOf(await store.read(''))
    const { history } = content
    if (history.hold !== null || history.terms.length === 0) return
    const { sessions } = imageOf(content.snapshot)
    const down = planRecovery({ store: content, reports: new Map(), without })!.awaited.filter(
      (id) => !sessions.has(id),
    )
    if (down.length > 0 && store.wasFenced !== true) throw missingBrokers(down)
    await placeHold(store, { history, id: newUuid(random), reason: 'an operator has requested a new timeline' })
  }
  throw new RecoveryError('Cannot put the cluster on hold: its metadata keeps changing. Run the command again')
}

/**
 * Waits until all brokers have reported, or the time is over. A running broker needs several seconds to notice a
 * restore.
 */
async function awaitReports(options: RecoveryOptions): Promise<Survey | null> {
  const { store, clock, timers, signal, without, force, waitMs, onWait } = options
  const endMs = clock.monotonicMs() + waitMs
  for (let announced: string | null = null; ; await timers.sleep(POLL_MS, { signal })) {
    const { content, holdRevision } = await readStore(store)
    const { hold } = content.history
    const reports = hold === null ? new Map() : reportsIn(content.snapshot.entries, hold.id)
    const input = { store: content, reports, without }
    const plan = hold === null && !force ? null : planRecovery(input)
    const isOver = clock.monotonicMs() >= endMs
    if (plan !== null && (isOver || hold === null || plan.awaited.length === 0)) return { ...input, plan, holdRevision }
    if (isOver && hold === null && content.history.terms.length > 0) return null
    if (isOver) throw nothingToLoad(content, options)
    const awaited = plan?.awaited ?? []
    if (announced !== `${awaited}`) onWait?.(awaited)
    announced = `${awaited}`
  }
}

async function readStore(store: MetadataStore): Promise<{ content: Copy; holdRevision: number }> {
  const { snapshot, ...rest } = copyOf(await store.read(''))
  const { revisionOffset } = rest.history
  const entries = snapshot.entries.map((entry) => ({ ...entry, revision: entry.revision + revisionOffset }))
  return {
    content: { ...rest, snapshot: { revision: snapshot.revision + revisionOffset, entries } },
    holdRevision: snapshot.entries.find(({ key }) => key === HOLD_KEY)?.revision ?? 0,
  }
}

/** Returns false if a commit has failed or has an unknown outcome. */
async function load(
  { store: content, plan, holdRevision }: Survey,
  { store, signal, termId }: RecoveryOptions & { readonly termId: string },
): Promise<boolean> {
  assert(content.history.hold !== null && plan.awaited.length === 0, 'A recovery needs a hold and all reports')
  const { documents, identity } = recoveredDocuments(plan, termId)
  const hold = { ...content.history.hold, isOverwritten: plan.sourceId !== null }
  const claim = await store.commit({
    ifRevision: [{ key: HOLD_KEY, revision: holdRevision }],
    puts: [{ key: HOLD_KEY, value: encodeHold(hold) }],
    deletes: [],
  })
  if (claim.type !== 'committed') return false
  const present = new Map(content.snapshot.entries.map(({ key, value }) => [key, value]))
  const nested = nestedPrefixes(new Set([...present.keys(), ...documents.keys()]))
  const isOwn = (key: string): boolean => !nested.some((prefix) => key.startsWith(prefix))
  const isReplaced = (key: string): boolean =>
    isOwn(key) && key !== CLUSTER_KEY && !key.startsWith(HISTORY_PREFIX) && !key.startsWith(REPORTS_PREFIX)
  const puts = Array.from(documents, ([key, value]) => ({ key, value })).filter(
    (put) => isOwn(put.key) && present.get(put.key) !== put.value,
  )
  const deletes = [...present.keys()].filter((key) => isReplaced(key) && !documents.has(key))
  const last: ChangeSet = { ifRevision: [], puts: identity, deletes: [HOLD_KEY] }
  for (const set of [...splitChangeSet({ ifRevision: [], puts, deletes }), last]) {
    signal.throwIfAborted()
    const outcome = await store.commit({ ...set, ifRevision: [{ key: HOLD_KEY, revision: claim.revision }] })
    if (outcome.type !== 'committed') return false
  }
  return true
}

/**
 * Returns the prefixes of other clusters whose keys lie below this cluster's prefix, as with `/ottla` and `/ottla/b`.
 */
export function nestedPrefixes(keys: ReadonlySet<string>): string[] {
  const withBrokers = keys.values().flatMap((key) => /^(.+\/)brokers\/\d+$/.exec(key)?.slice(1) ?? [])
  return [...new Set(withBrokers)].filter((prefix) => keys.has(prefix + CLUSTER_KEY) && !prefix.startsWith('configs/'))
}

function summaryOf({ store, reports, without, plan }: Survey): RecoverySummary {
  const { image, timeline } = plan
  const positionIn = (copy: Copy | null | undefined): PositionSummary | null =>
    copy && positionOf(copy.history) ? { timeline: timelineOf(copy.history), counter: copy.history.counter } : null
  const stateOf = (id: number): BrokerSummary['state'] => {
    if (without.includes(id)) return 'given-up'
    if (plan.stale.includes(id)) return 'stale'
    const isReady = store.history.hold === null ? image.sessions.has(id) : reports.has(id)
    return isReady ? 'ready' : 'missing'
  }
  const ids = [...new Set([...plan.awaited, ...without, ...reports.keys()])].toSorted((a, b) => a - b)
  const partitionsWith = (outlook: ReturnType<typeof outlookOf>): string[] =>
    [...image.topicsById.values()].flatMap(({ name, partitions }) =>
      partitions.filter((one) => outlookOf(one, plan) === outlook).map(({ index }) => `${name}-${index}`),
    )
  return {
    clusterId: image.clusterId,
    reason: store.history.hold?.reason ?? null,
    source: plan.sourceId,
    timeline,
    leaderEpochMin: timeline * TIMELINE_EPOCHS,
    store: positionIn(store),
    brokers: ids.map((id) => ({ id, state: stateOf(id), position: positionIn(reports.get(id)) })),
    counts: {
      topics: image.topicsById.size,
      partitions: image.topicsById.values().reduce((sum, { partitions }) => sum + partitions.length, 0),
      users: new Set(image.scramUsers.values().map(({ user }) => user)).size,
      acls: image.acls.size,
    },
    restored: plan.restored,
    fromLastBackup: partitionsWith('last-backup'),
    needingDecision: partitionsWith('needs-decision'),
  }
}

function unreported({ store, plan: { awaited } }: Survey, options: RecoveryOptions): RecoveryError {
  return missingBrokers(awaited, store.history.terms.length > 0 ? undefined : `${nameOf(options)} has no metadata`)
}

function nameOf({ names }: RecoveryOptions): string {
  return names?.place ?? 'the metadata store'
}

/**
 * A broker with a mistyped or outdated URL is on hold too. Its peers are then still serving, and giving them up splits
 * the cluster.
 */
function missingBrokers(ids: readonly number[], finding = 'may have the newest metadata'): RecoveryError {
  return new RecoveryError(
    `Cannot recover yet: broker ${ids.join(', ')} has not reported, and ${finding}. ` +
      'First check this URL and metadata.store on every broker for a typo or an outdated value: if the cluster is running under another URL, correct the setting, and do not recover. ' +
      `If the URL is right, start that broker, or give it up with --without ${ids.join(',')}`,
  )
}

function nothingToLoad({ clusterId, history }: Copy, options: RecoveryOptions): RecoveryError {
  if (clusterId !== '' && history.hold === null)
    return new RecoveryError(
      'Cannot recover: this cluster is still below level 5 of ottla.metadata, so its brokers have no copy of the metadata',
    )
  return new RecoveryError(
    `Cannot recover: no broker has reported a copy of the metadata to ${nameOf(options)}. Check that their metadata.store is this URL, and start the brokers`,
  )
}
