import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { ACL_OPERATIONS, type Acl, type AclOperationName, type AclPermission } from '@ottla/protocol'
import { AclRules, type AclRulesOptions } from './acl-rules.ts'
import { type AclOperation, type Groups, NO_GROUPS, operationBit, type Requester } from './authorizer.ts'

const STRICT: AclRulesOptions = { superUsers: new Set(), allowsUnlisted: false }
const OPEN: AclRulesOptions = { ...STRICT, allowsUnlisted: true }
const ALICE: Requester = { principal: 'User:alice', groups: NO_GROUPS, address: '10.0.0.1' }

function acl(fields: Partial<Acl>): Acl {
  return {
    resourceType: 'topic',
    patternType: 'literal',
    resourceName: 'orders',
    principal: 'User:alice',
    host: '*',
    operation: 'read',
    permission: 'allow',
    ...fields,
  }
}

function allows(acls: readonly Acl[], operation: AclOperation, client = ALICE, name = 'orders'): boolean {
  return (new AclRules(acls, STRICT).allowed(client, 'topic', name) & operationBit(operation)) !== 0
}

function mayRead(rules: AclRules): boolean {
  return (rules.allowed(ALICE, 'topic', 'orders') & operationBit('read')) !== 0
}

test('an ALLOW ACL also allows the implied operations, but a DENY ACL does not deny them', () => {
  for (const operation of ['read', 'write', 'delete', 'alter'] as const) {
    assert.equal(allows([acl({ operation })], 'describe'), true, operation)
  }
  assert.equal(allows([acl({ operation: 'alterConfigs' })], 'describeConfigs'), true)
  assert.equal(allows([acl({ operation: 'create' })], 'describe'), false)
  const describing = [acl({ operation: 'describe' }), acl({ operation: 'read', permission: 'deny' })]
  assert.equal(allows(describing, 'describe'), true)
})

test('the host of an ACL can be an IP address in any notation, or an address range', () => {
  const from = (host: string, address: string) => allows([acl({ host })], 'read', { ...ALICE, address })
  assert.equal(from('0:0:0:0:0:0:0:1', '::1'), true)
  assert.equal(from('::ffff:10.0.0.1', '10.0.0.1'), true)
  assert.equal(from('10.0.0.2', '10.0.0.1'), false)
  assert.equal(from('10.0.0.0/8', '10.255.0.1'), true)
  assert.equal(from('10.0.0.0/8', '11.0.0.1'), false)
  assert.equal(from('fe80::/10', 'fe80::1%eth0'), true)
  assert.equal(from('0.0.0.0/0', '::1'), false)
  assert.equal(from('10.0.0.0/33', '10.0.0.1'), false)
  const denied = [acl({}), acl({ host: '10.0.0.0/24', permission: 'deny' })]
  assert.equal(allows(denied, 'read'), false)
  assert.equal(allows(denied, 'read', { ...ALICE, address: '10.0.1.1' }), true)
})

const prefixed = (resourceName: string, fields: Partial<Acl> = {}) =>
  acl({ patternType: 'prefixed', resourceName, ...fields })
const DENY = { permission: 'deny' } as const
const BOB = { principal: 'User:bob' }

/**
 * The outcomes are whether Alice may read `orders`, whether she may if unlisted resources are open, and whether she may
 * read any topic.
 */
