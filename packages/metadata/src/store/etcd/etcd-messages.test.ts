import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { COMPACT, LEASE_GRANT, LEASE_REVOKE, RANGE, TXN } from './etcd-messages.ts'

const hex = (text: string) => Buffer.from(text, 'hex')

/** The bytes of a request with one integer in field 1, without the tag. */
const varint = (request: Buffer) => request.toString('hex', 1)

test('gRPC method paths match the etcd API', () => {
  assert.equal(RANGE.path, '/etcdserverpb.KV/Range')
})

test('64-bit lease IDs are encoded and decoded without losing precision', async () => {
  assert.equal(varint(LEASE_REVOKE.encode({ id: 2n ** 63n - 1n })), 'ffffffffffffffff7f')
  await fc.assert(
    fc.property(fc.bigInt({ min: 0n, max: 2n ** 64n - 1n }), (id) => {
      assert.equal(LEASE_GRANT.decode(hex(`10${varint(LEASE_REVOKE.encode({ id }))}`)).id, id)
    }),
  )
})

test('handles revisions exactly up to 2^53, and rejects larger revisions', () => {
  const revision = Number.MAX_SAFE_INTEGER
  assert.equal(varint(COMPACT.encode({ revision })), 'ffffffffffffff0f')
  assert.equal(COMPACT.decode(hex('0a0918ffffffffffffff0f')).header?.revision, revision)
  assert.throws(() => COMPACT.decode(hex('0a09188180808080808010')), /"revision": 9007199254740993 exceeds/)
})

test('encodes a comparison with revision 0 explicitly, because the field is part of a oneof in etcd', () => {
  const compare = [{ result: 0, target: 2, key: 'a', modRevision: 0 }]
  assert.equal(TXN.encode({ compare, success: [] }).toString('hex'), '0a09080010021a01613000')
})

test('decodes absent fields as zero, and skips unknown fields', () => {
  const empty = { header: null, kvs: [], more: false }
  assert.deepEqual(RANGE.decode(hex('')), empty)
  assert.deepEqual(RANGE.decode(hex('f80601f1060102030405060708f20602aabbf50601020304')), empty)
  assert.deepEqual(RANGE.decode(hex('0a001200')), {
    header: { clusterId: 0n, revision: 0 },
    kvs: [{ key: '', modRevision: 0, value: '' }],
    more: false,
  })
})

test('decodes a response that contains a key with invalid UTF-8', () => {
  assert.equal(RANGE.decode(hex('12040a0261ff')).kvs[0]?.key, 'a\ufffd')
})

for (const [what, bytes] of [
  ['an overlong varint', `18${'ff'.repeat(11)}`],
  ['a length that exceeds the message size', '12ff01'],
  ['a length greater than 2^53', '12ffffffffffffffff7f'],
  ['a truncated string', '12030a0561'],
  ['a tag without a value', '18'],
  ['an unknown wire type', '0f'],
] as const) {
  test(`decoding fails on ${what}`, () => assert.throws(() => RANGE.decode(hex(bytes))))
}
