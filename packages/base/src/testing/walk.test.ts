import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eachWalk } from './walk.ts'

test('a failed check reports its seed, and the possible steps that led to it', async () => {
  const walking = eachWalk({ file: import.meta.url, count: 1 }, async (walk) => {
    let sum = 0
    const steps = { add: () => (sum += walk.pick([2])), impossible: () => false }
    await walk.take(50, steps, () => assert.ok(sum < 4, 'Too much'))
  })
  await assert.rejects(walking, /Too much\s+after these steps:\s+the walk begins(\s+add, 2){2}\s+replay: TEST_SEED=/)
})
