/** Provokes the crash that packages/base/src/off-heap.ts avoids. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { REPOSITORY, run } from '../support/processes.ts'

/** Each round optimizes a new function, which a garbage collection then deoptimizes. Large buffers make one due. */
const PROGRAM = `
  const { allocateOffHeap } = require('./packages/base/src/off-heap.ts')
  const bytes = Buffer.from([0, 0, 0, 1])
  function allocate(bytesMax) { globalThis.garbage = Buffer.allocUnsafeSlow(Math.floor(Math.random() * bytesMax)) }
  %NeverOptimizeFunction(allocate)
  for (let round = 0; round < 40; round++) {
    const work = eval('/*' + round + '*/' + ((shortLived, count, bytesMax) => {
      const kept = [shortLived?.value]
      for (let i = 0; i < count; i++) {
        const small = allocateOffHeap(4)
        allocate(bytesMax)
        kept.push({ result: bytes.copy(small, 0, 0, 4) })
      }
    }))
    let shortLived = Object.assign(Object.create({}), { value: 1 });
    %PrepareFunctionForOptimization(work)
    work(shortLived, 1000, 0)
    work(null, 1, 0);
    %OptimizeFunctionOnNextCall(work)
    work(shortLived, 1, 0)
    shortLived = null
    work(null, 60, 2 ** (20 + (round % 8)))
  }`

test('a garbage collection during a copy into a small buffer does not abort the process', async () => {
  const args = ['--allow-natives-syntax', '--eval', PROGRAM]
  const { exitCode, errors } = await run(process.execPath, args, { cwd: REPOSITORY })
  assert.equal(exitCode, 0, errors)
})
