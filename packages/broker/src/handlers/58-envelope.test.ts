import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '@ottla/config'
import { errorName, ProtocolError } from '@ottla/protocol'
import type { Caller } from '../cluster/commands/controller-client.ts'
import { type ControllerMethod, decodeResult, encodeCall, type Result } from '../cluster/commands/forwarded-call.ts'
import { introduction } from '../cluster/commands/introduction.ts'
import { AclRules } from '../security/acl-rules.ts'
import { allowAll } from '../security/authorizer.ts'
import { call } from '../testing/admin-fixture.ts'
import { type ControllerFixture, controllerFixture, plaintext } from '../testing/controller-fixture.ts'
import { envelope } from './58-envelope.ts'

test('a forwarded command is accepted on the inter-broker listener, and rejected on all other listeners', async () => {
  await using one = await controllerFixture()
  const send = async (betweenBrokers: string): Promise<unknown> => {
    const { config } = loadConfig({
      overrides: {
        listeners: 'PLAINTEXT://127.0.0.1:9092,INSIDE://127.0.0.1:9093',
        'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,INSIDE:PLAINTEXT',
        'inter.broker.listener.name': betweenBrokers,
      },
    })
    const handler = envelope({
      ...one,
      config: () => config,
      localControllerAs: () => one.controller,
      authorizer: allowAll,
    })
    const requestData = encodeCall({ method: 'listReassignments', args: [null] })
    const request = { requestData, requestPrincipal: null, clientHostAddress: Buffer.alloc(0) }
    const { errorCode, responseData } = await call(handler, { version: 0, request })
    return responseData === null ? errorName(errorCode) : decodeResult('listReassignments', responseData)
  }
  assert.deepEqual(await send('PLAINTEXT'), [])
  assert.equal(await send('INSIDE'), 'CLUSTER_AUTHORIZATION_FAILED')
})

test('a peer is authenticated as a broker only if it proves knowledge of a secret in the metadata store', async () => {
  await using one = await controllerFixture({ others: [plaintext(2), plaintext(3)] })
  const nothing = Buffer.alloc(0)
  const send = async (requestPrincipal: Buffer | null): Promise<string> => {
    const request = { requestData: nothing, requestPrincipal, clientHostAddress: nothing }
    const handler = envelope({ ...one, localControllerAs: () => one.controller, authorizer: allowAll })
    const { errorCode } = await call(handler, { version: 0, request })
    return errorName(errorCode)
  }
  const image = one.image()
  assert.equal(await send(introduction(image, { from: 2, to: 1 })), 'NONE')
  const forged = new Map([...image.brokers, [2, { ...image.brokers.get(2)!, incarnation: 'guessed' }] as const])
  const rejected = [
    introduction(image, { from: 2, to: 3 }),
    introduction({ brokers: forged }, { from: 2, to: 1 }),
    Buffer.from('{"v":1,"broker":9,"proof":""}'),
    Buffer.from('{"v":1,"broker":2,"proof":""}'),
    Buffer.from('null'),
    nothing,
    // An oversized proof must be rejected, because a large payload could take seconds to parse.
    Buffer.concat([introduction(image, { from: 2, to: 1 })!, Buffer.alloc(1_000, ' ')]),
  ]
  for (const proof of rejected) assert.equal(await send(proof), 'CLUSTER_AUTHORIZATION_FAILED')
})

const UNAUTHORIZED: Caller = { principal: 'User:nobody', groups: new Set(), address: '10.0.0.1' }
const TOPIC = { partitionCount: 1, replicationFactor: 1, assignments: [], configs: [] }
const DENIED_TOPIC = ['TOPIC_AUTHORIZATION_FAILED']
const DENIED_CLUSTER = 'CLUSTER_AUTHORIZATION_FAILED'

