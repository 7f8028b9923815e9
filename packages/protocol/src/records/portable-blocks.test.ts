/** Holds the portable codecs against the native modules. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import * as lz4 from 'lz4-napi'
import * as snappy from 'snappy'
import { PORTABLE_LZ4, PORTABLE_SNAPPY } from './portable-blocks.ts'

const CODECS = [
  { name: 'lz4', native: lz4, portable: PORTABLE_LZ4, firstDamaged: 4 },
  { name: 'snappy', native: snappy, portable: PORTABLE_SNAPPY, firstDamaged: 0 },
]

function blocks(): Buffer[] {
  const random = seededRandom('blocks')
  const words = Array.from({ length: 20 }, () => random.bytes(1 + random.below(40)))
  const text = (size: number) =>
    Buffer.concat(
      Array.from({ length: size }, () => words[random.below(20)]!),
      size,
    )
  return [1, 12, 13, 61, 300, 5_000, 65_536].flatMap((size) => [random.bytes(size), Buffer.alloc(size, 7), text(size)])
}

function outcomeOf(act: () => unknown): unknown {
  try {
    return act()
  } catch {
    return 'rejected'
  }
}

for (const { name, native, portable, firstDamaged } of CODECS) {
  test(`the portable and the native ${name} codec read each other's blocks`, () => {
    for (const block of blocks()) {
      assert.deepEqual(portable.uncompressSync(native.compressSync(block)), block)
      assert.deepEqual(native.uncompressSync(portable.compressSync(block)), block)
    }
  })

  test(`the portable ${name} codec treats a damaged block as the native one does`, () => {
    const random = seededRandom(name)
    for (const block of blocks().filter(({ length }) => length <= 5_000)) {
      for (let round = 0; round < 100; round++) {
        const whole = Buffer.from(native.compressSync(block))
        const at = firstDamaged + random.below(whole.length - firstDamaged)
        const damaged = round % 4 === 0 ? whole.subarray(0, at) : whole.fill(random.below(128), at, at + 1)
        const expected = outcomeOf(() => native.uncompressSync(damaged))
        assert.deepEqual(
          outcomeOf(() => portable.uncompressSync(damaged)),
          expected,
          damaged.toString('hex'),
        )
      }
    }
  })
}
