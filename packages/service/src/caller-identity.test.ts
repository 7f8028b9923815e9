/** Tests as whom the runtime lets a caller act: at the brokers, at other services, and in the audit trail. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { AuthenticationError } from '@ottla/client/errors'
import { gatewayToken } from '@ottla/client/gateway-token'
import { CallerClients, type User } from './caller-clients.ts'
import { type RuntimePorts, ServiceRuntime } from './runtime.ts'
import { type Caller, HttpError, type Service } from './service.ts'
import type { ClusterAddress, ServiceConfig, ServiceRequest } from './service-config.ts'
import { TopicDeniedError } from './topic-access.ts'

interface Visit extends Partial<ServiceRequest> {
  readonly settings?: ServiceConfig['settings']
  /** The listener on which the request arrives. */
  readonly at?: Partial<ClusterAddress>
}

const secret = 's'.repeat(32)
const REMOTE = { address: '192.0.2.7', principal: null, signed: new Uint8Array() }
const CERTIFIED = { ...REMOTE, principal: 'User:CN=ann' }
const SASL = { mechanisms: ['PLAIN'] } as const
const PASSWORD = { at: SASL, headers: { authorization: `Basic ${btoa('ann:secret')}` } }
const TOKEN = { settings: { token: 't' }, headers: { authorization: 'Bearer t' } }
const PROVIDER = {
  at: { ...SASL, oauth: { userClaim: 'sub' } },
  headers: { authorization: `Bearer e30.${Buffer.from('{"sub":"bob"}').toString('base64url')}.x` },
}
const HOLDER = {
  settings: { 'jwt.secret': secret, 'jwt.user.info': 'web:secret' },
  headers: { authorization: `Bearer ${gatewayToken({ secret, read: ['t'], expiresInMs: 86_400_000 })}` },
}
const withIdentity = (identity: object | null) => ({ at: { tls: { identity } as ClusterAddress['tls'] } })

/** Sends one request to a route that calls `act`, and resolves with the status. */
async function visit(
  { settings = {}, at, ...sent }: Visit,
  act: (caller: Caller) => unknown,
  ports: Partial<RuntimePorts> = {},
): Promise<number> {
  const cluster = { bootstrap: '', mechanisms: [], tls: null, shortcuts: [] }
  const config = { name: 'sample', settings, cluster, listeners: { MAIN: { ...cluster, ...at } } }
  const service: Service = ({ routes }) => {
    routes.all('*', async (c) => {
      await act(c.env)
      return c.text('')
    })
  }
  await using runtime = await ServiceRuntime.open(service, config, {
    logger: new MemoryLogger(),
    traffic: async () => null,
    ...ports,
  })
  const request = {
    method: 'GET',
    url: '/',
    headers: {},
    isLocal: true,
    body: new Uint8Array(),
    listener: 'MAIN',
    caller: REMOTE,
    ...sent,
  }
  return (await runtime.handle(request, new AbortController().signal)).status
}

/** Lets the brokers accept everyone. Returns the users for whom a client is requested. */
function acceptAll(t: TestContext): User[] {
  const users: User[] = []
  t.mock.method(CallerClients.prototype, 'of', async (user: User) => void users.push(user))
  return users
}

/** `forwarded` means that the brokers get the caller's own address and certificate. */
const CASES: [who: string, visit: Visit, user: string | null, facts: string][] = [
  ['a local caller', {}, null, 'forwarded'],
  ['a caller of an opened service', { settings: { 'allow.anonymous': 'true' } }, null, 'forwarded shared'],
  ['a caller with the service’s token', TOKEN, null, 'forwarded shared'],
  ['a caller of a service with TLS', withIdentity(null), null, 'forwarded'],
  ['a caller of a service with a client certificate', withIdentity({}), null, 'forwarded shared'],
  ['a caller with a password', { ...TOKEN, ...PASSWORD }, 'ann', 'forwarded'],
  ['a caller with a certificate', { ...TOKEN, caller: CERTIFIED }, 'CN=ann', 'forwarded'],
  ['a caller with a provider’s token', PROVIDER, 'bob', 'forwarded'],
  ['the holder of a signed token', HOLDER, null, 'scoped expires'],
  ['a holder on a listener with SASL', { ...HOLDER, at: SASL }, 'web', 'scoped expires'],
  ['a holder with a certificate', { ...HOLDER, caller: CERTIFIED }, 'CN=ann', 'forwarded scoped expires'],
  [
    'a holder on the inter-broker listener',
    { ...HOLDER, at: { isInterBroker: true } },
    null,
    'forwarded scoped expires confined',
  ],
]

