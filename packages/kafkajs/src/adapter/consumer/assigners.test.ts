import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AssignerProtocol } from './assigners.ts'

test('encoded metadata shares no memory with other messages, so a program may transfer it', () => {
  const { encode, decode } = AssignerProtocol.MemberMetadata
  const [kept, sent] = ['a', 'b'].map((topic) => encode({ version: 1, topics: [topic], userData: Buffer.alloc(100) }))
  structuredClone(sent, { transfer: [sent!.buffer as ArrayBuffer] })
  assert.deepEqual(decode(kept!)?.topics, ['a'])
})
