import assert from 'node:assert/strict'
import { test } from 'node:test'
import { searchRate } from './rate-search.ts'

const OPTIONS = { rates: [250, 500, 1000, 2000, 4000, 8000, 16_000], p99MsMax: 50, bisections: 3 }

async function search(p99MsAt: (rate: number) => number, overloadedFrom = Number.POSITIVE_INFINITY) {
  const measure = async (rate: number) => ({ rate, p99Ms: p99MsAt(rate), isOverloaded: rate >= overloadedFrom })
  return await searchRate(measure, OPTIONS)
}

test('finds the highest rate that meets the latency limit, to within 10%', async () => {
  for (const limit of [260, 700, 1000, 5000]) {
    const { rate } = (await search((rate) => (rate <= limit ? 10 : 1000))).highest!
    assert.ok(rate <= limit && rate > limit * 0.9, `${rate} for ${limit}`)
  }
})

test('if no rate meets the latency limit, still records the latency curve from the lowest rate up to saturation', async () => {
  const { highest, curve } = await search((rate) => rate)
  assert.equal(highest, null)
  assert.deepEqual(
    curve.map(({ p99Ms }) => p99Ms),
    [250, 500, 1000],
  )
})

test('rejects a rate that the system cannot sustain even if latency is low, and searches only the given range of rates', async () => {
  assert.equal((await search(() => 1, 2001)).highest?.rate, 2000)
  assert.equal((await search(() => 1)).highest?.rate, 16_000)
})

test('a single latency spike does not lower the reported maximum rate', async () => {
  const stalls = new Set([8000])
  const { highest } = await search((rate) => (stalls.delete(rate) ? 80 : rate <= 8000 ? 10 : 1000))
  assert.equal(highest?.rate, 8000)
})
