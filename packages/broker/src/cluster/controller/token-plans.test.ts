import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '@ottla/config'
import { emptyImage, type TokenImage } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { NAMES_LENGTH_MAX, planCreateToken, RENEWERS_PER_USER_MAX, TOKENS_PER_USER_MAX } from './token-plans.ts'

const ANN = 'User:ann'
const planning = { config: loadConfig({}).config, nowMs: 0, newId: () => 'id' }
const token = { owner: ANN, requester: ANN, renewers: [], issuedMs: 0, maxMs: 1, expiryMs: 1 }

/** The outcome of Ann's request for a token, given these existing tokens. */
function outcome(tokens: readonly TokenImage[], renewers: readonly string[] = []): string {
  const image = { ...emptyImage, tokens: new Map(tokens.map((one) => [one.id, one])) }
  const plan = planCreateToken(image, { owner: ANN, requester: ANN, renewers, lifetimeMs: -1 }, planning)
  return plan instanceof ProtocolError ? plan.error : 'created'
}

test('limits the number of delegation tokens, so that a user cannot fill the metadata store', () => {
  const some = (count: number, requester = ANN) =>
    Array.from({ length: count }, (_, i) => ({ ...token, requester, id: `${requester} ${i}` }))
  assert.equal(outcome(some(TOKENS_PER_USER_MAX - 1)), 'created')
  assert.equal(outcome(some(TOKENS_PER_USER_MAX)), 'POLICY_VIOLATION')
  assert.equal(outcome(some(TOKENS_PER_USER_MAX, 'User:bob')), 'created')
  const left = NAMES_LENGTH_MAX - 2 * ANN.length
  assert.equal(outcome([], ['a'.repeat(left)]), 'created')
  assert.equal(outcome([], ['a'.repeat(left), 'b']), 'INVALID_REQUEST')
  const renewers = Array<string>(RENEWERS_PER_USER_MAX - 1).fill('User:b')
  assert.equal(outcome([{ ...token, id: 'a', renewers }], ['User:b']), 'created')
  assert.equal(outcome([{ ...token, id: 'a', renewers }], ['User:b', 'User:c']), 'POLICY_VIOLATION')
})
