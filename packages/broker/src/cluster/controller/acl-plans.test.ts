import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aclKey, applyRevision, emptyImage, encodeAcl } from '@ottla/metadata'
import { type Acl, type AclFilter, ProtocolError } from '@ottla/protocol'
import { planCreateAcls, planDeleteAcls } from './acl-plans.ts'

const aclOf = (resourceName: string): Acl => ({
  resourceType: 'topic',
  patternType: 'literal',
  resourceName,
  principal: 'User:ann',
  host: '*',
  operation: 'read',
  permission: 'allow',
})
const [A, B, C] = [aclOf('a'), aclOf('b'), aclOf('c')]
const ANY: AclFilter = { ...A, resourceName: null }
const imageOf = (acls: readonly Acl[]) =>
  applyRevision(
    emptyImage,
    1,
    acls.map((acl) => ({ key: aclKey(acl), value: encodeAcl(), revision: 1 })),
  )
const TOO_MANY = new ProtocolError('INVALID_REQUEST', 'A request may change at most 10000 ACLs')

test('an ACL is created unless it exists, or occurs earlier in the request', () => {
  const nothing = { sets: [], success: null }
  const created = {
    sets: [{ ifRevision: [], puts: [{ key: aclKey(B), value: encodeAcl() }], deletes: [] }],
    success: null,
  }
  assert.deepEqual(planCreateAcls(imageOf([A]), [A, B, B]), [nothing, created, nothing])
})

const DELETIONS: readonly [rule: string, filters: readonly AclFilter[], found: Acl[][], deleted: readonly Acl[]][] = [
  ['a filter without a match deletes nothing', [C], [[]], []],
  ['a filter deletes only what it matches', [B], [[B]], [B]],
  ['an ACL that two filters match is reported for both, and deleted once', [ANY, A], [[A, B], [A]], [A, B]],
]
for (const [rule, filters, success, deleted] of DELETIONS) {
  test(rule, () => {
    const sets = deleted.length === 0 ? [] : [{ ifRevision: [], puts: [], deletes: deleted.map(aclKey) }]
    assert.deepEqual(planDeleteAcls(imageOf([A, B]), filters), { sets, success })
  })
}

test('a request changes at most 10,000 ACLs', () => {
  const acls = Array.from({ length: 10_001 }, (_, i) => aclOf(`${i}`))
  const rejected = planCreateAcls(emptyImage, acls)
  assert.deepEqual([rejected.length, rejected[0], rejected.at(-1)], [10_001, TOO_MANY, TOO_MANY])
  assert.ok(!planCreateAcls(emptyImage, acls.slice(1)).some((plan) => plan instanceof ProtocolError))
  assert.equal(String(planDeleteAcls(imageOf(acls), [ANY])), String(TOO_MANY))
  const plan = planDeleteAcls(imageOf(acls.slice(1)), [ANY])
  assert.ok('sets' in plan && plan.sets.length > 1)
  assert.equal(plan.sets.flatMap(({ deletes }) => deletes).length, 10_000)
})
