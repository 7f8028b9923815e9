import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import {
  type AnyApi,
  decodeResponse,
  errorCode,
  ProtocolError,
  type RequestInputOf,
  type ResponseInputOf,
} from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { CreateTopics } from '@ottla/protocol/apis/19-create-topics.ts'
import { DescribeLogDirs } from '@ottla/protocol/apis/35-describe-log-dirs.ts'
import { RenewDelegationToken } from '@ottla/protocol/apis/39-renew-delegation-token.ts'
import { LINES_MAX } from '../../clients/rate-limited-log.ts'
import { ClientQuotas } from '../../quotas/client-quotas.ts'
import { allowAll } from '../../security/authorizer.ts'
import { BrokerFixture, fetchRequest } from '../../testing/broker-fixture.ts'
import { recordedClients } from '../../testing/client-activity-fixture.ts'
import { loadedApis } from '../../testing/loaded-apis.ts'
import { minimalRequest } from '../../testing/minimal-requests.ts'
import { requestBytes } from '../../testing/raw-client.ts'
import { ClientIdentity } from '../request/client-identity.ts'
import { ConnectionCloseError, type Handled, lazy, type ServedApi } from '../request/handler.ts'
import { type EncodedReply, RequestDispatcher } from './dispatcher.ts'

const APIS = await loadedApis()

/** Creates a dispatcher for the broker's APIs, with stub handlers. */
function dispatcherWith(
  handle: () => Handled<ResponseInputOf<AnyApi>>,
  options: Partial<ConstructorParameters<typeof RequestDispatcher>[0]> = {},
) {
  const time = new FakeTime()
  const logger = new MemoryLogger()
  const served: ServedApi[] = APIS.map((one) => ({ ...one, handle }))
  const requests = new RequestDispatcher({
    served,
    clock: time,
    timers: time,
    logger,
    clusterPartitions: () => 0,
    ...options,
  })
  const who = { listener: 'PLAINTEXT', address: '10.0.0.1', connectionId: 1, authorizer: allowAll }
  const client = new ClientIdentity(who)
  const dispatch = (request: Buffer, then?: (read: Buffer) => void) => {
    // Places the frame in the middle of a larger read buffer.
    const buffer = Buffer.concat([Buffer.alloc(3, 0xee), request.subarray(4), Buffer.alloc(3, 0xee)])
    const dispatched = requests.handle(client, { buffer, start: 3, end: buffer.length - 3 }, 0)
    then?.(buffer)
    return dispatched
  }
  const call = async <A extends AnyApi>(api: A, version: number, value: RequestInputOf<A>) => {
    const reply = await dispatch(requestBytes(api, version, value)).reply
    return decodeResponse(api, version, bodyOf(reply))
  }
  return { logger, served, requests, client, dispatch, call }
}

function bodyOf(reply: EncodedReply | null): Buffer {
  assert.ok(reply)
  return Buffer.concat(reply.parts as Buffer[]).subarray(4)
}

function header(apiKey: number, version: number): Buffer {
  const bytes = Buffer.alloc(15)
  bytes.writeInt32BE(11)
  bytes.writeInt16BE(apiKey, 4)
  bytes.writeInt16BE(version, 6)
  bytes.writeInt32BE(99, 8)
  bytes.writeInt16BE(-1, 12)
  return bytes
}

/**
 * Collects the error codes at all nesting levels of a response. Fields that the version does not have are read as 0.
 */
function errorsIn(reply: unknown): Set<number> {
  return new Set(errorCodesIn(reply).filter((code) => code !== 0))
}

function errorCodesIn(value: unknown): number[] {
  if (Array.isArray(value)) return value.flatMap(errorCodesIn)
  if (typeof value !== 'object' || value === null || Buffer.isBuffer(value)) return []
  return Object.entries(value).flatMap(([key, inner]) =>
    key === 'errorCode' || key === 'partitionErrorCode' ? [inner as number] : errorCodesIn(inner),
  )
}

const never = (): never => {
  throw new Error('out of order')
}

