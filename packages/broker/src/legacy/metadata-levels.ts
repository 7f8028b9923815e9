/**
 * Migrates a cluster from an earlier level of `ottla.metadata`. Each level only adds forms of documents, files and
 * objects, so nothing is rewritten: the commit that registers a broker also raises the level, before that broker opens a
 * log or serves a request. A crash therefore leaves the cluster either unchanged or raised.
 *
 * Invariant: the raise grants nothing, and stops no running broker.
 */
import type { BrokerConfig } from '@ottla/config'
import {
  encodeFeatures,
  FEATURES_KEY,
  METADATA_FEATURE,
  METADATA_LEVEL_MIN,
  type MetadataImage,
  rangesOf,
  type SupportedFeature,
  UnsupportedFeatureError,
} from '@ottla/metadata'
import { isGroupPrincipal } from '@ottla/protocol'

function isBelowMinimum({ clusterId, features }: MetadataImage): boolean {
  return clusterId !== '' && (features.levels.get(METADATA_FEATURE) ?? 1) < METADATA_LEVEL_MIN
}

/** The level to which a broker with these features raises the cluster, or null. Simulated old releases raise none. */
export function levelToRaiseTo(image: MetadataImage, supported: readonly SupportedFeature[]): number | null {
  const { maxVersion = 0 } = supported.find(({ name }) => name === METADATA_FEATURE) ?? {}
  return maxVersion >= METADATA_LEVEL_MIN && isBelowMinimum(image) ? METADATA_LEVEL_MIN : null
}

/** The write that raises the level, if one is due. */
export function raisedLevel(
  image: MetadataImage,
  supported: readonly SupportedFeature[],
): { key: string; value: string }[] {
  const level = levelToRaiseTo(image, supported)
  if (level === null) return []
  return [{ key: FEATURES_KEY, value: encodeFeatures(new Map(image.features.levels).set(METADATA_FEATURE, level)) }]
}

/** The brokers that have a session, and would stop at the raise. */
export function runningOldBrokers(image: MetadataImage, supported: readonly SupportedFeature[]): number[] {
  const level = levelToRaiseTo(image, supported)
  if (level === null) return []
  return [...image.sessions.keys()].filter((id) => (rangesOf(image, id).get(METADATA_FEATURE)?.[1] ?? 1) < level)
}

export function oldBrokersError(ids: readonly number[]): UnsupportedFeatureError {
  return new UnsupportedFeatureError(
    `Cannot join this cluster: a release before 0.5.0 still runs on ${ids.length === 1 ? 'broker' : 'brokers'} ${ids.join(', ')}. Stop all brokers ` +
      'before you start this version, or do a rolling upgrade to 1.1.0 first. The cluster is unchanged',
  )
}

/**
 * Throws UnsupportedFeatureError if the raise would give effect to `Group:` principals, which match no client below
 * level 6. The brokers that are running would also apply those in their own `super.users`.
 */
export function checkGrantsNothing(image: MetadataImage, config: Pick<BrokerConfig, 'superUsers'>): void {
  if (!isBelowMinimum(image)) return
  const published = Array.from(image.sessions.keys(), (id) => image.supports.get(id)?.protection?.get('super.users'))
  const places = {
    ACLs: Array.from(image.acls.values(), ({ principal }) => principal),
    'super.users': [...config.superUsers, ...published.flatMap((list) => list?.split(';') ?? [])],
  }
  const found = Object.entries(places).flatMap(([place, principals]) => {
    const groups = [...new Set(principals.filter(isGroupPrincipal))].sort()
    return groups.length === 0 ? [] : `${groups.join(', ')} in ${place}`
  })
  if (found.length === 0) return
  throw new UnsupportedFeatureError(
    `Cannot upgrade this cluster: principals of groups, which have matched no client so far, would take effect: ${found.join('; ')}. ` +
      'Start the previous release again, and remove them, from every broker. To let them take effect instead, run ' +
      `"ottla cluster features --set ${METADATA_FEATURE}=${METADATA_LEVEL_MIN}" while all brokers run 1.1.0. The cluster is unchanged`,
  )
}
