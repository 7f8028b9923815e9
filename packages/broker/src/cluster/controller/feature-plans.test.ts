import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeFeatures, FEATURES_KEY, featureRanges, type MetadataImage, type SupportedFeature } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { clusterImage } from '../../testing/plan-image.ts'
import type { FeatureUpdate } from '../commands/controller-client.ts'
import { planUpdateFeatures } from './feature-plans.ts'

type Levels = { readonly [name: string]: number }

const SUPPORTED: readonly SupportedFeature[] = [
  { name: 'format', minVersion: 1, maxVersion: 6, initialLevel: 6, metadataChanges: [3] },
  { name: 'extra', minVersion: 0, maxVersion: 2, initialLevel: 2, needs: { name: 'format', level: 4 } },
  { name: 'plain', minVersion: 0, maxVersion: 2, initialLevel: 2 },
]

/** Broker 1 supports all levels. Broker 2 is stopped, and supports fewer levels of `format` and `plain`. */
function imageOf(levels: Levels, epoch = 17): MetadataImage {
  const ranges = featureRanges(SUPPORTED)
  const supports = new Map([
    [1, { incarnation: 'incarnation-of-1', ranges }],
    [2, { incarnation: 'incarnation-of-2', ranges: new Map(ranges).set('plain', [1, 1]).set('format', [1, 5]) }],
  ])
  return {
    ...clusterImage([], { brokers: [1, 2], fenced: [2] }),
    supports,
    features: { levels: new Map(Object.entries(levels)), epoch },
  }
}

const up = (name: string, level: number): FeatureUpdate => ({ name, level, direction: 'upgrade' })
const down = (name: string, level: number): FeatureUpdate => ({ name, level, direction: 'safe downgrade' })

/** The outcome is the new levels, null if nothing changes, or the problem of the last update. */
const UPDATES: readonly [rule: string, before: Levels, readonly FeatureUpdate[], outcome: Levels | string | null][] = [
  ['an upgrade keeps the other levels', { format: 2, plain: 1 }, [up('format', 5)], { format: 5, plain: 1 }],
  ['the last update of a feature applies', { format: 2 }, [up('format', 9), up('format', 3)], { format: 3 }],
  ['an upgrade to the current level changes nothing', { format: 2 }, [up('format', 2)], null],
  ['a downgrade to the current level changes nothing', { format: 3 }, [down('format', 3)], null],
  ['a feature at level 0 is removed, whatever it needs', { format: 3, extra: 1 }, [down('extra', 0)], { format: 3 }],
  ['a downgrade may reach the level of a format change', { format: 5 }, [down('format', 3)], { format: 3 }],
  ['a downgrade may stay below a format change', { format: 2 }, [down('format', 1)], { format: 1 }],
  [
    'a downgrade may not cross a format change',
    { format: 3 },
    [down('format', 2)],
    'metadata may already use the format introduced by level 3',
  ],
  [
    'an upgrade may not lower the level',
    { format: 5 },
    [up('format', 4)],
    'the current level is 5, and no downgrade was requested',
  ],
  [
    'a downgrade may not raise the level',
    { format: 4 },
    [down('format', 5)],
    'the current level is 4, and a downgrade was requested',
  ],
  ['the direction must be known', {}, [{ ...up('plain', 1), direction: 'unknown' }], 'the upgrade type is unknown'],
  ['the level must not be negative', {}, [down('plain', -1)], 'the level must not be negative'],
  ['the feature must be known', {}, [up('other', 1)], 'the feature is not supported'],
  ['the controller must support a low level', { format: 1 }, [down('format', 0)], 'the supported levels are 1 to 6'],
  ['the controller must support a high level', {}, [up('format', 7)], 'the supported levels are 1 to 6'],
  ['a stopped broker must support a high level', {}, [up('format', 6)], 'broker 2 supports only 1 to 5'],
  ['a stopped broker must support a low level', { plain: 1 }, [down('plain', 0)], 'broker 2 supports only 1'],
  ['a feature without dependencies is enabled', {}, [up('plain', 1)], { plain: 1 }],
  [
    'one unmet dependency rejects all updates',
    { format: 3 },
    [up('plain', 1), up('extra', 1)],
    'it requires format at level 4',
  ],
  ['a dependency that is not finalized is unmet', {}, [up('extra', 1)], 'it requires format at level 4'],
  ['the same request can meet a dependency', { format: 3 }, [up('extra', 2), up('format', 4)], { format: 4, extra: 2 }],
]
for (const [rule, before, updates, outcome] of UPDATES) {
  test(rule, () => {
    const plan = planUpdateFeatures(imageOf(before), updates, SUPPORTED)
    const { name, level } = updates.at(-1)!
    if (typeof outcome === 'string')
      return assert.deepEqual(
        plan,
        new ProtocolError('INVALID_UPDATE_VERSION', `Cannot set feature ${name} to level ${level}: ${outcome}`),
      )
    const puts = [{ key: FEATURES_KEY, value: encodeFeatures(new Map(Object.entries(outcome ?? {}))) }]
    const sets = outcome === null ? [] : [{ ifRevision: [{ key: FEATURES_KEY, revision: 17 }], puts, deletes: [] }]
    assert.deepEqual(plan, { sets, success: null })
  })
}

test('the first levels are written only if there is still no document', () => {
  const plan = planUpdateFeatures(imageOf({}, -1), [up('plain', 1)], SUPPORTED)
  assert.deepEqual('sets' in plan && plan.sets[0]!.ifRevision, [{ key: FEATURES_KEY, revision: 0 }])
})

test('a broker that does not list a feature supports only level 0', () => {
  const image = { ...imageOf({ plain: 1 }), supports: new Map() }
  assert.match(String(planUpdateFeatures(image, [up('plain', 2)], SUPPORTED)), /broker 1 supports only 0$/)
  assert.ok('sets' in planUpdateFeatures(image, [down('plain', 0)], SUPPORTED))
})
