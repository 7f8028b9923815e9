/**
 * Pure functions that decide a topic's own defaults (`TopicImage.defaults`). Invariant: a topic's overrides contain only what a client has
 * written, and a request that omits a setting never removes a safeguard that the cluster has chosen.
 */
import type { BrokerConfig } from '@ottla/config'
import type { MetadataImage, TopicImage } from '@ottla/metadata'
import type { ConfigChange } from '../commands/controller-client.ts'
import { defaultReplicas, replicationDefaults } from './default-replicas.ts'

type Values = ReadonlyMap<string, string>

const MIN_IN_SYNC = 'min.insync.replicas'
const PREFIX = 'default.'
/** The changes with which the registry and a link protect `_schemas`. No other value can become a default. */
const SAFEGUARDS: Values = new Map([
  [`${PREFIX}deletion.protection`, 'true'],
  [`${PREFIX}write.caching`, 'false'],
])

export const SAFEGUARD_CHANGES = Array.from(SAFEGUARDS, ([name, value]) => ({ name, operation: 'set', value }) as const)

/** Whether the change sets a default of the topic, instead of an override. */
export function setsDefault({ key, operation, value }: ConfigChange): boolean {
  return operation === 'set' && SAFEGUARDS.get(key) === value
}

/**
 * Returns what a topic stores of its defaults. 0.6.0 and earlier stored the automatic `min.insync.replicas` as an override, so an empty map
 * is stored beside that override to show that a client has written it.
 */
export function storedDefaults(configs: Values, defaults: Values): Values | undefined {
  return defaults.size > 0 || configs.has(MIN_IN_SYNC) ? defaults : undefined
}

interface Alteration {
  readonly image: MetadataImage
  readonly config: BrokerConfig
  readonly changes: readonly ConfigChange[]
  /** The topic's overrides after the changes. */
  readonly configs: Values
}

/** Returns the topic's defaults after a change of its settings. Deleting a safeguard by its name also removes its default. */
export function alteredDefaults(topic: TopicImage, alteration: Alteration): Values | undefined {
  const defaults = new Map(topic.defaults ?? earlierDefaults(topic, alteration))
  for (const change of alteration.changes) {
    if (setsDefault(change)) defaults.set(change.key.slice(PREFIX.length), change.value!)
    else if (change.operation === 'delete' && SAFEGUARDS.has(PREFIX + change.key)) defaults.delete(change.key)
  }
  return storedDefaults(alteration.configs, defaults)
}

/** If an earlier release may have added the topic's `min.insync.replicas`, that value remains as the default below the override. */
function earlierDefaults({ configs, partitions }: TopicImage, { image, config }: Alteration): Values {
  const replicas = Math.min(partitions[0]!.replicas.length, defaultReplicas(image, config))
  return new Map([...replicationDefaults(config, replicas)].filter(([name, value]) => configs.get(name) === value))
}
