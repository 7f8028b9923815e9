import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteBudget } from '@ottla/base'
import { type AccessRules, allowAll, operationBit } from '../../security/authorizer.ts'
import { ClientIdentity, ClientRequestContext } from './client-identity.ts'

test('long client-supplied strings are truncated in the client identity', () => {
  const client = new ClientIdentity({ listener: 'PLAINTEXT', address: '::1', connectionId: 1, authorizer: allowAll })
  const long = 'a'.repeat(32_767)
  const context = new ClientRequestContext(client, { apiVersion: 4, clientId: long, receivedMs: 0 })
  client.clientId = long
  context.identify(long, long)
  for (const text of [client.clientId, client.softwareName, client.softwareVersion]) assert.equal(text, 'a'.repeat(256))
  client.clientId = 'orders'
  assert.equal(client.clientId, 'orders')
  assert.equal(context.clientId, long)
})

/** Only Ann at 10.0.0.1 has a permission, which is to read. */
const RULES: AccessRules = {
  allowed: ({ principal, address }) => (principal === 'User:ann' && address === '10.0.0.1' ? operationBit('read') : 0),
  allowsByResourceType: (client, operation, type) => RULES.allowed(client, type, '') === operationBit(operation),
  explain: () => assert.fail(),
}

function connect(rules: AccessRules | null = RULES) {
  const authorizer = { rules, remembered: new ByteBudget('test', 10_000) }
  const client = new ClientIdentity({ listener: 'SSL', address: '10.0.0.1', port: 4711, connectionId: 3, authorizer })
  const request = () => new ClientRequestContext(client, { apiVersion: 4, clientId: 'app', receivedMs: 5_000 })
  return { client, request, remembered: authorizer.remembered }
}

const ANN = { address: '10.0.0.1', principal: 'User:ann' }

const CHANGES: readonly (readonly [string, (context: ClientRequestContext) => void, readonly unknown[]])[] = [
  ['keeps its own permissions', () => {}, ['User:ann', '10.0.0.1', null, true, false]],
  [
    'that is a broker has all permissions',
    (context) => context.acceptBroker(0),
    ['Broker:0', '10.0.0.1', 0, true, true],
  ],
  [
    'for another user has the permissions of that user',
    (context) => context.impersonate({ ...ANN, principal: 'User:bob' }),
    ['User:bob', '10.0.0.1', null, false, false],
  ],
  [
    'for another address loses the cached permissions of its own address',
    (context) => context.impersonate({ address: '10.0.0.2', principal: null }),
    ['User:ann', '10.0.0.2', null, false, false],
  ],
]

test("a connection has its person's name, but not while it acts for another user", () => {
  const { client, request } = connect()
  client.fullName = 'Ann Lee'
  request().impersonate({ ...ANN, principal: null })
  assert.equal(request().fullName, 'Ann Lee')
  request().impersonate({ ...ANN, principal: 'User:bob' })
  assert.equal(request().fullName, undefined)
})

for (const [rule, change, expected] of CHANGES) {
  test(`a connection ${rule}`, () => {
    const { client, request, remembered } = connect()
    client.principal = 'User:ann'
    const context = request()
    assert.equal(context.authorize('read', 'topic', 't'), true)
    change(context)
    const operations = ['read', 'write'] as const
    const allowed = operations.map((operation) => context.authorize(operation, 'topic', 't'))
    assert.deepEqual([context.principal, context.clientAddress, context.brokerId, ...allowed], expected)
    assert.deepEqual(
      operations.map((operation) => context.authorizeByResourceType(operation, 'topic')),
      allowed,
    )
    assert.equal(context.denials !== null, allowed.includes(false))
    client.abortClosed()
    assert.equal(remembered.usedBytes, 0)
  })
}

test('a new connection is anonymous, and has permissions only if there is no authorizer', () => {
  const { client, request } = connect()
  const { principal, isTokenAuthenticated, listener, clientPort, connectionId } = request()
  assert.deepEqual(
    [principal, isTokenAuthenticated, listener, clientPort, connectionId],
    ['User:ANONYMOUS', false, 'SSL', 4711, 3],
  )
  assert.deepEqual(
    [client.clientId, client.softwareName, client.softwareVersion, client.isLoggingIn],
    ['', 'unknown', 'unknown', false],
  )
  assert.deepEqual(
    [request(), connect(null).request()].map((one) => one.authorize('read', 'topic', 't')),
    [false, true],
  )
  client.isTokenAuthenticated = true
  assert.equal(request().isTokenAuthenticated, true)
})

test('the signal of a connection aborts when it closes, whether it was created before or after', () => {
  const [early, late] = [connect(), connect()]
  const signal = early.request().closed
  assert.deepEqual([signal.aborted, early.request().closed === signal], [false, true])
  for (const { client } of [early, late]) client.abortClosed()
  assert.deepEqual([signal.aborted, late.request().closed.aborted], [true, true])
})

test('a request keeps its longest pause and its callbacks, and passes its cost and software to the connection', () => {
  const { client, request } = connect()
  const [context, hold, release] = [request(), Promise.resolve(), () => {}]
  for (const ms of [30, 20]) {
    context.pauseFor(ms)
    context.charge(ms)
  }
  context.holdNext(hold)
  context.releaseAfterSend(release)
  context.identify('kcat', '1.7')
  context.memory.takeNow(100)
  context.memory.give(100)
  assert.deepEqual([context.pauseMs, client.uncountedMs, context.hold, context.release], [30, 50, hold, release])
  assert.deepEqual([request().clientSoftwareName, request().clientSoftwareVersion], ['kcat', '1.7'])
})

test('a forwarded principal does not inherit the groups of the connection, but a forwarded address keeps them', () => {
  const { client, request } = connect()
  client.groups = new Set(['Group:a'])
  client.impersonate({ ...ANN, principal: null })
  assert.deepEqual(request().groups, new Set(['Group:a']))
  client.impersonate(ANN)
  assert.deepEqual(request().groups, new Set())
})