test('request_percentage includes response encoding time and network handling time', async () => {
  const quotas = new ClientQuotas({ windows: () => ({ windows: 11, windowMs: 1000 }) })
  quotas.publish(new Map([['', { entity: { user: null }, values: new Map([['request_percentage', 1]]) }]]))
  const time = new FakeTime()
  let encodingMs = 0
  const clock = { ...time, monotonicMs: () => time.monotonicMs() + encodingMs, wallMs: () => time.wallMs() }
  const slow = () => {
    encodingMs += 60
    return []
  }
  const reply = Object.defineProperty({}, 'responses', { get: slow, enumerable: true })
  const { client, call } = dispatcherWith(() => reply, { clock, quotas })
  client.uncountedMs = 50
  // A quota of 1% over a ten-second window allows 100 ms of request time.
  assert.equal((await call(Fetch, 12, fetchRequest())).throttleTimeMs, 1000)
  assert.equal(client.uncountedMs, 60, 'the response was encoded again, with the throttle time')
})

test('a handler that throws returns UNKNOWN_SERVER_ERROR in every version of every API, and is logged once', async () => {
  for (const isAsync of [false, true]) {
    const failing = () => dispatcherWith(() => (isAsync ? Promise.reject(new Error('late')) : never()))
    for (const { api, versions } of failing().served) {
      const { logger, call } = failing()
      for (let version = versions[0]; version <= versions[1]; version++) {
        logger.lines.length = 0
        const reply = await call(api, version, minimalRequest(api.key, version, { topics: true }))
        // As in Kafka, these two versions have no error field, so the response is empty.
        const isMute = api === DescribeLogDirs && version < 3
        assert.deepEqual(errorsIn(reply), new Set(isMute ? [] : [-1]), `${api.name} v${version}`)
        assert.deepEqual(
          logger.lines.map(({ level, message }) => [level, message]),
          [
            [
              'error',
              `Unexpected error while handling ${api.name}; the client received UNKNOWN_SERVER_ERROR. If this recurs, please report this error`,
            ],
          ],
        )
      }
    }
  }
})

test('a client that repeats the same bad request does not flood the log with errors', async () => {
  const { logger, call } = dispatcherWith(never)
  for (let i = 0; i < LINES_MAX + 5; i++) await call(Fetch, 12, fetchRequest())
  assert.equal(logger.lines.length, LINES_MAX)
})

test('a handler’s protocol error is sent to the client and logged in one line', async () => {
  const { logger, served, call } = dispatcherWith(() => {
    throw new ProtocolError('POLICY_VIOLATION')
  })
  for (const { api, versions } of served) {
    const reply = await call(api, versions[1], minimalRequest(api.key, versions[1], { topics: true }))
    assert.deepEqual(errorsIn(reply), new Set([errorCode('POLICY_VIOLATION')]), api.name)
    const logged = logger.lines
      .splice(0)
      .map(({ level, message }) => [level, message.startsWith(`Rejected ${api.name}`)])
    assert.deepEqual(logged, ORDINARY.has(api.name) ? [] : [['info', true]], api.name)
  }
})

/** Errors from these APIs are part of normal operation. */
const ORDINARY = new Set([
  ...['Fetch', 'ShareFetch', 'ShareAcknowledge', 'OffsetCommit', 'OffsetFetch', 'TxnOffsetCommit'],
  ...['JoinGroup', 'SyncGroup', 'Heartbeat', 'LeaveGroup', 'ConsumerGroupHeartbeat', 'ShareGroupHeartbeat'],
  ...['StreamsGroupHeartbeat', 'PushTelemetry'],
])

test('failed requests are counted per API', async () => {
  const { requests, call } = dispatcherWith(never)
  await call(Fetch, 12, fetchRequest())
  const counters = requests.counters.find(({ api }) => api === Fetch)!
  assert.deepEqual([counters.requests.value, counters.failures.value, counters.latencyMs.count], [1, 1, 1])
})