const CASES: readonly (readonly [string, readonly Acl[], readonly [boolean, boolean, boolean]])[] = [
  ['no ACL', [], [false, true, false]],
  ['an ALLOW', [acl({})], [true, true, true]],
  ['an ALLOW of all operations', [acl({ operation: 'all' })], [true, true, true]],
  ['an ALLOW of another operation', [acl({ operation: 'write' })], [false, false, false]],
  ['an ALLOW on another topic', [acl({ resourceName: 'order' })], [false, true, true]],
  ['an ALLOW on a group of that name', [acl({ resourceType: 'group' })], [false, true, false]],
  ['an ALLOW on a group beside a topic ACL', [acl({ resourceType: 'group' }), acl(BOB)], [false, false, false]],
  ['an ALLOW for every user', [acl({ principal: 'User:*' })], [true, true, true]],
  ['an ALLOW for another user', [acl(BOB)], [false, false, false]],
  ['an ALLOW for another host', [acl({ host: '10.0.0.2' })], [false, false, false]],
  ['ALLOWs for two hosts', [acl({ host: '10.0.0.1' }), acl({ host: '10.0.0.2' })], [true, true, true]],
  ['ALLOWs for two ranges', [acl({ host: '10.0.0.0/8' }), acl({ host: '11.0.0.0/8' })], [true, true, true]],
  ['an ALLOW on every topic', [acl({ resourceName: '*' })], [true, true, true]],
  ['an ALLOW on every topic for another user', [acl({ resourceName: '*', ...BOB })], [false, false, false]],
  ['an ALLOW on a prefix', [prefixed('ord')], [true, true, true]],
  ['an ALLOW on the whole name as a prefix', [prefixed('orders')], [true, true, true]],
  ['an ALLOW on a longer prefix', [prefixed('orders2')], [false, true, true]],
  ['an ALLOW on another prefix', [prefixed('pay')], [false, true, true]],
  ['ALLOWs on a long and a short prefix', [prefixed('orders.europe'), prefixed('or')], [true, true, true]],
  [
    'an ALLOW on a prefix for another user',
    [prefixed('orders.eu', BOB), prefixed('orders', BOB)],
    [false, false, false],
  ],
  ['a DENY beside an ALLOW', [acl({}), acl(DENY)], [false, false, false]],
  ['a DENY for every user', [acl({}), acl({ principal: 'User:*', ...DENY })], [false, false, false]],
  ['a DENY for her host', [acl({ host: '10.0.0.1', ...DENY }), acl({ host: '10.0.0.1' })], [false, false, false]],
  ['a DENY for another host', [acl({}), acl({ host: '10.0.0.2', ...DENY })], [true, true, true]],
  ['a DENY on a prefix of an allowed name', [acl({}), prefixed('o', DENY)], [false, false, false]],
  ['a DENY on a prefix of an allowed prefix', [prefixed('ord'), prefixed('o', DENY)], [false, false, false]],
  ['a DENY on one name below an allowed prefix', [prefixed('orders'), acl(DENY)], [false, false, true]],
  ['a DENY on one of two allowed names', [acl({}), acl(DENY), acl({ resourceName: 'b' })], [false, false, true]],
  ['a DENY on one of two allowed prefixes', [prefixed('o'), prefixed('o', DENY), prefixed('b')], [false, false, true]],
  ['a DENY on every topic', [prefixed('ord'), acl({ resourceName: '*', ...DENY })], [false, false, false]],
  ['a DENY on one prefix of all topics', [acl({ resourceName: '*' }), prefixed('h', DENY)], [true, true, true]],
]

for (const [rule, acls, expected] of CASES) {
  test(`Alice ${expected[0] ? 'may' : 'may not'} read a topic with ${rule}`, () => {
    const [strict, open] = [new AclRules(acls, STRICT), new AclRules(acls, OPEN)]
    assert.deepEqual([mayRead(strict), mayRead(open), strict.allowsByResourceType(ALICE, 'read', 'topic')], expected)
  })
}

const [DEV, OPS, HR] = [{ principal: 'Group:dev' }, { principal: 'Group:ops' }, { principal: 'Group:hr' }]
const MEMBER: Requester = { ...ALICE, groups: new Set([DEV.principal, OPS.principal]) }
const UNKNOWN: Requester = { ...ALICE, groups: null }

/**
 * The outcomes are whether Alice may read `orders` as a member of dev and ops, without groups, and with unknown groups.
 */
