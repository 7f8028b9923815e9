import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Reader } from './reader.ts'

test('a reused reader returns each string as it is, whichever string of the same size came before it', () => {
  const texts = ['abc', 'xbc', 'abx', 'ab', 'é', 'éa', 'x'.repeat(48), 'x'.repeat(49)].map((text) => Buffer.from(text))
  // These are not UTF-8. The first begins with the code of "é", and the last is the low byte of U+FFFD.
  const invalid = [[0xe9, 0x61], [0xe9, 0x61, 0x61], [0xff], [0xfd]].map((bytes) => Buffer.from(bytes))
  const all = [...texts, ...invalid]
  const reader = new Reader(Buffer.alloc(0))
  for (const bytes of all.flatMap((first) => all.flatMap((second) => [first, second]))) {
    reader.reset(Buffer.concat([Buffer.from('-'), bytes]), 1)
    assert.equal(reader.utf8(bytes.length), bytes.toString())
  }
})

test('a reused reader does not decode a short string again that the previous message had', (t) => {
  const message = Buffer.from('clienttopic')
  const decode = t.mock.method(message, 'utf8Slice')
  const reader = new Reader(Buffer.alloc(0))
  for (let count = 0; count < 3; count++) {
    reader.reset(message)
    assert.deepEqual([reader.utf8(6), reader.utf8(5)], ['client', 'topic'])
  }
  assert.equal(decode.mock.callCount(), 2)
})
