import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MetadataStoreProblem, parseMetadataStore } from './metadata-store.ts'

const plain = { type: 'etcd', addresses: ['h1:2379'], prefix: '/ottla', compacts: false, tls: null, account: null }

const LOCATIONS: readonly (readonly [text: string, location: object])[] = [
  ['embedded', { type: 'embedded' }],
  ['etcd://h1', plain],
  ['etcd://h1:2379/', plain],
  ['etcd://h1,h2:12379,[::1]:1/a/b/', { ...plain, addresses: ['h1:2379', 'h2:12379', '[::1]:1'], prefix: '/a/b' }],
  ['etcd://h1?compact=true', { ...plain, compacts: true }],
  ['etcds://h1', { ...plain, tls: { ca: null, cert: null, key: null } }],
  ['etcds://h1?ca=/c&cert=/d&key=/k', { ...plain, tls: { ca: '/c', cert: '/d', key: '/k' } }],
  ['etcd://me:a%40b:c@h1', { ...plain, account: { user: 'me', password: { text: 'a@b:c' } } }],
  ['etcd://me@h1?password-file=/p', { ...plain, account: { user: 'me', password: { file: '/p' } } }],
  ['etcd://me:a%2Fb%3Fc@h1', { ...plain, account: { user: 'me', password: { text: 'a/b?c' } } }],
  ['etcd://h1/at%40home', { ...plain, prefix: '/at@home' }],
  ['etcd://h1?user=me@home&password-file=/p', { ...plain, account: { user: 'me@home', password: { file: '/p' } } }],
  ['etcd://h1?user=me&password-file=/p', { ...plain, account: { user: 'me', password: { file: '/p' } } }],
]

for (const [text, location] of LOCATIONS) {
  test(`"${text}" is a valid metadata.store`, () => assert.deepEqual(parseMetadataStore(text), location))
}

const PROBLEMS: readonly (readonly [text: string, told: RegExp])[] = [
  ['zookeeper', /expected embedded or etcd:/],
  ['etcd://', /expected embedded or etcd:/],
  ['etcd://h1:0', /"h1:0" is not of the form host:port/],
  ['etcd://h1,,h2', /"" is not of the form host:port/],
  ['etcd://h1,h1:2379', /a host is listed twice/],
  ['etcd://h1?compakt=true', /unknown option "compakt"; valid options are ca, /],
  ['etcd://h1?compact=yes', /expected compact=true or compact=false/],
  ['etcd://h1?compact=true&compact=true', /"compact" is specified twice/],
  ['etcd://h1?ca=', /"ca" is empty/],
  ['etcd://h1?ca=/c', /require etcds:/],
  ['etcds://h1?cert=/c', /cert and key must be set together/],
  ['etcd://h1/a//b', /is not a valid prefix/],
  ['etcd://h1/~own', /is not a valid prefix/],
  ['etcd://h1/%zz', /two hexadecimal digits/],
  ['etcd://me@h1', /neither password nor password-file/],
  ['etcd://me:secret/of=mine@h1', /encode "\/" as %2F/],
  ['etcd://me:1/secret@h1', /as %2F/],
  ['etcd://me:a@b/secret@h1', /as %2F/],
  ['etcd://me:secret?of=mine@h1', /"\?" as %3F/],
  ['etcd://me:1?secret@h1', /%3F/],
  ['etcd://:secret@h1', /a password is specified without a user/],
  ['etcd://me:secret@h1?user=you', /user is specified twice/],
  ['etcd://me:secret@h1?password-file=/p', /password is specified twice/],
]

for (const [text, expected] of PROBLEMS) {
  test(`"${text}" is rejected without revealing its secrets`, () => {
    const isExpected = (error: Error) =>
      error instanceof MetadataStoreProblem && expected.test(error.message) && !/secret/.test(error.message)
    assert.throws(() => parseMetadataStore(text), isExpected)
  })
}
