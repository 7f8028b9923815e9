/**
 * The random choices that a trial of the tiered scenario makes before it begins: brokers, settings, topics and the
 * properties of the object store.
 */
import { TIERED_BROKER } from '@ottla/broker/testing/tiered-broker.ts'
import type { ObjectOperation, ObjectQuirk } from '../faults/failing-objects.ts'
import type { Trial } from '../search/trial.ts'

const DISRUPTIVE = ['diskless', 'unclean-elections', 'store-quirk', 'disasters', 'always-slow-list', 'retention']
const DISRUPTIVE_OPERATIONS = ['operation:topic-replaced', 'operation:reassignment', 'operation:delete-records']
const EMPHASES: { readonly [name: string]: Emphasis } = {
  'new diskless topics': {
    always: ['diskless', 'created-later', 'large-segments'],
    often: ['always-slow-get', 'always-slow-list'],
    never: ['unclean-elections'],
  },
  'damaged and restored data': {
    always: [],
    often: ['disaster:restored-backup', 'disaster:manifest-rollback', 'disaster:lost-manifest', 'disaster:lost-object'],
    never: [...DISRUPTIVE_OPERATIONS, 'unclean-elections', 'always-slow-list', 'tiered-later', 'created-later'],
  },
  'existing topics that become tiered': {
    always: ['tiered-later', 'replica-added', 'operation:preferred-election', 'frequent-operations'],
    never: [...DISRUPTIVE, ...DISRUPTIVE_OPERATIONS, 'operation:tiering-disabled'],
  },
  'settings that change during uploads': {
    always: ['operation:tiering-disabled', 'slow-uploads'],
    never: [...DISRUPTIVE, ...DISRUPTIVE_OPERATIONS, 'operation:preferred-election', 'tiered-later', 'created-later'],
  },
}
/**
 * Aims at the deletion of shared objects. It omits the disk cache and the permitted losses, which would mask a wrong
 * deletion.
 */
export const SWEEPS: Emphasis = {
  always: ['diskless', 'created-later', 'large-segments', 'disaster:replaced-process'],
  often: ['always-slow-list'],
  never: [
    ...DISRUPTIVE_OPERATIONS,
    ...['unclean-elections', 'store-quirk', 'retention'],
    ...['disaster:restored-backup', 'disaster:bucket-rollback', 'disaster:lost-object'],
  ],
  settings: { 'diskless.cache.bytes': '0' },
}
/**
 * Aims at the takeover after a restore. It omits the operations that invalidate a backup, and the disasters that permit
 * a loss.
 */
export const RESTORES: Emphasis = {
  always: ['disaster:restored-backup'],
  never: [
    ...DISRUPTIVE_OPERATIONS,
    ...[
      'unclean-elections',
      'always-slow-list',
      'slow-uploads',
      'tiered-later',
      'created-later',
      'operation:tiering-disabled',
    ],
    ...['disaster:bucket-rollback', 'disaster:lost-object', 'disaster:replaced-process'],
  ],
}
/** The areas that a run may focus on. Two out of six runs have no focus. */
const CHOICES = [null, null, ...Object.keys(EMPHASES)]

export type Configs = { readonly [name: string]: string }

/** How a topic is configured while it is not tiered. */
export type UntieredMode = 'keep' | 'retention' | 'compact'

export interface TopicPlan {
  readonly isDiskless: boolean
  /** The delay from the start of the faults to the creation of the topic. */
  readonly createdAfterMs: number
  /** Set if the topic has records before tiering is enabled. */
  readonly untiered: { readonly mode: UntieredMode; readonly forMs: number } | null
  readonly replicationFactor: number
  /** The delay from the creation of a topic with two replicas until it gets a third replica. */
  readonly replicaAddedAfterMs: number | null
  /** `retention.bytes`; null for no limit. */
  readonly retentionBytes: number | null
  readonly configs: Configs
}

export interface TieredPlan {
  /** Decides whether a feature is enabled, for choices that are made later in the run. */
  readonly has: HasFeature
  readonly brokers: number
  readonly settings: Configs
  /**
   * Whether unclean elections are allowed and any disk may be lost, in which case acknowledged records may be lost too.
   */
  readonly isUnclean: boolean
  readonly topics: readonly TopicPlan[]
  /** The latency of the object store during the whole run. */
  readonly latencyMs: Readonly<Record<ObjectOperation, number>>
  /**
   * The extra latency of a segment upload. It applies only during the faults, because the uploads would otherwise never
   * catch up.
   */
  readonly segmentUploadMs: number
  readonly listPageLength: number
  readonly quirk: ObjectQuirk | null
  /** See `FailingObjects`. */
  readonly rewriteIntervalMs: number
}

const SETTINGS = {
  ...TIERED_BROKER,
  'broker.session.timeout.ms': '3000',
  'log.flush.offset.checkpoint.interval.ms': '1000',
  'log.cleaner.backoff.ms': '500',
  'replica.lag.time.max.ms': '5000',
  'replica.selector.class': 'org.apache.kafka.common.replica.RackAwareReplicaSelector',
}
const CLEAN = { 'min.insync.replicas': '2' }
const UNCLEAN = { 'min.insync.replicas': '1', 'unclean.leader.election.enable': 'true' }
const RETENTION_BYTES = 30_000
/**
 * Relative to the smallest request timeout that the probes choose, this latency is equivalent to 100 ms with the
 * production defaults.
 */