const GROUP_CASES: readonly (readonly [string, readonly Acl[], readonly [boolean, boolean, boolean]])[] = [
  ['an ALLOW for her', [acl({})], [true, true, true]],
  ['an ALLOW for one of her groups', [acl(OPS)], [true, false, false]],
  ['an ALLOW for another group', [acl(HR)], [false, false, false]],
  ['an ALLOW for a group with her name', [acl({ principal: 'Group:alice' })], [false, false, false]],
  ['an ALLOW for a user with her group’s name', [acl({ principal: 'User:dev' })], [false, false, false]],
  ['an ALLOW for her group in upper case', [acl({ principal: 'Group:DEV' })], [false, false, false]],
  ['an ALLOW for Group:*', [acl({ principal: 'Group:*' })], [false, false, false]],
  ['ALLOWs for more groups than she has', [acl(HR), acl(OPS), acl({ principal: 'Group:x' })], [true, false, false]],
  ['an ALLOW for her group at another host', [acl({ ...DEV, host: '10.0.0.2' })], [false, false, false]],
  ['an ALLOW for her group on every topic', [acl({ ...DEV, resourceName: '*' })], [true, false, false]],
  ['an ALLOW for her group on a prefix', [prefixed('orders2', OPS), prefixed('or', DEV)], [true, false, false]],
  ['an ALLOW for her group on the whole name as a prefix', [prefixed('orders', DEV)], [true, false, false]],
  ['an ALLOW for her group and a DENY for her', [acl(DEV), acl(DENY)], [false, false, false]],
  [
    'an ALLOW for her group and a DENY for all',
    [acl(DEV), acl({ principal: 'User:*', ...DENY })],
    [false, false, false],
  ],
  ['an ALLOW and a DENY for her two groups', [acl(DEV), acl({ ...OPS, ...DENY })], [false, false, false]],
  ['an ALLOW for her and a DENY for her group', [acl({}), acl({ ...OPS, ...DENY })], [false, true, false]],
  [
    'an ALLOW for her and a DENY for her group on a prefix',
    [acl({}), prefixed('o', { ...OPS, ...DENY })],
    [false, true, false],
  ],
  ['an ALLOW for her and a DENY for another group', [acl({}), acl({ ...HR, ...DENY })], [true, true, false]],
  ['an ALLOW for her and a DENY for another user', [acl({}), acl(HR), acl({ ...BOB, ...DENY })], [true, true, true]],
  [
    'an ALLOW for her and a DENY for a group at another host',
    [acl({}), acl({ ...OPS, ...DENY, host: '::1' })],
    [true, true, true],
  ],
]

for (const [rule, acls, expected] of GROUP_CASES) {
  test(`a member of groups ${expected[0] ? 'may' : 'may not'} read a topic with ${rule}`, () => {
    const decisions = (rules: AclRules): boolean[] =>
      [MEMBER, ALICE, UNKNOWN].map((client) => (rules.allowed(client, 'topic', 'orders') & operationBit('read')) !== 0)
    const strict = new AclRules(acls, STRICT)
    assert.deepEqual(decisions(strict), expected)
    assert.deepEqual(decisions(new AclRules(acls, OPEN)), expected, 'an ACL of a group closes an unlisted topic')
    assert.deepEqual(
      [MEMBER, ALICE, UNKNOWN].map((client) => strict.allowsByResourceType(client, 'read', 'topic')),
      expected,
    )
  })
}

test('a group in super.users has all permissions, despite a DENY', () => {
  const options = { ...STRICT, superUsers: new Set(['User:root', HR.principal, OPS.principal]) }
  const acls = [acl({ ...DEV, ...DENY }), acl(DENY)]
  const allowed = (rules: AclRules) =>
    [MEMBER, ALICE, UNKNOWN].map((client) => rules.allowed(client, 'topic', 'orders'))
  assert.deepEqual(allowed(new AclRules(acls, options)), [~0, 0, 0])
})

const [OWN, OF_DEV, AGAINST_OPS] = [acl({}), prefixed('ord', { ...DEV, operation: 'all' }), acl({ ...OPS, ...DENY })]
const IRRELEVANT = [acl(HR), acl({ operation: 'write' }), acl({ ...DENY, host: '::1' }), acl({ resourceName: 'b' })]
const superUsers = (principal: string): AclRulesOptions => ({ ...OPEN, superUsers: new Set([principal]) })