test('unsupported APIs and versions are rejected without a response', () => {
  const { served, dispatch } = dispatcherWith(never)
  const keys = new Set(served.map(({ api }) => api.key))
  for (let key = -2; key < 100; key++) {
    if (!keys.has(key)) assert.throws(() => dispatch(header(key, 0)), /API key -?\d+ is not/, `key ${key}`)
  }
  for (const { api, versions } of served) {
    if (api === ApiVersions) continue
    for (const version of [versions[0] - 1, versions[1] + 1, -1, 0x7fff]) {
      assert.throws(() => dispatch(header(api.key, version)), /is not supported, only/, `${api.name} v${version}`)
    }
  }
})

test('a request with an unsupported ApiVersions version receives a version 0 response, regardless of its body', async () => {
  const { dispatch } = dispatcherWith(never)
  const [first, last] = ApiVersions.versions
  for (const version of [last + 1, last + 2, 0x7fff, -1]) {
    for (const rest of [Buffer.alloc(0), Buffer.alloc(40, 0xff)]) {
      const frame = bodyOf(await dispatch(Buffer.concat([header(18, version).subarray(0, 12), rest])).reply)
      assert.equal(frame.readInt32BE(0), 99)
      const reply = decodeResponse(ApiVersions, 0, frame)
      assert.equal(reply.errorCode, errorCode('UNSUPPORTED_VERSION'))
      assert.deepEqual(reply.apiKeys, [{ apiKey: 18, minVersion: first, maxVersion: last }])
    }
  }
})

test('a truncated request frame is rejected, but a frame with trailing bytes is accepted', async () => {
  const { dispatch } = dispatcherWith(() => ({ responses: [] }))
  const whole = requestBytes(Fetch, 12, fetchRequest())
  for (let end = 4; end < whole.length; end++) assert.throws(() => dispatch(whole.subarray(0, end)), `ends at ${end}`)
  assert.ok(await dispatch(Buffer.concat([whole, Buffer.alloc(9, 0xaa)])).reply)
})

test('a null client id is treated as empty, and the connection records the most recent client id', async () => {
  const { client, dispatch } = dispatcherWith(() => ({ responses: [] }))
  await dispatch(requestBytes(Fetch, 12, fetchRequest(), { correlationId: 1, clientId: 'someone' })).reply
  assert.equal(client.clientId, 'someone')
  await dispatch(requestBytes(Fetch, 12, fetchRequest(), { correlationId: 1, clientId: null })).reply
  assert.equal(client.clientId, '')
})

test('a request that cannot be served closes only its own connection, and is logged once', async () => {
  await using fixture = await BrokerFixture.start()
  const [good, bad] = [await fixture.connect(), await fixture.connect()]
  for (const bytes of [
    header(999, 0),
    header(CreateTopics.key, 1),
    requestBytes(Fetch, 12, fetchRequest()).subarray(0, 30),
  ]) {
    const client = bad.ended ? await fixture.connect() : bad
    const linesBefore = fixture.logger.lines.length
    bytes.writeInt32BE(bytes.length - 4, 0)
    client.write(bytes)
    assert.equal(await client.frame(), null)
    assert.equal(fixture.logger.lines.length, linesBefore + 1)
    assert.equal(fixture.logger.lines.at(-1)!.level, 'warn')
  }
  const reply = await good.request(ApiVersions, 3, { clientSoftwareName: 'x', clientSoftwareVersion: '1' })
  assert.equal(reply.errorCode, 0)
})

