/**
 * Groups of input lines are stored, rejected or time out in any order. The user decides by the final message what a
 * second run sends.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { eachWalk } from '@ottla/base/testing/walk.ts'
import { DeliveryTimeoutError } from '@ottla/client/errors'
import { type RecordOutcomes, RejectedBatchError } from '@ottla/client/producer'
import { ProtocolError } from '@ottla/protocol'
import { LineRanges } from './line-ranges.ts'
import { SentLines } from './sent-lines.ts'

const FAILURES = [
  { name: 'Not stored', error: new RangeError('Invalid') },
  { name: 'Not stored', error: new RejectedBatchError('INVALID_RECORD') },
  { name: 'possibly stored', error: new ProtocolError('INVALID_RECORD') },
  { name: 'possibly stored', error: new DeliveryTimeoutError('Timed out') },
  { name: 'Not sent', error: new DeliveryTimeoutError('Timed out') },
]

function linesAfter(label: string, message: string): number[] {
  const ranges = new RegExp(`${label}: lines? (.*)`).exec(message)?.[1]?.split(', ') ?? []
  return ranges.flatMap((range) => {
    const [first, last = first] = range.split('-').map(Number) as [number, number?]
    return Array.from({ length: last - first + 1 }, (_, index) => first + index)
  })
}

test('the message names exactly the lines that are not stored, and those that may be, and a wait ends with the last outcome', async () => {
  await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 200 : 20 }, async (walk) => {
    const sent = new SentLines()
    sent.add([1, 2]).stored(2)
    const fates = ['no line', 'stored', 'stored']
    const pending: { line: number; index: number; outcomes: RecordOutcomes }[] = []
    const linesThatAre = (fate: string) => fates.flatMap((one, line) => (one === fate ? [line] : []))
    for (let group = 0; group < 6; group++) {
      // An empty line has no record.
      if (walk.oneIn(2, 'an empty line')) fates.push('empty')
      const lines = [0, 1, 2].map(() => fates.push('pending') - 1)
      const outcomes = sent.add(lines)
      pending.push(...lines.map((line, index) => ({ line, index, outcomes })))
    }
    const ended: number[] = []
    for (const pendingMax of [5, 0]) void sent.settled({ pendingMax }).then(() => ended.push(pending.length))
    const time = new FakeTime({ isAlone: true })
    await walk.take(
      pending.length,
      {
        'a line gets its outcome': () => {
          const { line, index, outcomes } = pending.splice(walk.random.below(pending.length), 1)[0]!
          const failure = walk.pick([null, ...FAILURES])
          fates[line] = failure?.name ?? 'stored'
          if (failure === null) outcomes.stored(1)
          else outcomes.failed(index, failure.error, failure.name !== 'Not sent')
        },
      },
      () => time.settle(),
    )
    const optionsFor = (lines: LineRanges) => `--ignore-lines ${lines}`
    const rerun = { ignored: LineRanges.parse('100'), invalid: null, optionsFor }
    const { message } = sent.failure({ ended: null, nextLine: null, advice: '', rerun }) as Error
    const options = Array.from(message.matchAll(/--ignore-lines (.*)/g), ([, list]) => LineRanges.parse(list))
    const sentAgain = (ignored: LineRanges) =>
      fates.filter((fate, line) => line > 0 && fate !== 'empty' && !ignored.has(line))
    const allBut = (...left: string[]) => fates.slice(1).filter((fate) => !['empty', 'stored', ...left].includes(fate))
    assert.deepEqual(sentAgain(options[0]!), allBut())
    assert.deepEqual(sentAgain(options.at(-1)!), allBut('possibly stored'))
    assert.ok(options.every((ignored) => ignored.has(100)))
    for (const { name } of FAILURES) assert.deepEqual(linesAfter(name, message), linesThatAre(name))
    const first = Math.min(...FAILURES.flatMap(({ name }) => linesThatAre(name)))
    assert.match(message, new RegExp(`^Line ${first}: .*\n(At least )?${linesThatAre('stored').length} of 20 records`))
    assert.deepEqual(ended, [5, 0])
  })
})
