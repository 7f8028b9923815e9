/** Tests that a worker stores the retry of a failed job before it gives the job up, in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formats } from '../formats.ts'
import { runApplication } from '../testing/queue-fixture.ts'

const TEXT = { value: formats.text }

for (const [kind, backoffMs] of [
  ['that it holds', 60_000],
  ['that is too long to hold', 120_000],
] as const) {
  test(`a worker that has stopped may disappear at once, without losing a backoff ${kind}`, () =>
    runApplication(async ({ open, time, network }) => {
      const options = { attempts: 2, backoff: { firstMs: backoffMs, maxMs: backoffMs } }
      const stop = new AbortController()
      const former = open().queue('mails', TEXT)
      await former.add('mail')
      let failedMs = 0
      const failing = (): never => {
        failedMs = time.monotonicMs()
        time.after(1_000, () => stop.abort())
        throw new Error('No')
      }
      await former.work(failing, { ...options, signal: stop.signal }).catch(() => {})
      network.cut('process-0')

      const retries: [attempt: number, hasWaited: boolean][] = []
      const handler = ({ attempt }: { attempt: number }): void =>
        void retries.push([attempt, time.monotonicMs() - failedMs >= 0.8 * backoffMs])
      void open().queue('mails', TEXT).work(handler, options)
      await time.sleep(1.5 * backoffMs)
      network.heal('process-0')
      assert.deepEqual(retries, [[2, true]])
    }))
}