/** The expected result of each command when User:nobody sends it. Every new command needs an entry here. */
const COMMANDS: { readonly [method in ControllerMethod]: { args: unknown[]; signed: unknown } } = {
  createTopics: { args: [[{ ...TOPIC, name: 'new' }], { validateOnly: false }], signed: DENIED_TOPIC },
  deleteTopics: { args: [['ID OF t']], signed: DENIED_TOPIC },
  createPartitions: {
    args: [[{ name: 't', count: 2, assignments: null }], { validateOnly: false }],
    signed: DENIED_TOPIC,
  },
  alterConfigs: {
    args: [
      [
        { type: 'topic', name: 't', complete: true, changes: [] },
        { type: 'group', name: 'g', complete: true, changes: [] },
        { type: 'broker', name: '', complete: true, changes: [] },
        { type: 'client-metrics', name: 'm', complete: true, changes: [] },
      ],
      { validateOnly: false },
    ],
    signed: ['TOPIC_AUTHORIZATION_FAILED', 'GROUP_AUTHORIZATION_FAILED', DENIED_CLUSTER, DENIED_CLUSTER],
  },
  createAcls: { args: [[{}]], signed: [DENIED_CLUSTER] },
  deleteAcls: { args: [[{}]], signed: DENIED_CLUSTER },
  alterQuotas: { args: [[{ entity: [], changes: [] }], { validateOnly: false }], signed: [DENIED_CLUSTER] },
  alterScramUsers: {
    args: [[{ user: 'ann', mechanism: 'SCRAM-SHA-256', credential: null }]],
    signed: [DENIED_CLUSTER],
  },
  createToken: {
    args: [{ owner: 'User:ann', requester: UNAUTHORIZED.principal, renewers: [], lifetimeMs: -1 }],
    signed: 'DELEGATION_TOKEN_AUTHORIZATION_FAILED',
  },
  alterToken: {
    args: [{ id: 'ID OF TOKEN', requester: UNAUTHORIZED.principal, action: 'expire', periodMs: -1 }],
    signed: 'DELEGATION_TOKEN_OWNER_MISMATCH',
  },
  updateFeatures: { args: [[], { validateOnly: false }], signed: DENIED_CLUSTER },
  allocateProducerIds: { args: [], signed: DENIED_CLUSTER },
  alterPartitions: { args: [{ brokerId: 2, brokerEpoch: 1, partitions: [] }], signed: DENIED_CLUSTER },
  electLeaders: { args: [{ election: 'preferred', partitions: null }], signed: DENIED_CLUSTER },
  alterReassignments: { args: [{ allowsFactorChange: true, partitions: [] }], signed: DENIED_CLUSTER },
  listReassignments: { args: [null], signed: DENIED_CLUSTER },
  unregisterBroker: { args: [2], signed: DENIED_CLUSTER },
  reportFailedLogs: { args: [{ brokerId: 2, brokerEpoch: 1, logs: [] }], signed: DENIED_CLUSTER },
}

/**
 * A controller with ACLs, a topic `t`, and a delegation token for User:ann. Broker 3 also has an authorizer; broker 2
 * has none.
 */
async function guarded() {
  const one = await controllerFixture({
    settings: { 'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer' },
    others: [plaintext(2), { ...plaintext(3), controlsAccess: true }],
  })
  const [topic] = await one.client.createTopics([{ ...TOPIC, name: 't' }], { validateOnly: false })
  const ann = 'User:ann'
  const token = await one.client.createToken({ owner: ann, requester: ann, renewers: [], lifetimeMs: -1 })
  assert.ok(!(topic instanceof ProtocolError) && !(token instanceof ProtocolError))
  const ids = new Map([
    ['ID OF t', topic!.id],
    ['ID OF TOKEN', token.id],
  ])
  /** Sends commands as broker `from`, and returns the error name for each command, or null on success. */
  const send = async (
    from: number,
    method: ControllerMethod,
    { args, caller }: { args: unknown[]; caller?: unknown },
  ) => {
    const text = JSON.stringify(args).replace(/ID OF \w+/g, (name) => ids.get(name)!)
    const call = {
      method,
      args: JSON.parse(text) as unknown[],
      ...(caller !== undefined && { caller: caller as Caller }),
    }
    const pending = forward(one, from, encodeCall(call))
    // ISR changes are delayed briefly for batching.
    if (method === 'alterPartitions') await one.timers.run(100)
    return resultOf(await pending, method)
  }
  return { one, send, [Symbol.asyncDispose]: () => one[Symbol.asyncDispose]() }
}

