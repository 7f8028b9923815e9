import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkedAcl } from './acls.ts'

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
