import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CallbackReport } from './delivery-reports.ts'

test('a report notifies its callback, and also an observer and a waiting flush if it has them', async () => {
  for (const error of [null, new Error('Rejected')]) {
    for (const isWatched of [false, true]) {
      const reported: unknown[] = []
      const report = new CallbackReport((outcome) => reported.push(outcome))
      if (isWatched) report.observer = (outcome) => reported.push(outcome)
      const flushing = isWatched ? report.outcome : null
      if (error === null) report.stored()
      else report.failed(error)
      await flushing
      assert.deepEqual(reported, isWatched ? [error === null ? { stored: null } : { error }, error] : [error])
    }
  }
})
