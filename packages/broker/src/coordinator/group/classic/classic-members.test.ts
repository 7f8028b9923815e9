import assert from 'node:assert/strict'
import { test } from 'node:test'
import { selectProtocol } from './classic-members.ts'

const listed = (...names: string[]) => names.map((name) => ({ name, metadata: Buffer.alloc(0) }))

test('each member votes for its first commonly supported protocol, and the most votes win', () => {
  assert.equal(selectProtocol([listed('a', 'b'), listed('b', 'a'), listed('c', 'b', 'a')]), 'b')
  assert.equal(selectProtocol([listed('a', 'b'), listed('b')]), 'b')
  assert.equal(selectProtocol([listed('x', 'y')]), 'x')
})

test('on a tie, the choice of the earlier member wins', () => {
  assert.equal(selectProtocol([listed('a', 'b'), listed('b', 'a')]), 'a')
  assert.equal(selectProtocol([listed('b', 'a'), listed('a', 'b')]), 'b')
})

test('protocol selection requires a common protocol', () => {
  assert.throws(() => selectProtocol([listed('a'), listed('b')]), /in common/)
})
