/**
 * Two connections keep their caches while ACLs and their own identities change. Each decision must
 * be that of a full scan.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { eachWalk } from '@ottla/base/testing/walk.ts'
import type { Acl } from '@ottla/protocol'
import { AclAuthorizer } from './acl-authorizer.ts'
import { AuthorizationCache } from './authorization-cache.ts'
import { type Action, NO_GROUPS, type Requester } from './authorizer.ts'

const TYPES = ['topic', 'group', 'transactionalId'] as const
const NAMES = ['a', 'ab']
const OPERATIONS = ['read', 'write'] as const
const USERS = ['User:ann', 'User:bob']
const GROUPS = [
  NO_GROUPS,
  null,
  ...[['Group:x'], ['Group:y'], ['Group:x', 'Group:y'], ['Group:root']].map((names) => new Set(names)),
]
const ACTIONS = TYPES.flatMap((type) =>
  NAMES.flatMap((name) => OPERATIONS.map((operation) => ({ type, name, operation }))),
)

test('no connection keeps a permission that it has lost, or lacks one that it has gained', async () => {
  await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 300 : 30 }, async (walk) => {
    const allowsUnlisted = walk.oneIn(3, 'resources without ACLs are open')
    const authorizer = new AclAuthorizer({ superUsers: new Set(['Group:root']), allowsUnlisted }, new MemoryLogger())
    const connections = ['10.0.0.1', '10.0.0.2'].map((address) => ({
      address,
      principal: 'User:ann',
      groups: NO_GROUPS as Requester['groups'],
      cache: new AuthorizationCache(authorizer),
      last: ACTIONS[0]!,
    }))
    let acls = new Map<string, Acl>()

    function isAllowed(client: Requester, { type, name, operation }: Action): boolean {
      const { groups } = client
      const ofResource = [...acls.values()].filter(
        ({ resourceType, patternType, resourceName }) =>
          resourceType === type &&
          (patternType === 'prefixed' ? name.startsWith(resourceName) : [name, '*'].includes(resourceName)),
      )
      if (groups?.has('Group:root') || (allowsUnlisted && ofResource.length === 0)) return true
      const applying = ofResource
        .filter((acl) => [operation, 'all'].includes(acl.operation) && [client.address, '*'].includes(acl.host))
        .filter(({ principal, permission }) =>
          principal.startsWith('Group:')
            ? (groups?.has(principal) ?? permission === 'deny')
            : [client.principal, 'User:*'].includes(principal),
        )
      return applying.length > 0 && applying.every(({ permission }) => permission === 'allow')
    }

    await walk.take(
      60,
      {
        'an ACL is stored': [
          4,
          () => {
            acls = new Map(acls).set(walk.pick([...'0123456789']), {
              permission: walk.pick(['allow', 'allow', 'deny']),
              principal: walk.pick([...USERS, 'User:*', 'Group:x', 'Group:y']),
              host: walk.pick(['*', '*', '10.0.0.1']),
              operation: walk.pick([...OPERATIONS, 'all']),
              resourceType: walk.pick(TYPES),
              patternType: walk.pick(['literal', 'prefixed']),
              resourceName: walk.pick([...NAMES, '*']),
            })
          },
        ],
        'ACLs are deleted': () => (acls = new Map([...acls].filter(([id]) => !walk.oneIn(4, id)))),
        'a connection authenticates as': () => (walk.pick(connections).principal = walk.pick(USERS)),
        'a new token has other groups': [2, () => (walk.pick(connections).groups = walk.pick(GROUPS))],
      },
      () => {
        authorizer.publish({ acls })
        for (const client of connections) {
          // The last action comes first, because its result is the one that the cache is sure to have.
          for (const action of [client.last, ...ACTIONS.filter(() => walk.random.below(2) === 0)]) {
            assert.equal(
              client.cache.allows(client, action),
              isAllowed(client, action),
              `${client.address} ${Object.values(action)}`,
            )
            client.last = action
          }
        }
      },
    )
    for (const { cache } of connections) cache[Symbol.dispose]()
    assert.equal(authorizer.remembered.usedBytes, 0)
  })
})
