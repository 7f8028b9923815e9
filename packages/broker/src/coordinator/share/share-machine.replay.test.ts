/** Tests that the pruned log restores the state, with random operations and with a state of the full size. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import type { SharePartitionState } from './share-partition-state.ts'
import { ACCEPTED, RELEASED, ShareMachineFixture } from './testing/share-machine-fixture.ts'

test('after any sequence of operations, replaying the pruned log restores the same states', async () => {
  await eachSeed({ file: import.meta.url, count: 200 }, (seed) => {
    const fixture = new ShareMachineFixture()
    const random = seededRandom(seed)
    const epochs = [1, 1]
    const some = [
      (partition: number) => fixture.initialize(++epochs[partition]!, random.below(9) - 1, partition),
      (partition: number) => fixture.delete(partition),
      (partition: number) => fixture.read(random.below(5), partition),
      () => fixture.fire('cold snapshots'),
      () => fixture.fire('old records'),
    ]
    for (let i = 0; i < 60; i++) {
      const partition = random.below(2)
      const firstOffset = random.below(30)
      const batch = { firstOffset, lastOffset: firstOffset + random.below(5), deliveryState: 2 * random.below(3) }
      const batches = [{ ...batch, deliveryCount: 1 + random.below(3) }]
      if (random.below(2) === 0) fixture.write({ startOffset: random.below(10) - 1, batches }, partition)
      else some[random.below(some.length)]!(partition)
      const before = [fixture.summary(0), fixture.summary(1)]
      if (random.below(4) === 0) fixture.load()
      assert.deepEqual([fixture.summary(0), fixture.summary(1)], before)
    }
  })
})

test('a state that is too large for one record is split across several records, and survives pruning and failovers', () => {
  const fixture = new ShareMachineFixture()
  fixture.initialize(1, 0)
  const [writes, runs] = [40, 5_000]
  for (let write = 0; write < writes; write++) {
    // Each write acknowledges non-contiguous offsets across the whole partition.
    const offsets = Array.from({ length: runs }, (_, i) => 1 + 2 * (i * writes + write))
    fixture.write({ startOffset: 0, batches: offsets.map((at) => ({ ...ACCEPTED, firstOffset: at, lastOffset: at })) })
    assert.ok(fixture.log.every(({ record }) => record.value!.length < 600_000))
    fixture.fire('old records')
    if (write % 13 === 0) fixture.load()
  }
  assert.ok(fixture.log.length < 20, 'Old records are deleted')
  fixture.write({ startOffset: 0, batches: [{ ...RELEASED, firstOffset: 1, lastOffset: 2, deliveryCount: 3 }] })
  fixture.load()
  const { finished, batches } = fixture.summary() as SharePartitionState
  assert.deepEqual([finished.size, batches.map(({ firstOffset }) => firstOffset)], [writes * runs, [2]])
})
