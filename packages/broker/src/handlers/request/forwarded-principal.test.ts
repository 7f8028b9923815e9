import assert from 'node:assert/strict'
import { createHmac } from 'node:crypto'
import { test } from 'node:test'
import type { emptyImage, MetadataImage } from '@ottla/metadata'
import { signPrincipal, verifyPrincipal } from './forwarded-principal.ts'

function imageWith(incarnation: string): Pick<MetadataImage, 'brokers'> {
  return { brokers: new Map([[1, { incarnation }]]) as unknown as (typeof emptyImage)['brokers'] }
}

const CALLER = { address: '10.0.0.7', principal: null }

test('a console user’s forwarded principal is accepted if a broker in the cluster signed it', () => {
  const image = imageWith('one')
  assert.deepEqual(verifyPrincipal(image, signPrincipal(image, 1, CALLER)!), CALLER)
  const named = { address: '::1', principal: 'User:CN=ann' }
  assert.deepEqual(verifyPrincipal(image, signPrincipal(image, 1, named)!), named)
  assert.equal(signPrincipal(image, 2, CALLER), null)
})

test('a forwarded principal cannot be forged without access to the metadata store', () => {
  const image = imageWith('one')
  const forwarded = JSON.parse(signPrincipal(image, 1, CALLER)!.toString())
  const changes = [
    { address: '10.0.0.8' },
    { principal: 'User:admin' },
    { broker: 2 },
    { proof: '' },
    { proof: undefined },
    { principal: undefined },
  ]
  for (const change of changes)
    assert.equal(verifyPrincipal(image, Buffer.from(JSON.stringify({ ...forwarded, ...change }))), null)
  assert.equal(verifyPrincipal(image, signPrincipal(imageWith('another'), 1, CALLER)!), null)
  for (const bytes of ['', 'x', 'null', '7', ' '.repeat(10_000)])
    assert.equal(verifyPrincipal(image, Buffer.from(bytes)), null)
})

for (const [rule, caller, isAccepted] of [
  ['has the documented proof', { address: '10.0.0.7', principal: 'User:ann' }, true],
  ['has an address that is no string', { address: 7, principal: null }, false],
  ['has a principal that is no string', { address: '10.0.0.7', principal: 7 }, false],
  ['exceeds 8 KiB', { address: '10.0.0.7', principal: 'x'.repeat(8192) }, false],
] as const) {
  test(`a signed field that ${rule} is ${isAccepted ? 'accepted' : 'rejected'}`, () => {
    const signed = JSON.stringify(['caller', caller.address, caller.principal])
    const proof = createHmac('sha256', 'one').update(signed).digest('base64url')
    const bytes = Buffer.from(JSON.stringify({ v: 1, broker: 1, ...caller, proof }))
    assert.deepEqual(verifyPrincipal(imageWith('one'), bytes), isAccepted ? caller : null)
  })
}
