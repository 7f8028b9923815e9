import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type OffsetRange, OffsetSet } from './offset-set.ts'
import { seededRandom } from './random.ts'
import { eachSeed } from './testing/seeds.ts'

const SIZE = 6_000
/** A base offset that is large enough to test offsets beyond 32 bits. */
const BASE = 2 ** 40

function runsOf(model: readonly boolean[], isIn: boolean): OffsetRange[] {
  const runs: { first: number; last: number }[] = []
  for (const [i, has] of model.entries()) {
    if (has !== isIn) continue
    if (model[i - 1] === isIn) runs.at(-1)!.last++
    else runs.push({ first: BASE + i, last: BASE + i })
  }
  return runs
}

test('contains exactly the offsets that were added and not removed, including after it is encoded and decoded in chunks', async () => {
  await eachSeed({ file: import.meta.url, count: 10 }, (seed) => {
    const random = seededRandom(seed)
    const [set, model] = [new OffsetSet(), new Array<boolean>(SIZE).fill(false)]
    for (let step = 0; step < 30; step++) {
      const earlier = set.clone()
      const firsts = Array.from({ length: random.below(200) }, () => random.below(SIZE)).sort((a, b) => a - b)
      const lengthOf = (): number => (random.below(500) === 0 ? random.below(1_500) : random.below(2))
      const ranges = firsts.map((first) => ({ first, last: Math.min(SIZE - 1, first + lengthOf()) }))
      for (const { first, last } of ranges) model.fill(true, first, last + 1)
      set.add(ranges.map(({ first, last }) => ({ first: BASE + first, last: BASE + last })))
      for (let from: number | null = 0; from !== null;) {
        const { bytes, next }: ReturnType<OffsetSet['encode']> = set.encode({ from, bytesMax: 600 })
        earlier.addSet(OffsetSet.decode(bytes))
        from = next
      }
      assert.deepEqual(earlier.runs(), runsOf(model, true))
      const start = random.below(4) === 0 ? random.below(SIZE / 2) : 0
      model.fill(false, 0, start)
      set.dropBelow(BASE + start)
      assert.deepEqual([...set.gapsIn({ first: BASE, last: BASE + SIZE - 1 })], runsOf(model, false))
      assert.deepEqual([set.size, set.runCount], [model.filter(Boolean).length, runsOf(model, true).length])
    }
  })
})
