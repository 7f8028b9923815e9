import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { documentationOf } from './documentation.ts'
import {
  BROKER_DYNAMIC_ONLY_KEYS,
  BROKER_KEYS,
  CLIENT_METRICS_RESOURCE_KEYS,
  GROUP_RESOURCE_KEYS,
  TOPIC_KEYS,
} from './tables.ts'
import { reasonIgnored, reasonRejected, reasonTopicSettingIgnored } from './unsupported.ts'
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

/** These files name settings in order to declare or document them, and read none. */
const DECLARATIONS = /test\.ts$|^(testing|pages|doc|unsup|services\.ts)|^(broker|ottla|topic)-keys/

function sourcesOf(...paths: string[]): string {
  return paths
    .flatMap((path) => {
      const folder = new URL(`../../${path}/`, import.meta.url)
      const names = readdirSync(folder, { recursive: true, encoding: 'utf8' })
      const read = names.filter((name) => name.endsWith('.ts') && !DECLARATIONS.test(name))
      return read.map((name) => readFileSync(new URL(name, folder), 'utf8'))
    })
    .join('\n')
}

/** Returns a test of whether the code has the name of a setting: as a string, as a template, or as a constant. */
function readerOf(code: string): (name: string) => boolean {
  const texts = new Set(Array.from(code.matchAll(/'([a-z][\w.]+)'/g), ([, name]) => name!))
  for (const file of ['ottla-keys.ts', 'topic-keys.ts']) {
    const declared = readFileSync(new URL(file, import.meta.url), 'utf8')
    for (const [, constant, name] of declared.matchAll(/^export const (\w+) = '(.+)'$/gm))
      if (new RegExp(`[({] ?${constant}\\b`).test(code)) texts.add(name!)
  }
  // Some names are built from a prefix, such as `${prefix}.num.partitions`. `${name}.ms` would match every duration.
  const joined = Array.from(code.matchAll(/`((?:[a-z.]|\$\{[\w.]+\})+\.[a-z.]+)`/g), ([, name]) => name!)
    .filter((name) => !/^\$\{[\w.]+\}\.[a-z]+$/.test(name))
    .map((name) => new RegExp(`^${name.replaceAll('.', '\\.').replace(/\$\{.+?\}/g, '.+')}$`))
  return (name) => texts.has(name) || joined.some((pattern) => pattern.test(name))
}

test('every broker and topic setting is either read by the code or has a documented reason for having no effect', () => {
  const isReadByBroker = readerOf(
    sourcesOf('broker/src', 'config/src', 'metadata/src', 'server/src', 'base/src/network/tls'),
  )
  // A service reads its settings without their prefix: `read.only` stands for `console.read.only`.
  const services = new Map(
    ['console', 'gateway', 'registry'].map((name) => [name, readerOf(sourcesOf(`${name}/src`, 'service/src'))]),
  )
  const isRead = (name: string): boolean => {
    const [prefix, ...rest] = name.split('.')
    return isReadByBroker(name) || services.get(prefix!)?.(rest.join('.')) === true
  }
  const defaultsOfTopics = [...TOPIC_KEYS.values()].flatMap((key) =>
    isRead(key.name) ? key.brokerSynonyms.map(({ name }) => name) : [],
  )
  const isUnread = (name: string): boolean =>
    !isRead(name) &&
    !defaultsOfTopics.includes(name) &&
    reasonRejected(name, 'x') === null &&
    reasonIgnored(name, 'x') === null
  const unreadOfTopics = [...TOPIC_KEYS.keys()].filter(
    (name) => !isRead(name) && reasonTopicSettingIgnored(name, 'x') === null,
  )
  assert.deepEqual([...BROKER_KEYS.keys()].filter(isUnread).concat(unreadOfTopics), [])
  for (const name of ['nothing.reads.this.ms', 'console.nothing.reads.this']) assert.ok(isUnread(name), name)
})
