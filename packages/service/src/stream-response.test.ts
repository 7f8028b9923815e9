import assert from 'node:assert/strict'
import { test } from 'node:test'
import { streamResponse } from './stream-response.ts'

test('a response stream produces chunks only on demand, and closes its source when it is cancelled', async () => {
  const steps: string[] = []
  async function* lines() {
    try {
      yield 'first'
      steps.push('computed')
      yield 'second'
    } finally {
      steps.push('ended')
    }
  }
  assert.equal(await (await streamResponse(lines(), 'text/plain')).text(), 'firstsecond')
  assert.deepEqual(steps.splice(0), ['computed', 'ended'])
  await (await streamResponse(lines(), 'text/plain')).body!.cancel()
  assert.deepEqual(steps, ['ended'])
})
