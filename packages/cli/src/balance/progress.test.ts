import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { fakeStreams } from '../testing/cli-fixture.ts'
import { BalanceProgress, progressText } from './progress.ts'

test('the progress line shows reassignments, bytes, the transfer rate and the remaining time', () => {
  const progress = { movesDone: 3, moves: 12, bytesDone: 10 * 2 ** 20, bytes: 70 * 2 ** 20 }
  assert.equal(progressText(progress, 10), '3 of 12 moves, 10.0 MiB of 70.0 MiB, 1.0 MiB/s, 60 s left')
  assert.equal(progressText(progress, 100), '3 of 12 moves, 10.0 MiB of 70.0 MiB, 102.4 KiB/s, 10 min left')
  const done = { movesDone: 2, moves: 2, bytesDone: 0, bytes: 0 }
  assert.equal(progressText(done, 0), '2 of 2 moves, 0 B of 0 B, 0 B/s')
})

test('reports retriable errors at most once per minute', () => {
  const time = new FakeTime()
  const output: string[] = []
  const streams = fakeStreams({ writeError: (text) => void output.push(text) })
  const progress = new BalanceProgress(streams, time)
  for (let second = 0; second < 90; second++) {
    progress.reportRetry(new Error(`Cannot connect, ${second} s`))
    time.stall(1000)
  }
  assert.deepEqual(output.join('').match(/\d+ s/g), ['0 s', '60 s'])
})
