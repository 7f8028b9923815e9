/**
 * Three brokers of a release are upgraded under load, rolled back, and upgraded again. If the release has a lower
 * metadata level, that level is then raised, and a broker of the release must fail to start.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { METADATA_FEATURE, SUPPORTED_FEATURES } from '@ottla/metadata'
import { needs } from '../../support/debian.ts'
import { assertAtLeast } from '../../support/least-work.ts'
import { OTTLA } from '../../support/processes.ts'
import { commandOf, releases } from '../../support/releases.ts'
import { UpgradeFixture } from './upgrade-fixture.ts'

const HIGHEST = SUPPORTED_FEATURES.find(({ name }) => name === METADATA_FEATURE)!.maxVersion
const WITH_LOWER_LEVEL = '0.4.0'

async function raiseLevel(mixed: UpgradeFixture): Promise<void> {
  for (const id of await mixed.inOrder()) {
    assert.equal((await mixed.raise(HIGHEST))?.error, 'INVALID_UPDATE_VERSION')
    await mixed.become(id)
  }
  assert.equal(await mixed.raise(HIGHEST), null)
  assert.equal(await mixed.level(), HIGHEST)
  await mixed.administrate()
}

async function assertStartFails(mixed: UpgradeFixture, ottla: string): Promise<void> {
  const [id] = await mixed.inOrder()
  await mixed.cluster.broker(id!).stop()
  await assert.rejects(mixed.cluster.restart(id!, { ottla }), { errors: /ottla\.metadata/ })
  await mixed.cluster.restart(id!, { ottla: OTTLA })
}

const { name, commit } = IS_NIGHTLY ? releases().at(-1)! : releases().find(({ name }) => name === WITH_LOWER_LEVEL)!

test(`a cluster of ${name} can be rolled back until its metadata level is raised`, {
  ...(await needs('etcd-server', 'python3-confluent-kafka')),
}, async () => {
  const old = await commandOf(commit)
  await using mixed = await UpgradeFixture.start(old)
  try {
    const before = await mixed.level()
    for (const ottla of [OTTLA, old]) for (const id of await mixed.inOrder()) await mixed.become(id, { ottla })
    assert.equal(await mixed.level(), before)
    if (name === WITH_LOWER_LEVEL || before !== HIGHEST) {
      await raiseLevel(mixed)
      await assertStartFails(mixed, old)
    }
    const count = await mixed.finish()
    assertAtLeast(100, { 'acknowledged records of librdkafka': count - mixed.load.acknowledged.length })
  } catch (error) {
    throw new Error(`The brokers' logs are\n${mixed.cluster.logs}`, { cause: error })
  }
})
