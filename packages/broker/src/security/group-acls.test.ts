import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupAclRejection } from './group-acls.ts'

const WITH = new Map([
  ['listener A', 'SASL_SSL'],
  ['listener A sasl.oauthbearer.groups.claim.name', 'groups'],
])
const WITHOUT = new Map([['listener A sasl.oauthbearer.sub.claim.name', 'groups']])

for (const [what, brokers, expected] of [
  ['all brokers read groups', [WITH, WITH], null],
  ['one broker reads groups', [WITHOUT, WITH], null],
  ['no broker reads groups', [WITHOUT, undefined], /^INVALID_REQUEST .*Set sasl.oauthbearer.groups.claim.name/],
] as const) {
  test(`an ACL of a group is ${expected === null ? 'accepted' : 'rejected'} if ${what}`, () => {
    const supports = new Map(
      brokers.map((protection, id) => [id, { incarnation: '', ranges: new Map(), ...(protection && { protection }) }]),
    )
    const rejection = groupAclRejection({ supports })
    if (expected === null) assert.equal(rejection, null)
    else assert.match(`${rejection?.error} ${rejection?.message}`, expected)
  })
}
