import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { loadConfig } from '@ottla/config'
import type { Acl } from '@ottla/protocol'
import { AclAuthorizer } from './acl-authorizer.ts'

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
