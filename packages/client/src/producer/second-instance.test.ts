/**
 * Two instances of an application use the same transactional id. The first instance begins its next transaction as soon
 * as the previous one has ended or failed. On Apache Kafka, and in this test, the first instance may do so even after
 * the second instance has aborted its transaction (KIP-890).
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '@ottla/base'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import { ProducerFencedError } from '../errors.ts'
import { transactionFixture } from '../testing/transaction-fixture.ts'
import type { Producer } from './producer.ts'

const SEEDS = 5
const FENCED_MS_MAX = 3000
const STEP_MS = 100
/** The time it takes to write the markers to all partitions of a transaction. */
const MARKERS_MS = 1
const PAUSE_MS_MAX = 3
const WORK_MS_MAX = 12

type Fixture = Awaited<ReturnType<typeof transactionFixture>>

/** Runs transactions in a loop until the producer is fenced or the client is closed. */
function work({ time, client }: Fixture, producer: Producer, random: Random): { committed: number; isFenced: boolean } {
  const state = { committed: 0, isFenced: false }
  const run = async (): Promise<void> => {
    while (!state.isFenced && !client.connections.isDisposed) {
      try {
        await producer.transaction(async (tx) => {
          void tx.send('t', { partition: 0, value: 'v' }).catch(() => {})
          await time.sleep(1 + random.below(WORK_MS_MAX))
        })
        state.committed++
      } catch (error) {
        state.isFenced = error instanceof ProducerFencedError
      }
      await time.sleep(random.below(PAUSE_MS_MAX + 1))
    }
  }
  void run()
  return state
}

test('a second instance fences the first instance, even if the first runs transactions back to back', async () => {
  await eachSeed({ file: import.meta.url, count: SEEDS }, async (seed) => {
    const random = seededRandom(seed)
    const fixture = await transactionFixture(2)
    let busyUntilMs = 0
    fixture.script.before = (api) => {
      const isBusy = api === 'InitProducerId' && fixture.time.monotonicMs() < busyUntilMs
      return isBusy ? 'CONCURRENT_TRANSACTIONS' : null
    }
    fixture.script.after = (api) => {
      if (api === 'EndTxn') busyUntilMs = fixture.time.monotonicMs() + MARKERS_MS
      return null
    }
    const first = work(fixture, fixture.producer, random)
    await fixture.time.run(100 + random.below(100))
    assert.ok(first.committed > 0)
    const second = work(fixture, fixture.newProducer(), random)
    const isOver = (): boolean => first.isFenced && second.committed > 0
    for (let ranMs = 0; ranMs < FENCED_MS_MAX && !isOver(); ranMs += STEP_MS) await fixture.time.run(STEP_MS)
    assert.deepEqual([first.isFenced, second.committed > 0], [true, true])
    await fixture.client[Symbol.asyncDispose]()
  })
})
