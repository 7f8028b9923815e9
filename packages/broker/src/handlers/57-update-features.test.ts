import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeFeatures, FEATURES_KEY, SUPPORTED_FEATURES } from '@ottla/metadata'
import { errorName } from '@ottla/protocol'
import { call, type Denied } from '../testing/admin-fixture.ts'
import { type ControllerFixture, controllerFixture } from '../testing/controller-fixture.ts'
import { updateFeatures } from './57-update-features.ts'

const [UNKNOWN, UPGRADE, SAFE_DOWNGRADE, UNSAFE_DOWNGRADE] = [0, 1, 2, 3]
const ELR = 'eligible.leader.replicas.version'
const HIGHEST = SUPPORTED_FEATURES.find(({ name }) => name === 'ottla.metadata')!.maxVersion

type Level = readonly [feature: string, level: number, upgradeType?: number]

async function send(
  broker: ControllerFixture,
  levels: readonly Level[],
  options: { version?: number; validateOnly?: boolean; denied?: Denied } = {},
) {
  const { version = 2, validateOnly = false, denied = [] } = options
  const featureUpdates = levels.map(([feature, maxVersionLevel, upgradeType = UPGRADE]) => ({
    feature,
    maxVersionLevel,
    ...(version === 0 ? { allowDowngrade: upgradeType !== UPGRADE } : { upgradeType }),
  }))
  const request = { featureUpdates, ...(version === 0 ? {} : { validateOnly }) }
  return await call(updateFeatures({ controllerAs: () => broker.client }), { version, request, denied })
}

async function errorOf(...args: Parameters<typeof send>): Promise<string> {
  return errorName((await send(...args)).errorCode)
}

/** Starts a broker in a cluster that was formatted with the given feature levels. */
async function formatted(levels: { readonly [name: string]: number }): Promise<ControllerFixture> {
  const broker = await controllerFixture()
  const value = encodeFeatures(new Map(Object.entries(levels)))
  const outcome = await broker.store.commit({ ifRevision: [], puts: [{ key: FEATURES_KEY, value }], deletes: [] })
  assert.ok(outcome.type === 'committed')
  await broker.watcher.reached(outcome.revision)
  return broker
}

const levelsOf = (broker: ControllerFixture) => Object.fromEntries(broker.image().features.levels)

for (const version of [0, 1, 2]) {
  test(`version ${version} upgrades a cluster that was formatted before feature levels were introduced`, async () => {
    await using broker = await formatted({ 'metadata.version': 29 })
    const { epoch } = broker.image().features
    const updates = [['group.version', 1] as const, [ELR, 1] as const]
    const { errorCode, errorMessage, results } = await send(broker, updates, { version })
    assert.deepEqual([errorCode, errorMessage], [0, null])
    const named = results.map(({ feature, errorCode }) => [feature, errorCode])
    assert.deepEqual(
      named,
      version <= 1
        ? [
            ['group.version', 0],
            [ELR, 0],
          ]
        : [],
    )
    assert.deepEqual(levelsOf(broker), { 'metadata.version': 29, 'group.version': 1, [ELR]: 1 })
    assert.ok(broker.image().features.epoch > epoch)
  })
}

test('disabling a feature requires a downgrade, and removes the feature’s finalized level', async () => {
  for (const type of [SAFE_DOWNGRADE, UNSAFE_DOWNGRADE]) {
    await using broker = await controllerFixture()
    assert.equal(await errorOf(broker, [['group.version', 0]]), 'INVALID_UPDATE_VERSION')
    assert.equal(await errorOf(broker, [['group.version', 0, type]]), 'NONE')
    assert.deepEqual(levelsOf(broker), {
      'metadata.version': 33,
      'share.version': 2,
      'streams.version': 1,
      'transaction.version': 2,
      'ottla.metadata': HIGHEST,
      [ELR]: 1,
    })
    assert.equal(await errorOf(broker, [['group.version', 1, type]]), 'INVALID_UPDATE_VERSION')
    assert.equal(await errorOf(broker, [['group.version', 1]]), 'NONE')
  }
})

test('UpdateFeatures version 0 rejects a downgrade, as in Kafka', async () => {
  await using broker = await controllerFixture()
  const pending = errorOf(broker, [['group.version', 0, SAFE_DOWNGRADE]], { version: 0 })
  assert.equal(await pending, 'INVALID_UPDATE_VERSION')
})

