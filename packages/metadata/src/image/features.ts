/**
 * The features of this version and their supported levels (KIP-584). A level is finalized only when every registered broker
 * supports it, and a broker that does not support a finalized level does not start. Features of missing parts of Kafka are not
 * listed.
 */
import type { FeaturesImage, MetadataImage } from './metadata-image.ts'

export interface SupportedFeature {
  readonly name: string
  readonly minVersion: number
  readonly maxVersion: number
  /** The level in a new cluster. */
  readonly initialLevel: number
  /** The level that another feature must have for this one to be above 0. */
  readonly needs?: { readonly name: string; readonly level: number }
  /** Levels that changed the form of the metadata. A downgrade below one of them is refused (KIP-778). */
  readonly metadataChanges?: readonly number[]
}

/** The lowest and the highest level. */
export type FeatureRange = readonly [min: number, max: number]

/**
 * Ottla's own feature: the forms of the documents in the metadata store (`documents.ts`). A form that brokers of earlier versions
 * cannot read gets a new level, and is written only when the cluster is at that level. All versions that can join know the
 * forms of the levels 1 and 2.
 */
export const METADATA_FEATURE = 'ottla.metadata'

/**
 * The first level with links to other clusters, and with tiered storage. Earlier versions would let producers write to the mirrors of a
 * link, and would not find the records that only the object store has.
 */
const LINKS_LEVEL = 3

/**
 * The first level at which manifests of tiered partitions may have chapters (`packages/storage/src/remote/manifest.ts`), and with diskless topics. Earlier
 * versions cannot read such manifests, and would take the references in their logs for records.
 */
const CHAPTERS_LEVEL = 4

const TRANSACTION_FEATURE = 'transaction.version'

const SHARE_FEATURE = 'share.version'

const STREAMS_FEATURE = 'streams.version'

export const SUPPORTED_FEATURES: readonly SupportedFeature[] = [
  // KIP-966: a replica that left the in-sync set with all that was acknowledged may lead. Needs 4.0-IV1.
  {
    name: 'eligible.leader.replicas.version',
    minVersion: 0,
    maxVersion: 1,
    initialLevel: 1,
    needs: { name: 'metadata.version', level: 23 },
  },
  // 3.3-IV3 to 4.4-IV2, by Kafka's numbers.
  {
    name: 'metadata.version',
    minVersion: 7,
    maxVersion: 33,
    initialLevel: 33,
    metadataChanges: [8, 11, 13, 14, 15, 17, 23, 30, 32, 33],
  },
  // KIP-848: consumer groups whose members the coordinator assigns to.
  { name: 'group.version', minVersion: 0, maxVersion: 1, initialLevel: 1 },
  // KIP-932: groups whose members share the records of a partition. In Kafka dead letters need level 2 (KIP-1191). Here they work with
  // level 1, too.
  { name: SHARE_FEATURE, minVersion: 0, maxVersion: 2, initialLevel: 2 },
  // KIP-1071: groups of Kafka Streams applications.
  { name: STREAMS_FEATURE, minVersion: 0, maxVersion: 1, initialLevel: 1 },
  // KIP-890: each transaction of a producer has an epoch of its own.
  { name: TRANSACTION_FEATURE, minVersion: 0, maxVersion: 2, initialLevel: 2 },
  {
    name: METADATA_FEATURE,
    minVersion: 1,
    maxVersion: CHAPTERS_LEVEL,
    initialLevel: CHAPTERS_LEVEL,
    metadataChanges: [2, LINKS_LEVEL, CHAPTERS_LEVEL],
  },
]

/** This version cannot join the cluster. The message says what to do. */
export class UnsupportedFeatureError extends Error {
  override readonly name = 'UnsupportedFeatureError'
}

/** How transactions are run; 0 in clusters that are older than them, until an operator raises it. */
export function transactionVersion({ levels }: Pick<FeaturesImage, 'levels'>): 0 | 1 | 2 {
  const level = levels.get(TRANSACTION_FEATURE) ?? 0
  return level >= 2 ? 2 : level === 1 ? 1 : 0
}

/** Whether there may be share groups (KIP-932). In a cluster that is older than them an operator raises the level first. */
export function hasShareGroups({ levels }: Pick<FeaturesImage, 'levels'>): boolean {
  return (levels.get(SHARE_FEATURE) ?? 0) >= 1
}

/** Whether there may be streams groups (KIP-1071). In a cluster that is older than them an operator raises the level first. */
export function hasStreamsGroups({ levels }: Pick<FeaturesImage, 'levels'>): boolean {
  return (levels.get(STREAMS_FEATURE) ?? 0) >= 1
}

/** The level to raise before the cluster can have links or tiered topics, or null. */
export function levelForLinks(features: Pick<FeaturesImage, 'levels'>): string | null {
  return levelToRaise(features, LINKS_LEVEL)
}

/** The level to raise before the cluster can have diskless topics, or null. */
export function levelForDiskless(features: Pick<FeaturesImage, 'levels'>): string | null {
  return levelToRaise(features, CHAPTERS_LEVEL)
}

function levelToRaise({ levels }: Pick<FeaturesImage, 'levels'>, level: number): string | null {
  return (levels.get(METADATA_FEATURE) ?? 0) < level ? `${METADATA_FEATURE}=${level}` : null
}

/** Whether every broker can read the chapters of manifests. */
export function hasChapters({ levels }: Pick<FeaturesImage, 'levels'>): boolean {
  return (levels.get(METADATA_FEATURE) ?? 0) >= CHAPTERS_LEVEL
}

/**
 * Whether every version that can join knows the journal of a log directory (`packages/storage/src/journal/`). Then all of them can take a directory over
 * after a crash. At lower levels, earlier versions would refuse it.
 */
export function knowsJournals({ levels }: Pick<FeaturesImage, 'levels'>): boolean {
  return (levels.get(METADATA_FEATURE) ?? 0) >= CHAPTERS_LEVEL
}

export function featureRanges(features: readonly SupportedFeature[]): ReadonlyMap<string, FeatureRange> {
  return new Map(features.map(({ name, minVersion, maxVersion }) => [name, [minVersion, maxVersion]]))
}

/** The supported levels of a registered broker. It writes them together with its registration. */
export function rangesOf(image: MetadataImage, brokerId: number): ReadonlyMap<string, FeatureRange> {
  return image.supports.get(brokerId)?.ranges ?? new Map()
}

/** Throws UnsupportedFeatureError if a finalized level is not among the supported ones. */
export function checkFinalized({ levels }: FeaturesImage, supported: readonly SupportedFeature[]): void {
  const ranges = featureRanges(supported)
  for (const [name, level] of levels) {
    const range = ranges.get(name)
    if (range !== undefined && range[0] <= level && level <= range[1]) continue
    const known = range === undefined ? 'does not know it' : `supports the levels ${range[0]} to ${range[1]}`
    throw new UnsupportedFeatureError(
      `Cannot be part of this cluster: its feature ${name} is at level ${level}, and this version of Ottla ${known}. ` +
        'Start a version that supports that level.',
    )
  }
}
