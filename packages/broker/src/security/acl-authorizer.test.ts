import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { loadConfig } from '@ottla/config'
import type { Acl } from '@ottla/protocol'
import { AclAuthorizer } from './acl-authorizer.ts'
import { type Groups, NO_GROUPS, operationBit } from './authorizer.ts'

const ACL: Acl = {
  resourceType: 'topic',
  patternType: 'literal',
  resourceName: 't',
  principal: 'User:a',
  host: '*',
  operation: 'read',
  permission: 'deny',
}

function imageOf(acls: ReadonlyMap<string, Acl>) {
  return { acls }
}

test('logs once at startup if there are ACLs that can never match', () => {
  const logger = new MemoryLogger()
  const overrides = { 'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer' }
  const authorizer = AclAuthorizer.for(loadConfig({ overrides }).config, logger)!
  const hosts = ['*', '::1', '10.0.0.0/8', 'localhost', '10.0.0.*']
  const acls = new Map(hosts.map((host) => [host, { ...ACL, host }]))
  for (const principal of ['Group:a', 'Role:a']) acls.set(principal, { ...ACL, principal })
  authorizer.publish(imageOf(acls))
  authorizer.publish(imageOf(new Map([...acls, ['a', { ...ACL, host: 'a' }]])))
  assert.deepEqual(
    logger.lines.map(({ fields }) => fields),
    [{ event: 'acl.unmatchable', count: 3, first: 'deny User:a at localhost for topic t' }],
  )
})

const ENABLED = { 'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer' }

function authorizerOf(overrides: Record<string, string>, logger = new MemoryLogger()): AclAuthorizer | null {
  return AclAuthorizer.for(loadConfig({ overrides }).config, logger)
}

function mayRead({ rules }: AclAuthorizer, principal = 'User:a', groups: Groups = NO_GROUPS): boolean {
  return (rules.allowed({ principal, groups, address: '10.0.0.1' }, 'topic', 't') & operationBit('read')) !== 0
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
    authorizer.publish(imageOf(new Map([['other', { ...ACL, resourceName: 'other' }]])))
    assert.deepEqual(allowed(), readers)
  })
}

const OF_GROUP = new Map<string, Acl>([
  ['allow', { ...ACL, permission: 'allow' }],
  ['deny', { ...ACL, principal: 'Group:g' }],
])

test('the DENY of a group applies to its members, and to a client whose groups are unknown', () => {
  const authorizer = authorizerOf(ENABLED)!
  assert.deepEqual(
    [1, 2].map(() => authorizer.publish(imageOf(OF_GROUP))),
    [true, false],
  )
  const decisions = [new Set(['Group:g']), null, NO_GROUPS].map((groups) => mayRead(authorizer, 'User:a', groups))
  assert.deepEqual(decisions, [false, false, true])
})

test('logs once which listeners do not read groups, when the ACL of a group begins to apply', () => {
  const logger = new MemoryLogger()
  const settings = {
    ...ENABLED,
    listeners: 'A://:1,B://:2,C://:3',
    'inter.broker.listener.name': 'C',
    'listener.security.protocol.map': 'A:SASL_PLAINTEXT,B:SASL_PLAINTEXT,C:PLAINTEXT',
    'sasl.enabled.mechanisms': 'OAUTHBEARER',
    'listener.name.a.oauthbearer.sasl.oauthbearer.groups.claim.name': 'groups',
  }
  const authorizer = authorizerOf(settings, logger)!
  const images = [imageOf(new Map([['a', ACL]])), imageOf(OF_GROUP), imageOf(new Map()), imageOf(OF_GROUP)]
  assert.deepEqual(
    images.map((image) => authorizer.publish(image) && logger.lines.length),
    [0, 1, 1, 1],
  )
  assert.deepEqual(logger.lines[0]!.fields, { event: 'acl.groups-unknown', listeners: 'B' })
})
