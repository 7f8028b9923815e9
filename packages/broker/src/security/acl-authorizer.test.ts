import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { loadConfig } from '@ottla/config'
import type { Acl } from '@ottla/protocol'
import { AclAuthorizer } from './acl-authorizer.ts'
import { operationBit } from './authorizer.ts'

const ACL: Acl = {
  resourceType: 'topic',
  patternType: 'literal',
  resourceName: 't',
  principal: 'User:a',
  host: '*',
  operation: 'read',
  permission: 'deny',
}

test('logs once at startup if there are ACLs that can never match', () => {
  const logger = new MemoryLogger()
  const overrides = { 'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer' }
  const authorizer = AclAuthorizer.for(loadConfig({ overrides }).config, logger)!
  const hosts = ['*', '::1', '10.0.0.0/8', 'localhost', '10.0.0.*']
  const acls = new Map(hosts.map((host) => [host, { ...ACL, host }]))
  acls.set('group', { ...ACL, principal: 'Group:a' })
  authorizer.publish(acls)
  authorizer.publish(new Map([...acls, ['a', { ...ACL, host: 'a' }]]))
  assert.deepEqual(
    logger.lines.map(({ fields }) => fields),
    [{ event: 'acl.unmatchable', count: 3, first: 'deny User:a at localhost for topic t' }],
  )
})

const ENABLED = { 'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer' }

function authorizerOf(overrides: Record<string, string>, logger = new MemoryLogger()): AclAuthorizer | null {
  return AclAuthorizer.for(loadConfig({ overrides }).config, logger)
}

function mayRead({ rules }: AclAuthorizer, principal = 'User:a'): boolean {
  return (rules.allowed({ principal, address: '10.0.0.1' }, 'topic', 't') & operationBit('read')) !== 0
}

test('there is no authorizer unless authorizer.class.name is set', () => assert.equal(authorizerOf({}), null))

for (const [rule, settings, readers] of [
  ['nobody by default', {}, []],
  ['the super users', { 'super.users': 'User:root;User:b' }, ['User:root']],
  [
    'everyone with allow.everyone.if.no.acl.found',
    { 'allow.everyone.if.no.acl.found': 'true' },
    ['User:a', 'User:root'],
  ],
] as const) {
  test(`a topic without ACLs is open to ${rule}`, () => {
    const authorizer = authorizerOf({ ...ENABLED, ...settings })!
    const allowed = () => ['User:a', 'User:root'].filter((principal) => mayRead(authorizer, principal))
    assert.deepEqual(allowed(), readers)
    authorizer.publish(new Map([['other', { ...ACL, resourceName: 'other' }]]))
    assert.deepEqual(allowed(), readers)
  })
}

test('the rules follow each added, replaced and removed ACL', () => {
  const logger = new MemoryLogger()
  const authorizer = authorizerOf(ENABLED, logger)!
  const allow: Acl = { ...ACL, permission: 'allow' }
  for (const [step, acls, isAllowed] of [
    ['an ALLOW is added', { allow }, true],
    ['a DENY is added', { allow, deny: ACL }, false],
    ['the DENY is removed', { allow }, true],
    ['the ALLOW is replaced', { allow: { ...allow, principal: 'User:b' } }, false],
    ['the ALLOW is restored', { allow }, true],
    ['the ALLOW is removed', {}, false],
  ] as const) {
    const image = new Map<string, Acl>(Object.entries(acls))
    const outcome = [authorizer.publish(image), authorizer.publish(image), mayRead(authorizer)]
    assert.deepEqual(outcome, [true, false, isAllowed], step)
  }
  assert.deepEqual(logger.lines, [])
})

test('the authorization caches share 32 MiB', () => {
  const { remembered } = authorizerOf(ENABLED)!
  assert.deepEqual(
    [1, 32 * 2 ** 20 - 1, 1].map((bytes) => remembered.tryTake(bytes)),
    [true, true, false],
  )
})
