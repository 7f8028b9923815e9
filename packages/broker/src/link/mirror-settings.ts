/** Pure functions that determine which settings a mirror topic inherits from its source. */
import type { ConfigChange, ConfigEntry, NewTopic, TopicDescription } from '@ottla/client/admin'
import { type ConfigKey, canonical, TOPIC_KEYS, violation } from '@ottla/config'
import type { TopicImage } from '@ottla/metadata'
import { ZERO_UUID } from '@ottla/protocol'
import { DEFAULT_PREFIX, MIRRORED_DEFAULTS } from '../cluster/controller/topic-defaults.ts'

/**
 * Before Kafka 3.6, this setting limits timestamps in both directions. Until 4.0, it applies to a direction that has no
 * limit of its own.
 */
const TIMESTAMP_DIFFERENCE = 'message.timestamp.difference.max.ms'
const TIMESTAMP_LIMITS = ['message.timestamp.after.max.ms', 'message.timestamp.before.max.ms']

/** The settings whose absence changes nothing for applications. */
const WITHOUT_EFFECT = /throttled\.replicas$|^(preallocate|message\.format\.version|message\.downconversion\.enable)$/

/** Whether a mirror gets this setting if its source topic sets it. */
export function isCopiedIfSet(name: string): boolean {
  return TOPIC_KEYS.get(name)?.traits.includes('local') !== true
}

export interface MirrorSettings {
  readonly values: Readonly<Record<string, string>>
  /** A message for each setting that is not copied unchanged. */
  readonly adjustments: readonly string[]
  /** The settings of the source topic that the mirror lacks, and that may matter. */
  readonly missing: readonly string[]
  /** The names in `values` that the source topic only inherits. */
  readonly pinned: readonly string[]
}

/**
 * For each setting of `MIRRORED_DEFAULTS`, the values that the brokers of this cluster give a topic without an
 * override.
 */
export type ClusterDefaults = ReadonlyMap<string, ReadonlySet<string>>

/**
 * A value that the source topic inherits is pinned, that is, becomes an override of the mirror, only if this cluster's
 * default differs.
 */
export function mirrorSettings(entries: readonly ConfigEntry[], defaults: ClusterDefaults): MirrorSettings {
  const pinned: string[] = []
  const missing: string[] = []
  const values: Record<string, string> = {}
  const adjustments: string[] = []
  for (const { name, value, source } of withTimestampLimits(entries)) {
    if (value === null || (source !== 'topic' && !MIRRORED_DEFAULTS.has(name))) continue
    const key = isCopiedIfSet(name) ? TOPIC_KEYS.get(name) : undefined
    const valid = key === undefined ? null : nearestValid(key, value)
    if (source !== 'topic' && valid !== null) {
      const here = defaults.get(name)
      if (here?.size === 1 && here.has(valid)) continue
      pinned.push(name)
    }
    if (valid !== null) values[name] = valid
    if (valid === null && !WITHOUT_EFFECT.test(name)) missing.push(name)
    if (valid === null) adjustments.push(`${name}=${value} is not copied`)
    else if (violation(key!, value) !== null)
      adjustments.push(`${name}=${value} is out of range, so the mirror uses ${valid}`)
  }
  return { values, adjustments, missing, pinned }
}

/** Returns the changes that make the values that the source topic inherits the mirror's own defaults. */
export function defaultChanges(own: TopicImage['defaults'], entries: readonly ConfigEntry[]) {
  const { values, pinned: inherited } = mirrorSettings(entries, new Map())
  return inherited
    .filter((name) => own?.get(name) !== values[name])
    .map((name) => ({ name: DEFAULT_PREFIX + name, operation: 'set', value: values[name]! }) as const)
}

function withTimestampLimits(entries: readonly ConfigEntry[]): readonly ConfigEntry[] {
  const difference = entries.find(({ name }) => name === TIMESTAMP_DIFFERENCE)
  if (difference === undefined) return entries
  const unset = TIMESTAMP_LIMITS.filter(
    (limit) => !entries.some(({ name, source }) => name === limit && source !== 'default'),
  )
  const others = entries.filter((entry) => entry !== difference && !unset.includes(entry.name))
  return [...others, ...unset.map((name) => ({ ...difference, name }))]
}

/**
 * Returns the nearest valid value, or null if there is none. This is needed because earlier Kafka versions allow wider
 * ranges.
 */
function nearestValid(key: ConfigKey, value: string): string | null {
  if (violation(key, value) === null) return canonical(key, value)
  const { min = Number.NEGATIVE_INFINITY, max = Number.POSITIVE_INFINITY } = key.valid
  const number = Number(value)
  // Clamp to the minimum. For retention settings this preserves the meaning, because Kafka treats any negative value
  // like −1 (unlimited).
  if (number < min) return String(min)
  return number > max ? String(max) : null
}

export function newMirror(
  { name, topicId, partitions }: TopicDescription,
  { link, values }: { readonly link: string } & Pick<MirrorSettings, 'values'>,
): NewTopic {
  const configs = { ...values, 'mirror.link': link, 'mirror.source.id': topicId }
  return { name, partitions: partitions.length, configs }
}

/**
 * Whether the source topic is still the topic that the mirror was created from. Kafka before 2.8 has no topic ids to
 * compare.
 */
export function isSameTopic({ configs }: TopicImage, { topicId }: TopicDescription): boolean {
  const known = configs.get('mirror.source.id') ?? ZERO_UUID
  return known === ZERO_UUID || topicId === ZERO_UUID || known === topicId
}

/**
 * An override of this setting stays, because an operator or an earlier release has chosen it for this cluster's
 * machines.
 */
const MIN_IN_SYNC = 'min.insync.replicas'

/** Returns the changes that are needed to give the mirror the desired settings. */
export function settingChanges(
  own: ReadonlyMap<string, string>,
  wanted: Readonly<Record<string, string>>,
): ConfigChange[] {
  const gone = [...own.keys()].filter(
    (name) => wanted[name] === undefined && isCopiedIfSet(name) && name !== MIN_IN_SYNC,
  )
  const set = Object.entries(wanted).filter(([name, value]) => own.get(name) !== value)
  return [
    ...gone.map((name) => ({ name, operation: 'delete', value: null }) as const),
    ...set.map(([name, value]) => ({ name, operation: 'set', value }) as const),
  ]
}
