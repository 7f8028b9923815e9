import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TOPIC_KEYS } from '@ottla/config'
import { clusterImage } from '../../testing/plan-image.ts'
import { checkSettingLevels } from './setting-levels.ts'

type Values = { readonly [name: string]: string }

const DISKLESS = 'diskless.enable'
const LEVEL_3 = { 'remote.storage.enable': 'true' }
const LEVEL_4 = { [DISKLESS]: 'true' }
const LEVEL_6 = { 'audit.trail': 'x' }

// biome-ignore format: a table
const CHANGES: [rule: string, level: number, before: Values, after: Values, missing: [name: string, level: number] | null][] = [
  ['a setting is accepted at its level', 4, {}, LEVEL_4, null],
  ['a setting is accepted above its level', 5, {}, LEVEL_4, null],
  ['a setting is rejected below its level', 3, {}, LEVEL_4, ['diskless.enable', 4]],
  ['a change from the default is rejected below its level', 3, { [DISKLESS]: 'false' }, LEVEL_4, [DISKLESS, 4]],
  ['a default needs no level', 1, LEVEL_4, { [DISKLESS]: 'false' }, null],
  ["Kafka's basis of retention needs no level", 1, {}, { 'retention.time.basis': 'timestamp' }, null],
  ['a default in another spelling needs no level', 1, {}, { 'diskless.enable': 'FALSE' }, null],
  ['an unchanged value needs no level', 3, LEVEL_6, { ...LEVEL_6, ...LEVEL_3 }, null],
  ['an unchanged value excuses no other setting', 2, LEVEL_6, { ...LEVEL_6, ...LEVEL_3 }, ['remote.storage.enable', 3]],
  ['a removal needs no level', 1, LEVEL_6, {}, null],
  ['the highest missing level is named', 2, {}, { ...LEVEL_3, ...LEVEL_6, ...LEVEL_4 }, ['audit.trail', 6]],
]
for (const [rule, level, before, after, missing] of CHANGES) {
  test(rule, () => {
    const image = clusterImage([], { levels: { 'ottla.metadata': level } })
    const change = { before: new Map(Object.entries(before)), after: new Map(Object.entries(after)) }
    const check = () => checkSettingLevels(image, { ...change, keyOf: (name) => TOPIC_KEYS.get(name) })
    if (missing === null) return assert.doesNotThrow(check)
    const message = new RegExp(`^Cannot set ${missing[0]}: .* --set ottla.metadata=${missing[1]}$`)
    assert.throws(check, { error: 'UNSUPPORTED_VERSION', message })
  })
}
