/** Reads the defaults that this cluster gives its topics, and reports those of the source that a link has to pin. */
import { getOrInsert } from '@ottla/base'
import type { Client } from '@ottla/client'
import { describeConfigs } from '@ottla/client/admin'
import { canonical, inheritedValue, TOPIC_KEYS } from '@ottla/config'
import type { MetadataImage } from '@ottla/metadata'
import { MIRRORED_DEFAULTS } from '../cluster/controller/topic-defaults.ts'
import type { Finding } from './compared-clusters.ts'
import type { ClusterDefaults } from './mirror-settings.ts'
import type { Bounds } from './stored-batches.ts'

/** Asks each live broker, because their files may differ, and any of them may come to lead a partition. */
export async function readClusterDefaults(own: Client, image: MetadataImage, bounds: Bounds): Promise<ClusterDefaults> {
  const keys = Array.from(MIRRORED_DEFAULTS, (name) => TOPIC_KEYS.get(name)!)
  const names = keys.flatMap(({ brokerSynonyms }) => brokerSynonyms.map(({ name }) => name))
  const defaults = new Map<string, Set<string>>()
  const read = async ({ id }: { readonly id: number }): Promise<void> => {
    const { error, entries } = (
      await describeConfigs(own, [{ type: 'broker', name: String(id) }], { ...bounds, names })
    )[0]!
    if (error !== null) throw error
    for (const key of keys) {
      const value = canonical(key, inheritedValue(key.name, entries) ?? key.defaultValue!)
      getOrInsert(defaults, key.name, () => new Set()).add(value)
    }
  }
  await Promise.all([...image.brokers.values()].filter(({ fenced }) => !fenced).map(read))
  return defaults
}

/** Returns the note on the pinned values, each of which is a setting's name and its value in the source. */
export function pinnedNote(pinned: ReadonlyMap<string, string>, defaults: ClusterDefaults): Finding {
  const sorted = [...pinned].sort()
  const texts = sorted.map(([name, value]) => {
    return `${name} is ${value} in the source and ${[...(defaults.get(name) ?? [])].sort().join(' or ')} in this cluster`
  })
  const options = sorted.map(([name, value]) => `--set ${TOPIC_KEYS.get(name)!.brokerSynonyms[0]!.name}=${value}`)
  const risk =
    'New topics do not get them, and Terraform, Strimzi and "ottla apply --prune settings" remove them, which can delete records'
  return {
    status: 'note',
    reason: `The brokers' defaults differ, so the link sets the source's values on each mirror: ${texts.join('; ')}. ${risk}`,
    remedy: `Add them to the topics' definitions, or make them the defaults of this cluster with "ottla broker alter ${options.join(' ')}"`,
  }
}
