import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AclOptions, aclsOf, checkedAcl } from './acls.ts'

test('warns that an asterisk within a principal name is matched literally', () => {
  const noteFor = (principal: string): string | null =>
    checkedAcl({
      principal,
      host: '*',
      permission: 'deny',
      operation: 'all',
      resourceType: 'topic',
      resourceName: 't',
      patternType: 'literal',
    })
  assert.match(noteFor('User:b*') ?? '', /^"User:b\*" is treated as one user/)
  for (const principal of ['User:*', 'User:bob']) assert.equal(noteFor(principal), null)
})

test('an operation goes to the resources that have it, and is an error if none has, or a resource gets none', () => {
  const of = (allow: string, names: AclOptions) =>
    aclsOf('User:ann', { allow, ...names }).map((acl) => `${acl.principal} ${acl.operation} ${acl.resourceType}`)
  const both = { topic: ['t'], group: ['g'] }
  assert.deepEqual(of('read,write', both), ['User:ann read topic', 'User:ann write topic', 'User:ann read group'])
  assert.throws(() => of('write', both), /group/)
  assert.throws(() => of('read,write', { group: ['g'] }), /group/)
})
