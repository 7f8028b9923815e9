import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { ScramClient, type ScramMechanism, saltedPassword, scramCredential } from '@ottla/protocol/sasl'
import { SaslError } from './mechanism.ts'
import { scram } from './scram.ts'

const USER = 'a,b=c'
const NONCE = 'client-nonce'

/** Starts a SCRAM exchange for a user whose password is `right`. */
function exchange(mechanism: ScramMechanism = 'SCRAM-SHA-256', iterations = 4096) {
  const salt = Buffer.from('salt')
  const salted = saltedPassword(mechanism, { password: 'right', salt, iterations })
  const credential = scramCredential(mechanism, { salted, salt, iterations })
  const credentialOf = (user: string) => (user === USER ? credential : undefined)
  return scram(mechanism, { random: seededRandom(1), credentialOf }).begin()
}

for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const) {
  test(`${mechanism}: client and server authenticate each other`, () => {
    const client = new ScramClient(mechanism, { username: USER, password: 'right', nonce: NONCE })
    const server = exchange(mechanism)
    const first = server.next(Buffer.from(client.first()))
    assert.equal(first.user, null)
    const last = server.next(Buffer.from(client.final(first.challenge.toString())))
    assert.equal(last.user, USER)
    client.verify(last.challenge.toString())
  })
}

test('rejects a wrong password without revealing whether the user exists', () => {
  const failures = [USER, 'nobody'].map((username) => {
    const client = new ScramClient('SCRAM-SHA-256', { username, password: 'wrong', nonce: NONCE })
    const server = exchange()
    try {
      const { challenge } = server.next(Buffer.from(client.first()))
      server.next(Buffer.from(client.final(challenge.toString())))
    } catch (error) {
      assert.ok(error instanceof SaslError)
      assert.equal(error.user, username)
      return error.message
    }
    return 'logged in'
  })
  assert.match(failures[0]!, /invalid credentials with SASL mechanism SCRAM-SHA-256/)
  assert.equal(failures[1], failures[0])
})

const NAME = 'a=2Cb=3Dc'
for (const message of [
  '',
  `y,,n=${NAME},r=x`,
  `n,,n=${NAME}`,
  'n,,n=a=2Db,r=x',
  `n,a=other,n=${NAME},r=x`,
  `n,,r=x,n=${NAME}`,
  `n,a=,n=${NAME},r=x`,
  `n,,m=,n=${NAME},r=x`,
  `n,,n=${NAME},r=x,tokenauth=`,
]) {
  test(`${JSON.stringify(message)} is rejected`, () => {
    assert.throws(() => exchange().next(Buffer.from(message)), SaslError)
  })
}

test('uses delegation token authentication only if the client sends the tokenauth extension', () => {
  const { challenge } = exchange().next(Buffer.from(`n,,n=${NAME},r=x,TOKENAUTH=true`))
  assert.match(challenge.toString(), /^r=x/)
})

test('rejects a client proof that is missing or was computed for another nonce', () => {
  for (const change of [(text: string) => text.replace('r=client', 'r=Client'), () => 'c=biws', () => '']) {
    const client = new ScramClient('SCRAM-SHA-256', { username: USER, password: 'right', nonce: NONCE })
    const server = exchange()
    const { challenge } = server.next(Buffer.from(client.first()))
    assert.throws(() => server.next(Buffer.from(change(client.final(challenge.toString())))), SaslError)
  }
})

test('rejects a credential with too few iterations', () => {
  assert.throws(() => exchange('SCRAM-SHA-256', 4095).next(Buffer.from(`n,,n=${NAME},r=x`)), SaslError)
})
