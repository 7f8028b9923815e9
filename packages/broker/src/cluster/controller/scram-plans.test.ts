import assert from 'node:assert/strict'
import { test } from 'node:test'
import { emptyImage, type ScramUser, scramKey, scramUserKey, type TokenImage, tokenKey } from '@ottla/metadata'
import { ProtocolError } from '@ottla/protocol'
import { planScramChange } from './scram-plans.ts'

const KEYS = { salt: '', storedKey: '', serverKey: '', iterations: 4096 }
const ANN: ScramUser = { user: 'ann', mechanism: 'SCRAM-SHA-256', ...KEYS }
const TOKENS = [
  ['own', 'ann', 'ann'],
  ['owned', 'ann', 'bob'],
  ['requested', 'bob', 'ann'],
  ['other', 'bob', 'bob'],
].map(([id, owner, requester]): [string, TokenImage] => {
  const times = { issuedMs: 0, maxMs: 1, expiryMs: 1 }
  return [id!, { id: id!, owner: `User:${owner}`, requester: `User:${requester}`, renewers: ['User:ann'], ...times }]
})

function deleted(users: readonly ScramUser[], change: { user: ScramUser; credential: ScramUser | null }): string[] {
  const scramUsers = new Map(users.map((user) => [scramUserKey(user), user]))
  const image = { ...emptyImage, scramUsers, tokens: new Map(TOKENS) }
  const plan = planScramChange(image, { ...change.user, credential: change.credential })
  assert.ok(!(plan instanceof ProtocolError))
  return plan.sets.flatMap(({ deletes }) => deletes)
}

test("the removal of a user's last credential ends the delegation tokens that the user holds", () => {
  const expected = [...['own', 'owned', 'requested'].map(tokenKey), scramKey(ANN)]
  assert.deepEqual(deleted([ANN, { ...ANN, user: 'bob' }], { user: ANN, credential: null }), expected)
})

test('a new password, or a move to another mechanism, ends no token', () => {
  const both = [ANN, { ...ANN, mechanism: 'SCRAM-SHA-512' } as const]
  for (const user of both) assert.deepEqual(deleted(both, { user, credential: null }), [scramKey(user)])
  assert.deepEqual(deleted([ANN], { user: ANN, credential: ANN }), [])
})
