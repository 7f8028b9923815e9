import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fakeStreams } from '../testing/cli-fixture.ts'
import { Progress, spanText } from './output.ts'

test('a span has the largest unit of which it has more than one and a half', () => {
  const seconds = [0, 89.9, 90, 5_399, 5_400, 172_799, 172_800, 259_199]
  assert.deepEqual(
    seconds.map((count) => spanText(1000 * count)),
    ['0 s', '89 s', '2 min', '90 min', '1.5 h', '48.0 h', '2 days', '2 days'],
  )
})

for (const errorIsTerminal of [true, false]) {
  test(`progress is ${errorIsTerminal ? 'shown five times a second on a terminal' : 'not written to a file'}`, () => {
    const lines: string[] = []
    let nowMs = 5000
    const streams = fakeStreams({ errorIsTerminal, writeError: (text) => void lines.push(text) })
    const progress = new Progress(streams, { monotonicMs: () => nowMs, wallMs: () => 0 })
    progress.clear()
    for (nowMs of [5199, 5200, 5399]) progress.update(10, 100)
    nowMs = 7000
    progress.update(30, 300, 'Checking: ')
    progress.clear()
    progress.clear()
    const shown = ['10 records, 100 B; 50 records/s, 500 B/s', 'Checking: 30 records, 300 B; 15 records/s, 150 B/s', '']
    assert.deepEqual(lines, errorIsTerminal ? shown.map((line) => `\r\x1b[2K${line}`) : [])
  })
}
