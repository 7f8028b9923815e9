/**
 * Pure functions that plan changes of the finalized feature levels (KIP-584, KIP-778). The updates of one request are
 * atomic. The checks run in the same order as in Kafka, and fail with INVALID_UPDATE_VERSION. The controller and every
 * registered broker must support a new level, including stopped brokers, which otherwise could not restart.
 */

import { encodeFeatures, FEATURES_KEY, type MetadataImage, rangesOf, type SupportedFeature } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import type { FeatureUpdate } from '../commands/controller-client.ts'
import { attempt, type Plan } from './plan.ts'

type Levels = ReadonlyMap<string, number>

/** If several updates refer to one feature, the last one applies. A feature at level 0 is removed from the document. */
export function planUpdateFeatures(
  image: MetadataImage,
  updates: readonly FeatureUpdate[],
  supported: readonly SupportedFeature[],
): Plan<null> | ProtocolError {
  return attempt(() => {
    const { levels, epoch } = image.features
    const wanted = new Map(updates.map((update) => [update.name, update]))
    const proposed = new Map(levels)
    for (const { name, level } of wanted.values()) proposed.set(name, level)
    for (const update of wanted.values()) {
      const feature = supported.find(({ name }) => name === update.name)
      const problem = problemOf(update, { image, feature, proposed })
      if (problem !== null) throw invalidUpdate(update, problem)
    }
    const next = new Map([...proposed].filter(([, level]) => level > 0))
    if (sameLevels(next, levels)) return { sets: [], success: null }
    const ifRevision = [{ key: FEATURES_KEY, revision: Math.max(epoch, 0) }]
    return {
      sets: [{ ifRevision, puts: [{ key: FEATURES_KEY, value: encodeFeatures(next) }], deletes: [] }],
      success: null,
    }
  })
}

function invalidUpdate({ name, level }: FeatureUpdate, problem: string): ProtocolError {
  return new ProtocolError('INVALID_UPDATE_VERSION', `Cannot set feature ${name} to level ${level}: ${problem}`)
}

interface Proposal {
  readonly image: MetadataImage
  /** The controller's definition of the feature, or undefined if the controller does not know it. */
  readonly feature: SupportedFeature | undefined
  readonly proposed: Levels
}

function problemOf({ name, level, direction }: FeatureUpdate, { image, feature, proposed }: Proposal): string | null {
  if (direction === 'unknown') return 'the upgrade type is unknown'
  if (level < 0) return 'the level must not be negative'
  if (feature === undefined) return 'the feature is not supported'
  const { minVersion, maxVersion } = feature
  if (level < minVersion || level > maxVersion) return `the supported levels are ${minVersion} to ${maxVersion}`
  const unable = unsupportingBroker(image, name, level)
  if (unable !== null) return unable
  const current = image.features.levels.get(name) ?? 0
  if (level < current && direction === 'upgrade')
    return `the current level is ${current}, and no downgrade was requested`
  if (level > current && direction !== 'upgrade')
    return `the current level is ${current}, and a downgrade was requested`
  return lossyDowngrade(feature, level, current) ?? unmetDependency(feature, level, proposed)
}

/**
 * Describes a broker that does not support the level, or returns null. A broker that does not list the feature supports
 * only level 0.
 */
function unsupportingBroker(image: MetadataImage, name: string, level: number): string | null {
  for (const id of image.brokers.keys()) {
    const [min, max] = rangesOf(image, id).get(name) ?? [0, 0]
    if (level < min || level > max) return `broker ${id} supports only ${min === max ? min : `${min} to ${max}`}`
  }
  return null
}

/**
 * Like Kafka, rejects a downgrade across a level that changed the metadata format, whether a safe or an unsafe
 * downgrade is requested.
 */
function lossyDowngrade({ metadataChanges = [] }: SupportedFeature, level: number, current: number): string | null {
  const crossed = metadataChanges.find((change) => level < change && change <= current)
  return crossed === undefined ? null : `metadata may already use the format introduced by level ${crossed}`
}

function unmetDependency({ needs }: SupportedFeature, level: number, proposed: Levels): string | null {
  if (needs === undefined || level === 0 || (proposed.get(needs.name) ?? 0) >= needs.level) return null
  return `it requires ${needs.name} at level ${needs.level}`
}

function sameLevels(a: Levels, b: Levels): boolean {
  return a.size === b.size && [...a].every(([name, level]) => b.get(name) === level)
}
