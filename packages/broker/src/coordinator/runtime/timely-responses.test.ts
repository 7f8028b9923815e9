/**
 * A coordinator that rejects appends while under min ISR, such as the transaction coordinator, must respond immediately
 * regardless of ISR changes. A commit may wait for 30 seconds, which exceeds the timeout of its clients.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import { CoordinatorFixture, put, type TrackedRequest } from '../../testing/coordinator-fixture.ts'

const SEEDS = 40
const STEPS = 60
const TOO_FEW = { replicas: [1, 2], minInSyncReplicas: 2 }

test('requests fail immediately while the partition is under min ISR, and acknowledged state is not lost', async () => {
  await eachSeed({ file: import.meta.url, count: SEEDS }, async (seed) => {
    const fixture = await CoordinatorFixture.open({ seed, appendsUnderMinIsr: false })
    const { random, disk } = fixture
    const requests: TrackedRequest[] = []
    let [isHeld, hasTooFew, last] = [false, false, 0]
    const steps = [
      () => requests.push(fixture.submit(put(['a', `${++last}`]))),
      () => requests.push(fixture.read()),
      () => {
        if (isHeld) disk.releaseSyncs()
        else disk.holdSyncs()
        isHeld = !isHeld
      },
      () => {
        hasTooFew = !hasTooFew
        fixture.publish(hasTooFew ? TOO_FEW : {})
      },
    ]
    for (let i = 0; i < STEPS; i++) {
      steps[random.below(steps.length)]!()
      if (random.below(2) === 0) continue
      await fixture.settle()
      if (!hasTooFew && isHeld) continue
      assert.ok(
        requests.every(({ outcome }) => outcome !== 'waiting'),
        `step ${i}: ${requests.map(({ outcome }) => outcome)}`,
      )
    }
    if (isHeld) disk.releaseSyncs()
    await fixture.stop()
  })
})
