/**
 * A randomized test of concurrent handlers that fail or are slow while the group rebalances. `HANDLING_SEED` replays
 * one seed, and `HANDLING_SEEDS` sets the number of seeds.
 */
import { test } from 'node:test'
import { HandlingModel } from '../testing/handling-model.ts'

const SEEDS = Number(process.env['HANDLING_SEEDS'] ?? 10)

test('handles records in order, without loss, premature commits or unnecessary duplicates', async () => {
  const replayed = process.env['HANDLING_SEED']
  const seeds = replayed === undefined ? Array.from({ length: SEEDS }, (_, seed) => seed) : [Number(replayed)]
  for (const seed of seeds) {
    const model = await HandlingModel.open(seed)
    await model.run().catch((cause: unknown) => {
      throw new Error(`HANDLING_SEED=${seed}\n${model.events.join('\n')}`, { cause })
    })
  }
})
