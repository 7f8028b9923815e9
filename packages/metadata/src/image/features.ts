/**
 * The features that this Ottla version implements, and their supported levels (KIP-584). A level is finalized only when
 * every registered broker supports it, and a broker that does not support a finalized level does not start. Kafka
 * features that Ottla does not implement are not listed.
 */
import type { FeaturesImage, MetadataImage } from './metadata-image.ts'

export interface SupportedFeature {
  readonly name: string
  readonly minVersion: number
  readonly maxVersion: number
  /** The level at which a new cluster starts. */
  readonly initialLevel: number
  /** A dependency on another feature, which must be at the given level before this feature can be raised above 0. */
  readonly needs?: { readonly name: string; readonly level: number }
  /** Levels that changed the metadata format. A downgrade below any of them is rejected (KIP-778). */
  readonly metadataChanges?: readonly number[]
}

/** The minimum and maximum supported level of a feature. */
export type FeatureRange = readonly [min: number, max: number]

/**
 * Ottla's own feature, which versions the document formats in the metadata store (`documents.ts`). A format that
 * earlier versions cannot read gets a new level, and is written only once the cluster is at that level.
 */
export const METADATA_FEATURE = 'ottla.metadata'

/**
 * The lowest level of `ottla.metadata` at which a broker runs. Its registration raises a cluster that is below it
 * (`packages/broker/src/legacy/metadata-levels.ts`).
 */
export const METADATA_LEVEL_MIN = 6

const TRANSACTION_FEATURE = 'transaction.version'

const SHARE_FEATURE = 'share.version'

const STREAMS_FEATURE = 'streams.version'

export const SUPPORTED_FEATURES: readonly SupportedFeature[] = [
  // KIP-966: a replica that left the ISR with all acknowledged records may be elected leader. Requires metadata.version
  // 4.0-IV1.
  {
    name: 'eligible.leader.replicas.version',
    minVersion: 0,
    maxVersion: 1,
    initialLevel: 1,
    needs: { name: 'metadata.version', level: 23 },
  },
  // These levels correspond to Kafka's metadata versions 3.3-IV3 to 4.4-IV2.
  {
    name: 'metadata.version',
    minVersion: 7,
    maxVersion: 33,
    initialLevel: 33,
    metadataChanges: [8, 11, 13, 14, 15, 17, 23, 30, 32, 33],
  },
  // KIP-848: consumer groups with server-side assignment.
  { name: 'group.version', minVersion: 0, maxVersion: 1, initialLevel: 1 },
  // KIP-932: share groups. In Kafka, dead-letter queues require level 2 (KIP-1191). In Ottla they also work at level 1.
  { name: SHARE_FEATURE, minVersion: 0, maxVersion: 2, initialLevel: 2 },
  // KIP-1071: groups of Kafka Streams applications.
  { name: STREAMS_FEATURE, minVersion: 0, maxVersion: 1, initialLevel: 1 },
  // KIP-890: the producer epoch is bumped for each transaction.
  { name: TRANSACTION_FEATURE, minVersion: 0, maxVersion: 2, initialLevel: 2 },
  { name: METADATA_FEATURE, minVersion: 1, maxVersion: 6, initialLevel: 6, metadataChanges: [2, 3, 4, 5, 6] },
]

/** Thrown if this version cannot join the cluster. The message explains how to resolve the problem. */
export class UnsupportedFeatureError extends Error {
  override readonly name = 'UnsupportedFeatureError'
}

/**
 * The transaction protocol version. It is 0 in clusters that predate transactions, until an operator upgrades the
 * feature.
 */
export function transactionVersion({ levels }: Pick<FeaturesImage, 'levels'>): 0 | 1 | 2 {
  const level = levels.get(TRANSACTION_FEATURE) ?? 0
  return level >= 2 ? 2 : level === 1 ? 1 : 0
}

/**
 * Whether share groups (KIP-932) are enabled. In an older cluster, an operator must upgrade the feature level first.
 */
export function hasShareGroups({ levels }: Pick<FeaturesImage, 'levels'>): boolean {
  return (levels.get(SHARE_FEATURE) ?? 0) >= 1
}

/**
 * Whether streams groups (KIP-1071) are enabled. In an older cluster, an operator must upgrade the feature level first.
 */
export function hasStreamsGroups({ levels }: Pick<FeaturesImage, 'levels'>): boolean {
  return (levels.get(STREAMS_FEATURE) ?? 0) >= 1
}

export function featureRanges(features: readonly SupportedFeature[]): ReadonlyMap<string, FeatureRange> {
  return new Map(features.map(({ name, minVersion, maxVersion }) => [name, [minVersion, maxVersion]]))
}

/**
 * Returns the feature levels that a registered broker supports. The broker writes them together with its registration.
 */
export function rangesOf(image: MetadataImage, brokerId: number): ReadonlyMap<string, FeatureRange> {
  return image.supports.get(brokerId)?.ranges ?? new Map()
}

/** Throws UnsupportedFeatureError if a finalized level is not among the supported ones. */
export function checkFinalized({ levels }: FeaturesImage, supported: readonly SupportedFeature[]): void {
  const ranges = featureRanges(supported)
  for (const [name, level] of levels) {
    const range = ranges.get(name)
    if (range !== undefined && range[0] <= level && level <= range[1]) continue
    const known = range === undefined ? 'does not support this feature' : `supports levels ${range[0]} to ${range[1]}`
    throw new UnsupportedFeatureError(
      `Cannot join this cluster: its feature ${name} is at level ${level}, and this version of Ottla ${known}. ` +
        'Run a version that supports that level.',
    )
  }
}
