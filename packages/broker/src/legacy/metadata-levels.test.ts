import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeFeatures, emptyImage, METADATA_FEATURE, type MetadataImage, SUPPORTED_FEATURES } from '@ottla/metadata'
import type { Acl } from '@ottla/protocol'
import { clusterImage } from '../testing/plan-image.ts'
import { checkGrantsNothing, raisedLevel, runningOldBrokers } from './metadata-levels.ts'

interface Stored {
  readonly level?: number
  readonly principals?: readonly string[]
  /** The highest level and the `super.users` that a broker has published. Brokers 1 and 2 run, and 3 is stopped. */
  readonly published?: { readonly [id: number]: readonly [highest: number, superUsers?: string] }
}

function imageOf({ level, principals = [], published = {} }: Stored): MetadataImage {
  const levels = { 'share.version': 1, ...(level && { [METADATA_FEATURE]: level }) }
  const supports = Object.entries(published).map(([id, [highest, superUsers]]) => {
    const protection = superUsers === undefined ? {} : { protection: new Map([['super.users', superUsers]]) }
    return [
      Number(id),
      { incarnation: '', ranges: new Map([[METADATA_FEATURE, [1, highest] as const]]), ...protection },
    ] as const
  })
  return {
    ...clusterImage([], { brokers: [1, 2, 3], sessions: [1, 2], levels }),
    clusterId: 'cluster',
    acls: new Map(principals.map((principal, id) => [`${id}`, { principal } as Acl])),
    supports: new Map(supports),
  }
}

test('only a cluster below level 6 is raised, and keeps the levels of its other features', () => {
  const after = (image: MetadataImage) =>
    raisedLevel(image, SUPPORTED_FEATURES).map(({ value }) => {
      const levels = decodeFeatures(value)
      return [levels.get(METADATA_FEATURE), levels.get('share.version'), levels.get('transaction.version')]
    })
  for (const stored of [{}, { level: 1 }, { level: 5 }]) assert.deepEqual(after(imageOf(stored)), [[6, 1, undefined]])
  for (const image of [imageOf({ level: 6 }), imageOf({ level: 7 }), emptyImage]) assert.deepEqual(after(image), [])
})

// biome-ignore format: a table
const WAITS: readonly [rule: string, Stored, awaited: number[]][] = [
  ['running brokers that lack the level', { level: 5, published: { 1: [5], 2: [6], 3: [5] } }, [1]],
  ['brokers that have published no levels', { published: { 1: [6] } }, [2]],
  ['no broker if only a stopped one lacks the level', { level: 4, published: { 1: [6], 2: [7], 3: [4] } }, []],
  ['no broker at level 6', { level: 6 }, []],
]
for (const [rule, stored, awaited] of WAITS) {
  test(`the raise waits for ${rule}`, () =>
    assert.deepEqual(runningOldBrokers(imageOf(stored), SUPPORTED_FEATURES), awaited))
}

// biome-ignore format: a table
const GRANTS: readonly [rule: string, Stored, superUsers: string[], named: string | null][] = [
  ['ACLs and super.users of users', { level: 5, principals: ['User:a', 'User:Group:b'], published: { 1: [6], 2: [6, 'User:root'] } }, ['User:root'], null],
  ['ACLs of groups', { level: 5, principals: ['Group:b', 'User:a', 'Group:a', 'Group:b'] }, [], 'Group:a, Group:b in ACLs'],
  ['a group in its own super.users', { principals: ['Group:a'] }, ['Group:b'], 'Group:a in ACLs; Group:b in super.users'],
  ['a group in the super.users of a running broker', { level: 5, published: { 2: [6, 'Group:a;User:root'] } }, [], 'Group:a in super.users'],
  ['a group that a stopped broker once had in super.users', { level: 5, published: { 3: [6, 'Group:a'] } }, [], null],
  ['groups that are in effect already', { level: 6, principals: ['Group:a'] }, ['Group:b'], null],
]
for (const [rule, stored, superUsers, named] of GRANTS) {
  test(`a broker ${named === null ? 'starts' : 'does not start'} with ${rule}`, () => {
    const check = () => checkGrantsNothing(imageOf(stored), { superUsers })
    if (named === null) assert.doesNotThrow(check)
    else assert.throws(check, { name: 'UnsupportedFeatureError', message: new RegExp(`take effect: ${named}\\. `) })
  })
}