for (const [options, client, acls, isAllowed, rule, listed, superUser = null] of [
  [STRICT, MEMBER, [], false, 'no-allow-acl', []],
  [OPEN, MEMBER, [], true, 'no-acl-found', []],
  [OPEN, MEMBER, IRRELEVANT, false, 'no-allow-acl', []],
  [STRICT, MEMBER, [...IRRELEVANT, OF_DEV, OWN], true, 'allow-acl', [OF_DEV, OWN]],
  [STRICT, MEMBER, [...IRRELEVANT, OF_DEV, AGAINST_OPS], false, 'deny-acl', [AGAINST_OPS, OF_DEV]],
  [STRICT, UNKNOWN, [OF_DEV, OWN, AGAINST_OPS], false, 'deny-acl', [AGAINST_OPS, OWN]],
  [superUsers('User:alice'), MEMBER, [AGAINST_OPS], true, 'super-user', [], 'User:alice'],
  [superUsers('Group:ops'), MEMBER, [], true, 'super-user', [], 'Group:ops'],
  [OPEN, { ...ALICE, principal: 'Service:registry?topic=_schemas' }, [], false, 'service', []],
] as const) {
  test(`explains a decision by the rule ${rule}, among ${acls.length} ACLs`, () => {
    const explanation = new AclRules(acls, options).explain(client, {
      operation: 'read',
      type: 'topic',
      name: 'orders',
    })
    assert.deepEqual(explanation, { isAllowed, rule, superUser, acls: listed })
  })
}

test('the work of a decision does not grow with the number of the client’s groups', (t) => {
  const all = Array.from({ length: 1000 }, (_, i) => `Group:${i}`)
  const rules = new AclRules(
    all.flatMap((principal, i) => [
      acl({ principal, resourceName: `t${i}` }),
      prefixed(`p${i % 10}${i}.`, { principal }),
    ]),
    STRICT,
  )
  const [get, has] = [t.mock.method(Map.prototype, 'get'), t.mock.method(Set.prototype, 'has')]
  const lookups = [0, 2, 200, 1000].map((count) => {
    const client = { ...ALICE, groups: new Set(all.slice(0, count)) }
    const before = get.mock.callCount() + has.mock.callCount()
    rules.allowed(client, 'topic', 'p11.orders')
    return get.mock.callCount() + has.mock.callCount() - before
  })
  t.mock.restoreAll()
  const [none, two] = lookups
  assert.deepEqual(lookups, [none, two, two, two])
  assert.ok(none! < two!)
})

test('a resource is unlisted again when its last ACL is removed, and the earlier rules do not change', () => {
  for (const one of [acl(BOB), prefixed('ord', BOB)]) {
    const before = new AclRules([prefixed('x', BOB)], OPEN)
    assert.equal(mayRead(before), true)
    const listed = before.with({ added: [one], removed: [] })
    const unlisted = listed.with({ added: [], removed: [one] })
    assert.deepEqual([before, listed, unlisted].map(mayRead), [true, false, true])
  }
})

test('a client may use some resource of a type if unlisted resources are open, or if it is a super user', () => {
  for (const options of [OPEN, { ...STRICT, superUsers: new Set([ALICE.principal]) }])
    assert.equal(new AclRules([acl(DENY)], options).allowsByResourceType(ALICE, 'read', 'topic'), true)
})

test('as in Kafka, whether a client may use some unlisted resource is decided for the name "hardcode"', () => {
  const rules = new AclRules([acl({ resourceName: 'hardcode', ...BOB })], OPEN)
  assert.equal(rules.allowsByResourceType(ALICE, 'read', 'topic'), false)
})

test('a user named * has exactly the permissions of every user', () => {
  const rules = new AclRules([acl({ principal: 'User:*', operation: 'create' }), acl({})], STRICT)
  assert.equal(rules.allowed({ ...ALICE, principal: 'User:*' }, 'topic', 'orders'), operationBit('create'))
})

