import assert from 'node:assert/strict'
import { test } from 'node:test'
import { typedLine } from './secret-line.ts'

test('reads a password until Enter is pressed, and Backspace deletes a whole character', async () => {
  let interruptions = 0
  const typed = async (...chunks: (string | Buffer)[]): Promise<string> => {
    const keys = async function* () {
      for (const chunk of chunks) yield Buffer.from(chunk as string)
    }
    return await typedLine(keys(), () => interruptions++)
  }
  assert.equal(await typed('s', 'ecrex', '\x7f', 't\r', 'more'), 'secret')
  assert.equal(await typed(Buffer.from('ü').subarray(0, 1), Buffer.from('ü').subarray(1), '€\b\n'), 'ü')
  assert.equal(await typed('\x7f', '\x1aend\x04'), 'end', 'other control keys are ignored')
  await assert.rejects(typed(Buffer.from('b1b1bea90d', 'hex')), /set the terminal to UTF-8/)
  assert.equal(interruptions, 0)
  assert.equal(await typed('a\x03'), 'a')
  assert.equal(interruptions, 1)
})
