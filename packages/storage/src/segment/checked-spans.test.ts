import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { CheckedSpans, SPANS_MAX } from './checked-spans.ts'

test('a span is known exactly if all its bytes were added, and not forgotten since', () => {
  const random = seededRandom(1)
  const size = 2 * SPANS_MAX
  const [spans, model] = [new CheckedSpans(), new Array<boolean>(size).fill(false)]
  for (let step = 0; step < 3000; step++) {
    const from = random.below(size)
    const to = Math.min(size, from + 1 + random.below(5))
    assert.equal(spans.has({ from, to }), model.slice(from, to).every(Boolean))
    const forgets = random.below(8) === 0
    if (forgets) spans.forgetFrom(from)
    else spans.add(from, to)
    model.fill(!forgets, from, forgets ? size : to)
    assert.equal(spans.isEmpty, !model.includes(true))
  }
})

test('spans beyond the limit are not remembered', () => {
  const spans = new CheckedSpans()
  for (let index = 0; index <= SPANS_MAX; index++) spans.add(2 * index, 2 * index + 1)
  assert.equal(spans.has({ from: 2 * SPANS_MAX - 2, to: 2 * SPANS_MAX - 1 }), true)
  assert.equal(spans.has({ from: 2 * SPANS_MAX, to: 2 * SPANS_MAX + 1 }), false)
})
