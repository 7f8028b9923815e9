import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { METADATA_FEATURE, SUPPORTED_FEATURES } from '@ottla/metadata'
import { documentationOf } from './documentation.ts'
import { isDynamic } from './dynamic-config.ts'
import {
  BROKER_DYNAMIC_ONLY_KEYS,
  BROKER_KEYS,
  CLIENT_METRICS_RESOURCE_KEYS,
  GROUP_RESOURCE_KEYS,
  LINK_RESOURCE_KEYS,
  TOPIC_KEYS,
} from './tables.ts'
import { reasonIgnored, reasonRejected } from './unsupported.ts'
import { violation } from './values.ts'

test('the default value of every setting passes validation', () => {
  for (const table of [
    BROKER_KEYS,
    TOPIC_KEYS,
    GROUP_RESOURCE_KEYS,
    CLIENT_METRICS_RESOURCE_KEYS,
    BROKER_DYNAMIC_ONLY_KEYS,
  ]) {
    for (const key of table.values()) {
      if (key.defaultValue !== null) assert.equal(violation(key, key.defaultValue), null, key.name)
    }
  }
})

test('every config synonym refers to a defined setting', () => {
  for (const key of TOPIC_KEYS.values())
    for (const { name } of key.brokerSynonyms) assert.ok(BROKER_KEYS.has(name), name)
  for (const key of GROUP_RESOURCE_KEYS.values()) {
    for (const name of [key.defaultFrom, key.minFrom, key.maxFrom]) {
      if (name !== undefined) assert.ok(BROKER_KEYS.has(name), name)
    }
  }
})

test('every setting that is stored in the metadata declares a supported level of ottla.metadata', () => {
  const { minVersion, maxVersion } = SUPPORTED_FEATURES.find(({ name }) => name === METADATA_FEATURE)!
  const tables = [
    BROKER_DYNAMIC_ONLY_KEYS,
    TOPIC_KEYS,
    GROUP_RESOURCE_KEYS,
    CLIENT_METRICS_RESOURCE_KEYS,
    LINK_RESOURCE_KEYS,
  ]
  const dynamic = BROKER_KEYS.values().filter((key) => key.updateMode !== 'read-only' && isDynamic(key))
  const stored = [...dynamic, ...tables.flatMap((table) => [...table.values()])]
  const undeclared = stored.filter(({ level }) => level === undefined || level < minVersion || level > maxVersion)
  assert.deepEqual(
    undeclared.map(({ name }) => name),
    [],
    'See "Feature levels" in packages/config/README.md',
  )
})

test('a broker setting needs the same level as the topic or group setting whose default it provides', () => {
  for (const key of [...TOPIC_KEYS.values(), ...GROUP_RESOURCE_KEYS.values()]) {
    for (const name of [...key.brokerSynonyms.map((synonym) => synonym.name), key.defaultFrom ?? '']) {
      const level = BROKER_KEYS.get(name)?.level
      if (level !== undefined) assert.equal(level, key.level, name)
    }
  }
})

test('every known setting is either documented or explicitly rejected', () => {
  const brokerKeys = [...BROKER_KEYS.keys(), ...BROKER_DYNAMIC_ONLY_KEYS.keys()]
  const accepted = brokerKeys.filter((name) => reasonRejected(name, 'x') === null)
  const names = { broker: accepted, topic: TOPIC_KEYS.keys(), group: GROUP_RESOURCE_KEYS.keys() }
  for (const [kind, all] of Object.entries(names)) {
    for (const name of all) assert.ok(documentationOf(kind, { name, value: 'x' }), name)
  }
  assert.equal(documentationOf('topic', { name: 'no.such.key', value: 'x' }), null)
  assert.equal(documentationOf('no kind', { name: 'listeners', value: 'x' }), null)
})

test('every broker setting is either read by the code or has a documented reason for having no effect', () => {
  const code = ['broker/src', 'config/src', 'base/src/network/tls'].flatMap((path) => {
    const folder = new URL(`../../${path}/`, import.meta.url)
    const names = readdirSync(folder, { recursive: true, encoding: 'utf8' })
    const read = names.filter((name) => /\.ts$/.test(name) && !/test\.ts$|^(testing|broker-keys|doc|unsup)/.test(name))
    return read.map((name) => readFileSync(new URL(name, folder), 'utf8'))
  })
  const texts = new Set(code.flatMap((text) => Array.from(text.matchAll(/'([a-z][\w.]+)'/g), ([, name]) => name!)))
  // This covers names that are built from a prefix, such as `${prefix}.num.partitions`.
  const joined = code
    .flatMap((text) => Array.from(text.matchAll(/`((?:[a-z.]|\$\{[\w.]+\})+\.[a-z.]+)`/g), ([, name]) => name!))
    .map((name) => new RegExp(`^${name.replaceAll('.', '\\.').replace(/\$\{.+?\}/g, '.+')}$`))
  const isRead = (name: string): boolean => texts.has(name) || joined.some((pattern) => pattern.test(name))
  const unread = [...BROKER_KEYS.keys()].filter((name) => {
    const ofTopics = TOPIC_KEYS.values().some(
      (key) => isRead(key.name) && key.brokerSynonyms.some((one) => one.name === name),
    )
    return !isRead(name) && !ofTopics && reasonRejected(name, 'x') === null && reasonIgnored(name, 'x') === null
  })
  assert.deepEqual(unread, [])
})
