/**
 * Pure functions that decide a topic's own defaults (`TopicImage.defaults`). Invariant: a topic's overrides contain
 * only what a client has written, and a request that omits a setting never removes a safeguard that the cluster has
 * chosen. The automatic `min.insync.replicas` follows the number of replicas.
 */
import { type BrokerConfig, canonical, TOPIC_KEYS, TopicConfig, topicSettingsWith, violation } from '@ottla/config'
import {
  type ChangeSet,
  createdRevisionOf,
  encodeTopic,
  type MetadataImage,
  type PartitionImage,
  type TopicImage,
  topicKey,
} from '@ottla/metadata'
import type { ConfigChange } from '../commands/controller-client.ts'
import { defaultReplicas, REPLICAS_MAX, replicationDefaults } from './default-replicas.ts'

type Values = ReadonlyMap<string, string>

const MIN_IN_SYNC = 'min.insync.replicas'
/** A request sets a default of the topic by putting this before the setting's name. */
export const DEFAULT_PREFIX = 'default.'
/** The defaults with which the registry and a link protect `_schemas`. */
const SAFEGUARDS: Values = new Map([
  ['deletion.protection', 'true'],
  ['write.caching', 'false'],
])

export const SAFEGUARD_CHANGES = Array.from(
  SAFEGUARDS,
  ([name, value]) => ({ name: DEFAULT_PREFIX + name, operation: 'set', value }) as const,
)

/**
 * These settings determine which records a topic retains and accepts, and how consumers receive them. A mirror must not
 * delete records that its source retains, nor reject records that its source accepts. So until its promotion, it has
 * its source's defaults for them, whatever happens to the defaults of this cluster.
 */
export const MIRRORED_DEFAULTS: ReadonlySet<string> = new Set(topicSettingsWith('mirrored'))

/**
 * Returns the defaults that the changes set, by the names of their settings. Any other name with the prefix is an
 * unknown setting.
 */
export function requestedDefaults(changes: readonly ConfigChange[], { isMirror }: { isMirror: boolean }): Values {
  const defaults = new Map<string, string>()
  for (const { key, operation, value } of changes) {
    if (operation !== 'set' || value === null || !key.startsWith(DEFAULT_PREFIX)) continue
    const name = key.slice(DEFAULT_PREFIX.length)
    const isMirrored = isMirror && MIRRORED_DEFAULTS.has(name) && violation(TOPIC_KEYS.get(name)!, value) === null
    if (isMirrored || SAFEGUARDS.get(name) === value) defaults.set(name, value.trim())
  }
  return defaults
}

/** Whether the name in a request is that of one of the requested defaults, instead of an override. */
export function namesDefault(name: string, requested: Values): boolean {
  return name.startsWith(DEFAULT_PREFIX) && requested.has(name.slice(DEFAULT_PREFIX.length))
}

/**
 * Returns what a topic stores of its defaults. 0.6.0 and earlier stored the automatic `min.insync.replicas` as an
 * override, so an empty map is stored beside that override to show that a client has written it.
 */
export function storedDefaults(configs: Values, defaults: Values): Values | undefined {
  return defaults.size > 0 || configs.has(MIN_IN_SYNC) ? defaults : undefined
}

/**
 * Gives a topic the automatic `min.insync.replicas` of a new topic with as many replicas. Returns null if it has that.
 * Nothing changes while its partitions differ, or while a move may still end with the former number of replicas.
 */
export function planAutomaticMinimum(topic: TopicImage, config: BrokerConfig): ChangeSet | null {
  const { id, name, revision, configs, partitions, tierId } = topic
  if (configs.has(MIN_IN_SYNC) || config.isSet(MIN_IN_SYNC)) return null
  const hasMinimum = topic.defaults?.has(MIN_IN_SYNC) === true
  const isOutdated = ({ replicas, addingReplicas = [], removingReplicas = [] }: PartitionImage): boolean =>
    hasMinimum
      ? replicas.length < REPLICAS_MAX
      : replicas.length - Math.max(addingReplicas.length, removingReplicas.length) >= REPLICAS_MAX
  if (!partitions.every(isOutdated)) return null
  const changed = new Map([...(topic.defaults ?? []), ...replicationDefaults(config, REPLICAS_MAX)])
  if (hasMinimum) changed.delete(MIN_IN_SYNC)
  const defaults = storedDefaults(configs, changed)
  const createdRevision = createdRevisionOf(topic)
  const value = encodeTopic({ name, configs, defaults, partitionCount: partitions.length, createdRevision, tierId })
  return { ifRevision: [{ key: topicKey(id), revision }], puts: [{ key: topicKey(id), value }], deletes: [] }
}

interface Alteration {
  readonly image: MetadataImage
  readonly config: BrokerConfig
  readonly changes: readonly ConfigChange[]
  readonly requested: Values
  /** The topic's overrides after the changes. */
  readonly configs: Values
}

/**
 * Returns the topic's defaults after a change of its settings. Deleting a safeguard by its name also removes its
 * default.
 */
export function alteredDefaults(topic: TopicImage, alteration: Alteration): Values | undefined {
  const { changes, requested, configs } = alteration
  const defaults = new Map([...(topic.defaults ?? earlierDefaults(topic, alteration)), ...requested])
  for (const { key, operation } of changes) if (operation === 'delete' && SAFEGUARDS.has(key)) defaults.delete(key)
  if (!configs.has('mirror.link')) for (const name of MIRRORED_DEFAULTS) defaults.delete(name)
  return storedDefaults(configs, defaults)
}

/**
 * Returns the overrides to store. A promotion ends the defaults that a mirror has from its source, so it pins those
 * that differ from this cluster's. The link has normally done that already, but cannot while the source is unavailable.
 */
export function withPinnedDefaults({ defaults = new Map() }: TopicImage, { config, configs }: Alteration): Values {
  if (configs.has('mirror.link')) return configs
  const plain = new TopicConfig(config, new Map())
  const differing = [...defaults].filter(
    ([name, value]) => MIRRORED_DEFAULTS.has(name) && value !== canonical(TOPIC_KEYS.get(name)!, plain.text(name)!),
  )
  return new Map([...differing, ...configs])
}

/**
 * If an earlier release may have added the topic's `min.insync.replicas`, that value remains as the default below the
 * override.
 */
function earlierDefaults({ configs, partitions }: TopicImage, { image, config }: Alteration): Values {
  const replicas = Math.min(partitions[0]!.replicas.length, defaultReplicas(image, config))
  return new Map([...replicationDefaults(config, replicas)].filter(([name, value]) => configs.get(name) === value))
}