const REJECTED: readonly Level[] = [
  ['no.such.feature', 1],
  ['no.such.feature', 0, SAFE_DOWNGRADE],
  ['kraft.version', 0, SAFE_DOWNGRADE],
  ['group.version', 2],
  ['group.version', -1, SAFE_DOWNGRADE],
  ['group.version', 1, UNKNOWN],
  ['group.version', 1, 4],
  ['group.version', 1, -1],
  ['metadata.version', 34],
  ['metadata.version', 32, UNSAFE_DOWNGRADE],
  ['metadata.version', 6, UNSAFE_DOWNGRADE],
  ['metadata.version', 22, SAFE_DOWNGRADE],
  ['metadata.version', 22, UNSAFE_DOWNGRADE],
  ['ottla.metadata', HIGHEST + 1],
  ['ottla.metadata', 5, SAFE_DOWNGRADE],
  ['ottla.metadata', 3, SAFE_DOWNGRADE],
  ['ottla.metadata', 1, UNSAFE_DOWNGRADE],
]

for (const rejected of REJECTED) {
  test(`the update ${rejected.join(' ')} is rejected, and fails the rest of the request`, async () => {
    await using broker = await controllerFixture()
    const { features } = broker.image()
    const { errorCode, errorMessage, results } = await send(broker, [[ELR, 0, SAFE_DOWNGRADE], rejected], {
      version: 1,
    })
    assert.equal(errorName(errorCode), 'INVALID_UPDATE_VERSION')
    assert.ok(errorMessage!.includes(`${rejected[0]} to level ${rejected[1]}`))
    assert.deepEqual([results, broker.image().features], [[], features])
  })
}

test('an upgrade to a Kafka release finalizes all of its features except kraft.version', async () => {
  await using broker = await formatted({ 'metadata.version': 22 })
  const release = { 'metadata.version': 33, [ELR]: 1, 'group.version': 1, 'share.version': 2, 'transaction.version': 2 }
  for (const level of [-1, 2])
    assert.equal(
      await errorOf(broker, [...Object.entries(release), ['kraft.version', level]]),
      'INVALID_UPDATE_VERSION',
    )
  assert.equal(await errorOf(broker, [['kraft.version', 1]]), 'INVALID_UPDATE_VERSION')
  assert.equal(await errorOf(broker, [...Object.entries(release), ['kraft.version', 1]]), 'NONE')
  const { levels } = broker.image().features
  for (const [name, level] of Object.entries(release)) assert.equal(levels.get(name), level, name)
  assert.equal(levels.has('kraft.version'), false)
})

test('a feature’s dependency can be satisfied by another update in the same request', async () => {
  await using broker = await formatted({ 'metadata.version': 22 })
  assert.equal(await errorOf(broker, [[ELR, 1]]), 'INVALID_UPDATE_VERSION')
  assert.equal(
    await errorOf(broker, [
      [ELR, 1],
      ['metadata.version', 23],
    ]),
    'NONE',
  )
  assert.deepEqual(levelsOf(broker), { 'metadata.version': 23, [ELR]: 1 })
})

test('the last level wins for a feature that is listed twice', async () => {
  await using broker = await controllerFixture()
  const [good, bad]: Level[] = [
    ['group.version', 1],
    ['group.version', 5],
  ]
  assert.equal(await errorOf(broker, [bad!, good!]), 'NONE')
  assert.equal(await errorOf(broker, [good!, bad!]), 'INVALID_UPDATE_VERSION')
})

test('no-op, validate-only and unauthorized feature updates are not persisted', async () => {
  await using broker = await controllerFixture()
  const { revision } = broker.image()
  const off: readonly Level[] = [['group.version', 0, SAFE_DOWNGRADE]]
  assert.equal(await errorOf(broker, [['group.version', 1, SAFE_DOWNGRADE]]), 'NONE')
  assert.equal(await errorOf(broker, []), 'NONE')
  assert.equal(await errorOf(broker, off, { validateOnly: true }), 'NONE')
  assert.equal(await errorOf(broker, [['group.version', 2]], { validateOnly: true }), 'INVALID_UPDATE_VERSION')
  const denied: Denied = [['alter', 'cluster', 'kafka-cluster']]
  assert.equal(await errorOf(broker, off, { denied }), 'CLUSTER_AUTHORIZATION_FAILED')
  assert.equal(broker.image().revision, revision)
})