const SLOW_GET_MS = 400
const SLOW_LIST_MS = 2000
const SEGMENT_UPLOAD_MS = 1500

export function planOf(trial: Trial, emphasis = drawEmphasis(trial)): TieredPlan {
  const has = featuresOf(trial, emphasis)
  const isUnclean = has('unclean-elections', 5)
  const topics = (has('second-topic') ? ['a', 'b'] : ['a']).map((name) => topicPlanOf(trial, { name, isUnclean, has }))
  const latencyMs = trial.pick('object-latency', [0, 5, 20])
  const isSlow = (name: string): boolean => has(`always-${name}`, 3)
  const [get, list] = [isSlow('slow-get') ? SLOW_GET_MS : latencyMs, isSlow('slow-list') ? SLOW_LIST_MS : latencyMs]
  const quirks = ['rejects matching If-Match', 'denies conditional writes'] as const
  return {
    has,
    brokers: has('fourth-broker', 3) ? 4 : 3,
    settings: { ...SETTINGS, ...settingsOf(trial), ...emphasis.settings },
    isUnclean,
    topics,
    latencyMs: { get, put: 4 * latencyMs, list, delete: latencyMs },
    segmentUploadMs: has('slow-uploads', 5) ? SEGMENT_UPLOAD_MS : 0,
    listPageLength: list < SLOW_LIST_MS && has('short-list-pages') ? 7 : 1000,
    quirk: has('store-quirk', 5) ? quirks[trial.random('quirk').below(quirks.length)]! : null,
    rewriteIntervalMs: has('limited-rewrites', 4) ? 1000 : 0,
  }
}

function settingsOf(trial: Trial): Configs {
  const drawn: { readonly [name: string]: readonly [number, ...number[]] } = {
    'diskless.merge.interval.ms': [2000, 1000, 5000],
    'diskless.upload.interval.ms': [250, 50],
    'diskless.cache.bytes': [2 ** 30, 0],
    'internal.remote.log.chapter.segments': [1000, 2, 3],
    'remote.log.manager.task.interval.ms': [1000, 300],
  }
  return Object.fromEntries(Object.entries(drawn).map(([name, values]) => [name, `${trial.pick(name, values)}`]))
}

function topicPlanOf(
  trial: Trial,
  { name, isUnclean, has }: { name: string; isUnclean: boolean; has: HasFeature },
): TopicPlan {
  const random = trial.random(`plan of ${name}`)
  const share = (from: number, to: number): number => Math.round(trial.faultsMs * (from + random.float() * (to - from)))
  const mode = (['compact', 'compact', 'compact', 'retention', 'keep'] as const)[random.below(5)]!
  // Compaction leaves few records, so it takes longer to fill a few segments.
  const [createdAfterMs, forMs] = [share(0.1, 0.6), mode === 'compact' ? share(0.9, 1) : share(0.1, 0.7)]
  const isDiskless = has(`${name}/diskless`)
  const isTieredLater = !isDiskless && !isUnclean && has(`${name}/tiered-later`)
  const isReplicaAdded = has(`${name}/replica-added`, 4)
  const segmentBytes = isDiskless && has(`${name}/large-segments`) ? 50_000 : 2000
  return {
    isDiskless,
    createdAfterMs: !isTieredLater && has(`${name}/created-later`) ? createdAfterMs : 0,
    untiered: isTieredLater ? { mode, forMs } : null,
    replicationFactor: isReplicaAdded ? 2 : 3,
    replicaAddedAfterMs: isReplicaAdded ? share(isTieredLater ? 0.7 : 0.2, 0.9) : null,
    retentionBytes: has(`${name}/retention`, 5) ? RETENTION_BYTES : null,
    configs: {
      ...(isUnclean ? UNCLEAN : CLEAN),
      ...(isDiskless && { 'diskless.enable': 'true' }),
      'internal.segment.bytes': `${segmentBytes}`,
      'local.retention.bytes': `${trial.pick(`${name}/local-retention`, [3000, 1, RETENTION_BYTES, RETENTION_BYTES])}`,
      'min.cleanable.dirty.ratio': '0.01',
    },
  }
}

/**
 * Like `Trial.has`. For a per-topic feature such as `a/diskless`, the run's focus is matched against the name after the
 * slash.
 */
type HasFeature = (feature: string, oneIn?: number) => boolean

export interface Emphasis {
  readonly always: readonly string[]
  /** The features that are enabled in half of the runs. */
  readonly often?: readonly string[]
  readonly never: readonly string[]
  readonly settings?: Configs
}

/**
 * Chooses the focus of a run. Most runs focus on one area: they always enable its features, and disable the features
 * that would end its scenarios prematurely. If all features were drawn independently, hardly any run would have the
 * five or six features that a rare state needs.
 */
function drawEmphasis(trial: Trial): Emphasis {
  const name = CHOICES[trial.random('emphasis').below(CHOICES.length)] ?? null
  if (name !== null) trial.log(`this run emphasizes ${name}`)
  return name === null ? { always: [], never: [] } : EMPHASES[name]!
}

function featuresOf(trial: Trial, { always, often = [], never }: Emphasis): HasFeature {
  return (feature, oneIn) => {
    const isIn = (names: readonly string[]): boolean => names.includes(feature.slice(feature.indexOf('/') + 1))
    return !isIn(never) && trial.has(feature, isIn(always) ? 1 : isIn(often) ? 2 : oneIn)
  }
}
