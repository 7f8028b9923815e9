import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  applyRevision,
  checkFinalized,
  DocumentError,
  encodeFeatures,
  encodeSupports,
  FEATURES_KEY,
  featureRanges,
  METADATA_FEATURE,
  SUPPORTED_FEATURES,
  supportsKey,
  UnsupportedFeatureError,
} from '@ottla/metadata'
import { plaintext } from '../../testing/controller-fixture.ts'
import { clusterImage } from '../../testing/plan-image.ts'
import { planUpdateFeatures } from './feature-plans.ts'

const levels = (entries: { readonly [name: string]: number }) => ({
  levels: new Map(Object.entries(entries)),
  epoch: 1,
})
const HIGHEST = Object.fromEntries(SUPPORTED_FEATURES.map(({ name, maxVersion }) => [name, maxVersion]))

test('accepts supported feature levels, and rejects an unsupported level or feature with a descriptive error', () => {
  checkFinalized(levels({}), SUPPORTED_FEATURES)
  checkFinalized(levels(HIGHEST), SUPPORTED_FEATURES)
  for (const unsupported of [
    { [METADATA_FEATURE]: HIGHEST[METADATA_FEATURE]! + 1 },
    { 'metadata.version': 6 },
    { 'of.the.future': 1 },
  ]) {
    const [[name, level]] = Object.entries(unsupported) as [[string, number]]
    assert.throws(
      () => checkFinalized(levels({ ...HIGHEST, ...unsupported }), SUPPORTED_FEATURES),
      (error) => error instanceof UnsupportedFeatureError && error.message.includes(`${name} is at level ${level}`),
    )
  }
})

test('rejects a feature upgrade if a broker has not advertised support for the feature', () => {
  const ranges = new Map([...featureRanges(SUPPORTED_FEATURES)].filter(([name]) => name !== 'group.version'))
  const changes = [1, 2, 3].map((id) => {
    const advertised = id === 2 ? ranges : featureRanges(SUPPORTED_FEATURES)
    const value = encodeSupports({ incarnation: plaintext(id).incarnation, ranges: advertised })
    return { key: supportsKey(id), value, revision: 21 }
  })
  const image = applyRevision(clusterImage([{}]), 21, changes)
  const update = { name: 'group.version', level: 1, direction: 'upgrade' } as const
  assert.match(String(planUpdateFeatures(image, [update], SUPPORTED_FEATURES)), /broker 2 supports only 0/)
  const other = { name: METADATA_FEATURE, level: 3, direction: 'upgrade' } as const
  assert.ok('sets' in planUpdateFeatures(image, [other], SUPPORTED_FEATURES))
})

test('decodes feature levels in the old and current document formats, and rejects a newer format', () => {
  const read = (value: string) =>
    applyRevision(clusterImage([{}]), 21, [{ key: FEATURES_KEY, value, revision: 21 }]).features.levels
  const known = new Map([[METADATA_FEATURE, 1]])
  assert.deepEqual(read('{"v":1,"levels":{"ottla.metadata":1}}'), known)
  assert.deepEqual(read(encodeFeatures(known)), known)
  assert.throws(() => read('{"v":3,"levels":{}}'), DocumentError)
})
