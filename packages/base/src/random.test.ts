import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { type Random, randomUuid, seededRandom, systemRandom } from './random.ts'

const DRAWS = 20_000

for (const [name, random] of [
  ['systemRandom', systemRandom],
  ['seededRandom', seededRandom('a seed')],
] as [string, Random][]) {
  describe(name, () => {
    test('floats are uniformly distributed in [0, 1)', () => {
      const counts = new Array<number>(10).fill(0)
      for (let draw = 0; draw < DRAWS; draw++) counts[Math.floor(random.float() * 10)]!++
      // The tolerance is six standard deviations, so the test fails by chance less than once in a hundred million runs.
      for (const count of counts) assert.ok(Math.abs(count - DRAWS / 10) < 6 * Math.sqrt(DRAWS * 0.09), counts.join())
      assert.equal(counts.length, 10)
    })

    test('random integers stay within the range and include its lowest and highest values', () => {
      const seen = new Set<number>()
      for (let draw = 0; draw < 1_000; draw++) seen.add(random.below(3))
      assert.deepEqual([...seen].sort(), [0, 1, 2])
      assert.equal(random.below(1), 0)
      assert.throws(() => random.below(0), /out of range/)
    })

    test('returns the requested number of random bytes, covering all byte values', () => {
      const bytes = random.bytes(10_000)
      assert.equal(bytes.length, 10_000)
      assert.equal(new Set(bytes).size, 256)
      assert.equal(random.bytes(0).length, 0)
    })
  })
}

describe('seededRandom', () => {
  test('generates the same numbers for the same seed on every machine, and different numbers for a different seed', () => {
    const random = seededRandom(42)
    assert.deepEqual([random.below(1_000_000), random.below(1_000_000)], [99_585, 118_872])
    assert.equal(random.bytes(2).toString('hex'), 'a17e')
    assert.notEqual(seededRandom(43).float(), seededRandom(42).float())
    assert.notEqual(seededRandom(-42).float(), seededRandom(42).float())
  })
})

describe('randomUuid', () => {
  test('generates a version 4 UUID in the text form that Kafka accepts', () => {
    const random = seededRandom(1)
    for (let draw = 0; draw < 2_000; draw++) {
      const text = randomUuid(random)
      assert.equal(text.length, 22)
      assert.notEqual(text[0], '-')
      const bytes = Buffer.from(text, 'base64url')
      assert.deepEqual([bytes.length, bytes[6]! >> 4, bytes[8]! >> 6], [16, 4, 2])
      assert.equal(bytes.toString('base64url'), text)
    }
  })
})