test('a service may do everything with the resources that it owns and nothing with others, regardless of ACLs', () => {
  const rules = new AclRules([acl({ principal: 'User:*' }), prefixed('_', { principal: 'User:*', ...DENY })], OPEN)
  const service = { ...ALICE, principal: 'Service:registry?topic=_schemas' }
  const allowed = ['_schemas', 'orders', 'unlisted'].map((name) => rules.allowed(service, 'topic', name))
  assert.deepEqual(allowed, [~0, 0, 0])
})

/** A reference implementation of Kafka's rules that scans all ACLs. */
function naive(acls: readonly Acl[], client: Requester, action: { operation: AclOperation; name: string }): boolean {
  const candidates = acls.filter(({ patternType, resourceName }) =>
    patternType === 'prefixed'
      ? action.name.startsWith(resourceName)
      : resourceName === action.name || resourceName === '*',
  )
  const mine = candidates.filter((one) => isFor(one, client))
  const isDenied = mine.some(
    ({ permission, operation }) => permission === 'deny' && (operation === 'all' || operation === action.operation),
  )
  if (isDenied) return false
  return mine.some(({ permission, operation }) => {
    if (permission === 'deny') return false
    if (operation === 'all' || operation === action.operation) return true
    if (action.operation === 'describe') return ['read', 'write', 'delete', 'alter'].includes(operation)
    return action.operation === 'describeConfigs' && operation === 'alterConfigs'
  })
}

function isFor({ principal, host, permission }: Acl, client: Requester): boolean {
  const groups = client.groups ?? (permission === 'deny' ? GROUPS : [])
  return [client.principal, 'User:*', ...groups].includes(principal) && [client.address, '*'].includes(host)
}

/** A reference implementation of Kafka's check of whether a client may write to any topic. */
function naiveSomewhere(acls: readonly Acl[], client: Requester): boolean {
  if (naive(acls, client, { operation: 'write', name: 'hardcode' })) return true
  const mine = acls.filter((one) => isFor(one, client) && ['write', 'all'].includes(one.operation))
  const named = (permission: AclPermission, patternType: Acl['patternType']): string[] =>
    mine
      .filter((one) => one.permission === permission && one.patternType === patternType)
      .map((one) => one.resourceName)
  if (named('deny', 'literal').includes('*')) return false
  if (named('allow', 'literal').includes('*')) return true
  const isBelowDenied = (name: string) => named('deny', 'prefixed').some((prefix) => name.startsWith(prefix))
  const literal = named('allow', 'literal').filter((name) => !named('deny', 'literal').includes(name))
  return [...literal, ...named('allow', 'prefixed')].some((name) => !isBelowDenied(name))
}

const GROUPS = ['Group:a', 'Group:b', 'Group:c']
const NAMES = ['a', 'ab', 'abc', 'b', 'hardcode', 'h', '*']
const OPERATIONS = Object.keys(ACL_OPERATIONS) as AclOperationName[]
const anAcl = fc.record({
  resourceType: fc.constant('topic' as const),
  patternType: fc.constantFrom('literal' as const, 'prefixed' as const),
  resourceName: fc.constantFrom(...NAMES),
  principal: fc.constantFrom('User:a', 'User:b', 'User:*', 'Group:*', ...GROUPS),
  host: fc.constantFrom('*', '10.0.0.1', '10.0.0.2'),
  operation: fc.constantFrom(...OPERATIONS),
  permission: fc.constantFrom('allow' as const, 'deny' as const),
})
const aClient = fc.record({
  principal: fc.constantFrom('User:a', 'User:b', 'User:c', 'Group:x'),
  groups: fc.constantFrom<Groups>(null, ...[0, 1, 2, 3].map((count) => new Set(GROUPS.slice(0, count)))),
  address: fc.constantFrom('10.0.0.1', '10.0.0.3'),
})