for (const [who, sent, ...expected] of CASES) {
  test(`${who} acts as ${expected[0] ?? 'no user'}: ${expected[1]}`, async (t) => {
    const users = acceptAll(t)
    let seen: unknown
    await visit(
      sent,
      async ({ client, backgroundClient, signal, user, isShared, grant, expiresMs, isOnInterBroker, isHost }) => {
        await Promise.all([client(), backgroundClient(signal)])
        const facts = {
          forwarded: users[0]!.caller,
          shared: isShared,
          scoped: grant,
          expires: Number.isFinite(expiresMs),
          confined: isOnInterBroker,
          isHost,
        }
        seen = [
          user,
          Object.entries(facts)
            .flatMap(([name, holds]) => (holds ? [name] : []))
            .join(' '),
        ]
      },
    )
    assert.deepEqual(seen, expected)
    assert.deepEqual(users[1], users[0], 'Background work has the same identity')
  })
}

test('another service is called with the credentials, the listener and the address of the caller', async (t) => {
  acceptAll(t)
  for (const [sent, authorization, caller] of [
    [PASSWORD, PASSWORD.headers.authorization, REMOTE],
    [PROVIDER, PROVIDER.headers.authorization, REMOTE],
    [TOKEN, undefined, REMOTE],
    [{ caller: CERTIFIED }, undefined, CERTIFIED],
    [{ ...HOLDER, at: SASL }, `Basic ${btoa('web:secret')}`, undefined],
  ] as const) {
    let seen: unknown
    const call = async ({ body: _, ...request }: ServiceRequest) => {
      seen = request
      return { status: 200, contentType: 'text/plain', body: '' }
    }
    const request = { url: new URL('http://listener/other?a=1'), method: 'DELETE', headers: {} } as const
    await visit({ ...sent, isLocal: false }, ({ callService }) => callService!(request), { call })
    assert.deepEqual(seen, {
      method: 'DELETE',
      url: '/other?a=1',
      headers: { ...(authorization && { authorization }) },
      isLocal: false,
      isFromService: true,
      listener: 'MAIN',
      ...(caller && { caller }),
    })
  }
})

test('no route runs with credentials that the brokers reject, and only their owner is asked for others', async (t) => {
  t.mock.method(CallerClients.prototype, 'of', () => Promise.reject(new AuthenticationError('planted')))
  const route = t.mock.fn()
  const statuses = await Array.fromAsync([PASSWORD, PROVIDER, { ...HOLDER, at: SASL }], (sent) => visit(sent, route))
  assert.deepEqual([statuses, route.mock.callCount()], [[401, 401, 502], 0])
})

test('the audit trail gets the changes and the denials of a caller, with its user and address', async (t) => {
  acceptAll(t)
  const events: string[] = []
  const audit: RuntimePorts['audit'] = {
    accessed: () => {},
    begin:
      async ({ user, address }) =>
      ({ status }) =>
        void events.push(`${status} ${user} ${address}`),
    rejected: ({ status, caller: { user, address } }) => void events.push(`${status} ${user} ${address}`),
  }
  await visit(PASSWORD, async ({ beginChanges }) => (await beginChanges!([]))({ changes: [], status: 'success' }), {
    audit,
  })
  for (const sent of [PROVIDER, { isLocal: false }])
    await visit(sent, () => Promise.reject(new HttpError(403, 'Denied')), { audit })
  assert.deepEqual(events, ['success ann 192.0.2.7', '403 bob 192.0.2.7', '403 null 192.0.2.7'])
})

test('the audit trail gets the reads of a caller, with the name in its token, and the permission that it lacks', async (t) => {
  acceptAll(t)
  const events: unknown[] = []
  const audit: RuntimePorts['audit'] = {
    begin: () => assert.fail(),
    accessed: ({ user, fullName }, { activity }) => void events.push([user, fullName, activity]),
    rejected: ({ caller: { user, fullName }, topic, permission }) => events.push([user, fullName, topic, permission]),
  }
  const claims = Buffer.from('{"sub":"bob","name":"Bob Lee"}').toString('base64url')
  const named = { ...PROVIDER, headers: { authorization: `Bearer e30.${claims}.x` } }
  const read = ({ recordAccess }: Caller) =>
    recordAccess?.({ operation: 'GET /', activity: 'read', resource: { type: 'topic', name: 't' }, status: 'success' })
  assert.equal(await visit(named, read), 200, 'A broker need not have a trail')
  for (const sent of [named, PASSWORD]) await visit(sent, read, { audit })
  for (const error of [new TopicDeniedError('t', 'write'), new HttpError(403, 'Read-only')])
    await visit({ ...named, url: '/topics/t' }, () => Promise.reject(error), { audit })
  assert.deepEqual(events, [
    ['bob', 'Bob Lee', 'read'],
    ['ann', undefined, 'read'],
    ['bob', 'Bob Lee', 't', 'write'],
    ['bob', 'Bob Lee', 't', undefined],
  ])
})
