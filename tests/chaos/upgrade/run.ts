/**
 * Manual mixed-version test: `npm run interop -- upgrade [REVISION]`. Installs that revision, by default the last
 * release, and runs three of its brokers on one etcd under load. All brokers are upgraded to this version, downgraded,
 * and upgraded again. Then the metadata level is raised, and a broker of the old revision must fail to start.
 */
import assert from 'node:assert/strict'
import { METADATA_FEATURE, SUPPORTED_FEATURES } from '@ottla/metadata'
import { assertAtLeast } from '../../support/least-work.ts'
import { OTTLA } from '../../support/processes.ts'
import { commandOf, releases } from '../../support/releases.ts'
import { UpgradeFixture } from './upgrade-fixture.ts'

const HIGHEST = SUPPORTED_FEATURES.find(({ name }) => name === METADATA_FEATURE)!.maxVersion

const print = (text: string): void => void process.stdout.write(`${text}\n`)

async function stepAll(mixed: UpgradeFixture, ottla: string, what: string): Promise<void> {
  for (const id of await mixed.inOrder()) {
    await mixed.become(id, { ottla })
    print(`broker ${id} is ${what}; no acknowledgement for ${mixed.load.takeLongestGapMs()} ms at most`)
  }
}

/** Performs a rolling upgrade. The metadata level cannot be raised until all brokers run this version. */
async function upgrade(mixed: UpgradeFixture): Promise<void> {
  for (const id of await mixed.inOrder()) {
    const rejection = await mixed.raise(HIGHEST)
    assert.equal(rejection?.error, 'INVALID_UPDATE_VERSION')
    print(`level ${HIGHEST} is rejected: ${rejection.message}`)
    await mixed.become(id)
    print(`broker ${id} is of this version; no acknowledgement for ${mixed.load.takeLongestGapMs()} ms at most`)
  }
  assert.equal(await mixed.raise(HIGHEST), null)
  assert.equal(await mixed.level(), HIGHEST)
  print(`level ${HIGHEST} is finalized`)
  await mixed.administrate()
}

async function assertStartFails(mixed: UpgradeFixture, ottla: string): Promise<void> {
  const [id] = await mixed.inOrder()
  await mixed.cluster.broker(id!).stop()
  const startError = await mixed.cluster.restart(id!, { ottla }).then(
    () => assert.fail(`broker ${id} of the other revision starts at level ${HIGHEST}`),
    (error: { errors?: string }) => error.errors ?? String(error),
  )
  print(`broker ${id} of the other revision fails to start: ${startError.trim().split('\n').at(0)}`)
  await mixed.cluster.restart(id!, { ottla: OTTLA })
}

async function main(revision = releases().at(-1)!.commit): Promise<void> {
  const other = await commandOf(revision)
  print(`installed ${revision}`)
  await using mixed = await UpgradeFixture.start(other)
  try {
    const before = await mixed.level()
    await stepAll(mixed, OTTLA, 'of this version')
    await stepAll(mixed, other, `of ${revision} again`)
    assert.equal(await mixed.level(), before)
    if (before !== HIGHEST) {
      await upgrade(mixed)
      await assertStartFails(mixed, other)
    }
    const count = await mixed.finish()
    assertAtLeast(100, { 'acknowledged records of librdkafka': count - mixed.load.acknowledged.length })
    print(`all ${count} acknowledged records are stored once and in order`)
  } catch (error) {
    throw new Error(`The brokers' logs are\n${mixed.cluster.logs}`, { cause: error })
  }
}

await main(process.argv[2])
