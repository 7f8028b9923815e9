import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import { Events } from './events.ts'
import { runSeed } from './seed-run.ts'

const SEEDS = 120
/**
 * These events occur in about one in 20 seeds. All other events occur at least ten times in 100 seeds, so they are not
 * missed by chance.
 */
const RARE: readonly string[] = ['start failed', 'log came back']
/** The maximum number of seeds to try with a disk that silently skips fsyncs. Not every seed detects the fault. */
const LIE_SEEDS_MAX = 20

test('logs match the model after random crashes, process kills, disk failures and clean shutdowns', async () => {
  const events = new Events()
  const isWhole = await eachSeed({ file: import.meta.url, count: SEEDS }, async (seed) => {
    events.addAll((await runSeed(String(seed))).events)
  })
  if (isWhole)
    assert.deepEqual(
      events.missing.filter((name) => !RARE.includes(name)),
      [],
    )
})

test('running the same seed twice produces an identical run', async () => {
  const [first, second] = [await runSeed('twice'), await runSeed('twice')]
  assert.ok(first.transcript.length > 20)
  assert.deepEqual(first.transcript, second.transcript)
})

for (const lie of ['files', 'names'] as const) {
  test(`detects a disk that skips the fsync of ${lie === 'files' ? 'files' : 'directories'}, and reports the seed and a transcript`, async () => {
    let found: Error | null = null
    for (let seed = 0; seed < LIE_SEEDS_MAX && found === null; seed++) {
      found = await runSeed(`lie ${seed}`, { lie }).then(
        () => null,
        (error: Error) => error,
      )
    }
    assert.match(found?.message ?? '', /^Seed lie \d+: /)
    assert.match(found?.message ?? '', /^\d+\.\d+ crash$/m)
  })
}