/** The explanation lists exactly the ACLs that a full scan finds to allow or deny Describe by themselves. */
function checkExplanation(
  rules: AclRules,
  { acls, client, name }: { acls: Acl[]; client: Requester; name: string },
): void {
  const action = { operation: 'describe', type: 'topic', name } as const
  const allowing = acls.filter((one) => naive([one], client, action))
  const open = acl({ principal: 'User:*', resourceName: '*', operation: 'all' })
  const denying = acls.filter((one) => !naive([open, one], client, action))
  const { isAllowed, acls: listed } = rules.explain(client, action)
  assert.equal(isAllowed, naive(acls, client, action))
  assert.deepEqual(
    [new Set(listed), listed.length],
    [new Set([...denying, ...allowing]), denying.length + allowing.length],
  )
}

test('the ACL index makes the same decisions as a full scan that applies Kafka’s rules', async () => {
  await fc.assert(
    fc.property(fc.array(anAcl, { maxLength: 12 }), aClient, (acls, client) => {
      const rules = new AclRules(acls, STRICT)
      for (const name of [...NAMES, 'abcd', 'other']) {
        const allowed = rules.allowed(client, 'topic', name)
        for (const operation of OPERATIONS) {
          if (operation === 'all') continue
          const isAllowed = (allowed & operationBit(operation)) !== 0
          assert.equal(isAllowed, naive(acls, client, { operation, name }), `${operation} ${name}`)
          if (operation === 'describe') checkExplanation(rules, { acls, client, name })
        }
      }
      assert.equal(rules.allowsByResourceType(client, 'write', 'topic'), naiveSomewhere(acls, client))
    }),
    { numRuns: 2000 },
  )
})

test('incrementally updated rules match rules built from scratch', async () => {
  const changes = fc.array(fc.record({ add: fc.array(anAcl, { maxLength: 3 }), removeAt: fc.nat(20) }), {
    maxLength: 8,
  })
  await fc.assert(
    fc.property(changes, aClient, (steps, client) => {
      let [acls, rules]: [Acl[], AclRules] = [[], new AclRules([], STRICT)]
      for (const { add, removeAt } of steps) {
        const removed = acls.slice(removeAt, removeAt + 2)
        acls = [...acls.filter((one) => !removed.includes(one)), ...add]
        rules = rules.with({ added: add, removed })
      }
      const rebuilt = new AclRules(acls, STRICT)
      for (const name of [...NAMES, 'abcd']) {
        assert.equal(rules.allowed(client, 'topic', name), rebuilt.allowed(client, 'topic', name), name)
      }
      assert.equal(
        rules.allowsByResourceType(client, 'write', 'topic'),
        rebuilt.allowsByResourceType(client, 'write', 'topic'),
      )
    }),
    { numRuns: 1000 },
  )
})

test('super users have all permissions, and allow.everyone.if.no.acl.found controls access to resources without ACLs', () => {
  const acls = [acl({ principal: 'User:*', operation: 'all', permission: 'deny' })]
  const rules = new AclRules(acls, { superUsers: new Set(['User:root']), allowsUnlisted: true })
  const may = (principal: string, name: string) =>
    (rules.allowed({ ...ALICE, principal }, 'topic', name) & operationBit('write')) !== 0
  assert.deepEqual(
    [may('User:root', 'orders'), may('User:alice', 'orders'), may('User:alice', 'free')],
    [true, false, true],
  )
  assert.equal(new AclRules(acls, STRICT).allowed(ALICE, 'topic', 'free'), 0)
})

test('an authorization check reads only the client’s ACLs, not the prefixed ACLs of other principals', (t) => {
  const others = Array.from({ length: 100 }, (_, i) =>
    acl({ patternType: 'prefixed', resourceName: 'x'.repeat(i + 1), principal: 'User:bob' }),
  )
  const rules = new AclRules(others, STRICT)
  const slice = t.mock.method(String.prototype, 'slice')
  assert.equal(rules.allowed(ALICE, 'topic', 'x'.repeat(200)), 0)
  assert.equal(slice.mock.callCount(), 0)
  // With allow.everyone.if.no.acl.found, the ACLs of other principals matter, except for ACLs on longer resource names.
  const open = new AclRules(others, { ...STRICT, allowsUnlisted: true })
  assert.notEqual(open.allowed(ALICE, 'topic', 'yyyy'), 0)
  assert.equal(slice.mock.callCount(), 4)
})
