import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { loadConfig } from '@ottla/config'
import { configKey, emptyImage, type MetadataImage } from '@ottla/metadata'
import { clusterImage } from '../testing/plan-image.ts'
import { CurrentImage, logBrokerChanges } from './current-image.ts'

function levelsAfter(before: MetadataImage, image: MetadataImage): string[] {
  const logger = new MemoryLogger()
  logBrokerChanges({ before, image, ownId: 1 }, logger)
  return logger.lines.map(({ level }) => level)
}

test('logs a warning when another broker fails, but not when it shuts down cleanly', () => {
  const [before, after] = [clusterImage([{}]), clusterImage([{}], { fenced: [2] })]
  assert.deepEqual(levelsAfter(before, after), ['info'])
  assert.deepEqual(levelsAfter({ ...before, sessions: after.sessions }, after), ['warn'])
  assert.deepEqual(levelsAfter(after, before), ['info'])
})

/** Broker 1 has a retention of 5 ms in its file. Each call of `publish` makes a new revision, from 21. */
function currentOfFirst() {
  const logger = new MemoryLogger()
  const { config } = loadConfig({ overrides: { 'node.id': '1', 'log.retention.ms': '5' } })
  const current = new CurrentImage({ config, features: [], incarnation: 'a', clock: new FakeTime(), logger })
  let image = { ...clusterImage([{}], { hosts: 'abc' }), features: emptyImage.features }
  const publish = (changes: Partial<MetadataImage>): void => {
    image = { ...image, ...changes, revision: image.revision + 1 }
    current.publish(image)
  }
  const reports = () => logger.lines.filter(({ fields }) => fields['task'] === 'defaults-differ')
  return { current, publish, reports }
}

/** The brokers from 2 on. A broker of 2.0.0 has published nothing. */
function supportsOf(...all: (Record<string, string> | null)[]): Pick<MetadataImage, 'supports'> {
  const entries = all.map((settings, index) => {
    const defaults = settings && { defaults: new Map(Object.entries(settings)) }
    return [index + 2, { incarnation: 'b', ranges: new Map(), ...defaults }] as const
  })
  return { supports: new Map(entries) }
}

function dynamicOf(name: string, retentionMs: string): Pick<MetadataImage, 'configs'> {
  const values = new Map([['log.retention.ms', retentionMs]])
  return { configs: new Map([[configKey('broker', name), { values, revision: 1 }]]) }
}

test('the settings are replaced only when a value changes, and the settings revision says when that was', () => {
  const { current, publish } = currentOfFirst()
  const longer = { 'log.retention.ms': '9' }
  // biome-ignore format: a table
  const steps: [changes: Partial<MetadataImage>, retentionMs: number, settingsRevision: number][] = [
    [supportsOf({ 'log.retention.ms': '5' }), 5, 0],
    [supportsOf(longer), 9, 22],
    [supportsOf(longer, longer), 9, 22],
    [supportsOf(null), 9, 22],
    [supportsOf(), 5, 25],
    [dynamicOf('', '6'), 6, 26],
    [dynamicOf('', '7'), 7, 27],
    [dynamicOf('1', '8'), 8, 28],
    [dynamicOf('1', '3'), 3, 29],
  ]
  for (const [changes, retentionMs, settingsRevision] of steps) {
    const [config, revision] = [current.config, current.settingsRevision]
    publish(changes)
    assert.deepEqual(
      [current.config.int('log.retention.ms'), current.settingsRevision, current.config === config],
      [retentionMs, settingsRevision, revision === settingsRevision],
    )
  }
  const topic = current.image.topicsById.values().next().value!
  const topics = [
    { ...topic, id: 'altered', createdRevision: 1, revision: 30 },
    { ...topic, id: 'new', revision: 31 },
  ]
  publish({ topicsById: new Map(topics.map((one) => [one.id, one])) })
  assert.equal(current.settingsRevision, 30)
})

test('different defaults are reported once with their hosts, and so is their end', () => {
  const { publish, reports } = currentOfFirst()
  const compacting = { 'log.retention.ms': '5', 'log.cleanup.policy': 'compact' }
  for (const others of [[{ 'log.retention.ms': '5' }], [{}, {}], [{}, {}], [compacting], []])
    publish(supportsOf(...others))
  assert.deepEqual(
    reports().map(({ level, message }) => `${level} ${message.replace(/^.*?: |\. Give.*/g, '')}`),
    [
      'warn log.retention.ms=5 on broker 1 (a), but no log.retention.ms on broker 2 (b), 3 (c), so the safer default holds on all',
      'warn log.cleanup.policy=compact on broker 2 (b), but no log.cleanup.policy on broker 1 (a), so the safer log.cleanup.policy="" holds on all',
      'info The defaults of all brokers agree',
    ],
  )
})