test('the first request to a lazily loaded API is buffered until the handler loads, and blocks later requests', async () => {
  const renewal = APIS.find(({ api }) => api === RenewDelegationToken)!
  const code = deferred<ServedApi>()
  let loads = 0
  const received: unknown[] = []
  const handle: ServedApi['handle'] = (_, request) => {
    received.push(String(request['hmac']))
    return { errorCode: 0, expiryTimestampMs: 0 }
  }
  const load = () => {
    loads++
    return code.promise
  }
  const { dispatch } = dispatcherWith(never, { served: [lazy(RenewDelegationToken, load as never)] })
  const dispatched = ['one', 'two'].map((hmac) => {
    const bytes = requestBytes(RenewDelegationToken, 2, { hmac: Buffer.from(hmac), renewPeriodMs: 0 })
    const { hold, reply } = dispatch(bytes, (read) => read.fill(0xee))
    assert.ok(hold instanceof Promise)
    return { hold, reply }
  })
  assert.deepEqual(received, [])
  code.resolve({ ...renewal, handle })
  for (const { hold, reply } of dispatched) {
    await hold
    bodyOf(await reply)
  }
  assert.deepEqual([received, loads], [['one', 'two'], 1])
  const { hold } = dispatch(requestBytes(RenewDelegationToken, 2, { hmac: Buffer.from('three'), renewPeriodMs: 0 }))
  assert.deepEqual([hold, received.at(-1)], [null, 'three'], 'the handler is loaded now')
})

test('if the handler of an API fails to load, the connection is closed, and the next request retries the load', async () => {
  const renewal = APIS.find(({ api }) => api === RenewDelegationToken)!
  const outcomes = [Promise.reject(new Error('the file is gone')), Promise.resolve(renewal)]
  const { call, logger } = dispatcherWith(never, {
    served: [lazy(RenewDelegationToken, () => outcomes.shift() as never)],
  })
  const renew = () => call(RenewDelegationToken, 2, { hmac: Buffer.alloc(0), renewPeriodMs: 0 })
  await assert.rejects(renew(), { name: 'ConnectionCloseError' })
  assert.match(logger.lines[0]!.message, /^Failed to load the handler for RenewDelegationToken/)
  assert.notEqual((await renew()).errorCode, 0)
})

test('a request that is too old is counted, and rejected with its client id and a remedy', () => {
  const { dispatch, requests } = dispatcherWith(() => null)
  const request = Buffer.concat([Buffer.from('0000000000010003000000010007', 'hex'), Buffer.from('billing')])
  assert.throws(() => dispatch(request), /Fetch version 3 .* The client "billing" is too old\..* Upgrade the client/)
  const counted = requests.counters.filter(({ outdated }) => outdated.value > 0)
  assert.deepEqual(
    counted.map(({ api, outdated }) => [api.name, outdated.value]),
    [['Fetch', 1]],
  )
})

test('the audit of accesses learns of each response, and of a request that closes its connection', async () => {
  const seen: string[] = []
  const access = {
    answered: (api: string) => void seen.push(`answered ${api}`),
    closed: (api: string) => void seen.push(`closed ${api}`),
  }
  await dispatcherWith(() => ({ responses: [] }), { access }).call(Fetch, 12, fetchRequest())
  for (const options of [{ access }, {}]) {
    const closing = dispatcherWith(() => Promise.reject(new ConnectionCloseError('it has failed')), options)
    await assert.rejects(closing.call(Fetch, 12, fetchRequest()), ConnectionCloseError)
  }
  assert.deepEqual(seen, ['answered Fetch', 'closed Fetch'])
})

test("the list of clients has a client's denial, but nothing of a service, which is throttled all the same", async () => {
  for (const [principal, listed] of [
    ['User:ann', ['DescribeLogDirs CLUSTER_AUTHORIZATION_FAILED ']],
    ['Service:health', []],
  ] as const) {
    const { clients, texts } = recordedClients()
    const quotas = new ClientQuotas({ windows: () => ({ windows: 11, windowMs: 1000 }) })
    quotas.publish(new Map([['', { entity: { user: null }, values: new Map([['request_percentage', 1]]) }]]))
    const denial = { errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED'), results: [] }
    const { client, call } = dispatcherWith(() => denial, { clients, quotas })
    Object.assign(client, { principal, uncountedMs: 200 })
    const { errorCode: code, throttleTimeMs } = await call(DescribeLogDirs, 4, { topics: null })
    assert.deepEqual([code, throttleTimeMs > 0, texts()], [denial.errorCode, true, listed])
  }
})
