import assert from 'node:assert/strict'
import { test } from 'node:test'
import { letCompositeSignalsGo } from './composite-signals.ts'

test("a composite signal aborts when its first source aborts, with that source's reason", () => {
  const original = AbortSignal.any
  try {
    letCompositeSignalsGo()
    const [first, second] = [new AbortController(), new AbortController()]
    const composite = AbortSignal.any([first.signal, second.signal])
    assert.equal(composite.aborted, false)
    const reason = new Error('over')
    second.abort(reason)
    first.abort(new Error('later'))
    assert.equal(composite.reason, reason)
    assert.equal(AbortSignal.any([composite, new AbortController().signal]).reason, reason)
  } finally {
    AbortSignal.any = original
  }
})
