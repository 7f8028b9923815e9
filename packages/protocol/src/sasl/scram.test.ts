import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ScramClient, ScramError } from './scram.ts'

// The example of RFC 7677.
const USER = { username: 'user', password: 'pencil', nonce: 'rOprNGfwEbeRWgbNEkqO' }
const SERVER_FIRST = 'r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096'

test('the SCRAM exchange matches the example in RFC 7677', () => {
  const client = new ScramClient('SCRAM-SHA-256', USER)
  assert.equal(client.first(), 'n,,n=user,r=rOprNGfwEbeRWgbNEkqO')
  const proof = 'dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ='
  assert.equal(client.final(SERVER_FIRST), `c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=${proof}`)
  client.verify('v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=')
  assert.throws(() => client.verify('v=AAAA'), ScramError)
  assert.throws(() => client.verify('e=other-error'), ScramError)
})

test('rejects a server that changes the nonce, or requests too few or too many iterations', () => {
  for (const first of [
    'r=other,s=AAAA,i=4096',
    SERVER_FIRST.replace('4096', '1'),
    SERVER_FIRST.replace('4096', '1e9'),
    '',
  ]) {
    assert.throws(() => new ScramClient('SCRAM-SHA-256', USER).final(first), ScramError)
  }
})