async function forward(one: ControllerFixture, from: number, requestData: Buffer) {
  const rules = new AclRules([], { superUsers: new Set(['User:root']), allowsUnlisted: false })
  const handler = envelope({ ...one, localControllerAs: () => one.controller, authorizer: { rules, remembered: null } })
  const request = { requestData, requestPrincipal: null, clientHostAddress: Buffer.alloc(0) }
  return await call(handler, { version: 0, request, client: { brokerId: from } })
}

function resultOf({ errorCode, responseData }: Awaited<ReturnType<typeof forward>>, method: ControllerMethod): unknown {
  if (responseData === null) return errorName(errorCode)
  const nameOf = (outcome: unknown): string | null => (outcome instanceof ProtocolError ? outcome.error : null)
  const result: Result = decodeResult(method, responseData)
  return Array.isArray(result) ? result.map(nameOf) : nameOf(result)
}

test('the controller denies all forwarded commands of an unauthorized client, even if the forwarding broker allowed them', async () => {
  await using fixture = await guarded()
  const { revision } = fixture.one.image()
  for (const [method, { args, signed }] of Object.entries(COMMANDS)) {
    for (const from of [2, 3]) {
      const received = await fixture.send(from, method as ControllerMethod, { args, caller: UNAUTHORIZED })
      assert.deepEqual(received, signed, `${method} forwarded by broker ${from}`)
    }
  }
  assert.equal(fixture.one.image().revision, revision)
})

test('the controller authorizes each command in a forwarded request separately', async () => {
  await using fixture = await guarded()
  const rootMay = { ...UNAUTHORIZED, principal: 'User:root' }
  const args = [[{ ...TOPIC, name: 'new' }], { validateOnly: false }]
  assert.deepEqual(await fixture.send(2, 'createTopics', { args, caller: rootMay }), [null])
  assert.ok(fixture.one.image().topicsByName.has('new'))
})

test('a broker without an authorizer can run only inter-broker commands unless it forwards a client principal', async () => {
  await using fixture = await guarded()
  const create = (from: number, names: string[]) =>
    fixture.send(from, 'createTopics', { args: [names.map((name) => ({ ...TOPIC, name })), { validateOnly: false }] })
  assert.deepEqual(await create(2, ['a', '__consumer_offsets', 'b']), [...DENIED_TOPIC, null, ...DENIED_TOPIC])
  assert.deepEqual(await create(3, ['a']), [null], 'a broker of an earlier version has authorized its client itself')
  for (const [method, { args }] of Object.entries(COMMANDS)) {
    const isBrokers = ['allocateProducerIds', 'alterPartitions', 'reportFailedLogs'].includes(method)
    const received = [await fixture.send(2, method as ControllerMethod, { args })].flat()
    if (isBrokers) assert.doesNotMatch(String(received), /AUTHORIZATION/, method)
    else if (method !== 'alterToken') assert.match(String(received), /AUTHORIZATION_FAILED/, method)
  }
})

test('a command with a malformed client identity is rejected', async () => {
  await using fixture = await guarded()
  for (const caller of [null, {}, 'User:root', { principal: 'User:root' }, { ...UNAUTHORIZED, groups: [7] }]) {
    const pending = fixture.send(3, 'deleteTopics', { args: [['ID OF t']], caller })
    await assert.rejects(pending, { error: 'INVALID_REQUEST' })
  }
})
