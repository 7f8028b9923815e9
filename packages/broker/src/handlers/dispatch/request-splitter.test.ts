import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { type AnyApi, decode, decodeResponse, encode, encodeResponse } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { SyncGroup } from '@ottla/protocol/apis/14-sync-group.ts'
import { WriteTxnMarkers } from '@ottla/protocol/apis/27-write-txn-markers.ts'
import { allowAll } from '../../security/authorizer.ts'
import { largeRequests } from '../../testing/large-requests.ts'
import { loadedApis } from '../../testing/loaded-apis.ts'
import { minimalRequest } from '../../testing/minimal-requests.ts'
import { requestBytes } from '../../testing/raw-client.ts'
import { ClientIdentity } from '../request/client-identity.ts'
import type { ServedApi } from '../request/handler.ts'
import { RequestDispatcher } from './dispatcher.ts'

/** The maximum number of items (names and partition numbers, in any array) that a handler may receive in one call. */
const AT_ONCE_MAX = 4_000
/**
 * The handlers of these APIs may receive more items in one call, because each item takes at most a microsecond, or
 * because the API requires a cluster permission.
 */
const CHEAP = new Set([
  'OffsetFetch groups.topics',
  'OffsetFetch groups.topics.partitionIndexes',
  'AddPartitionsToTxn transactions.topics',
  'AddPartitionsToTxn transactions.topics.partitions',
  'LeaveGroup members',
  'WriteTxnMarkers markers.topics',
  'WriteTxnMarkers markers.topics.partitionIndexes',
  'AlterPartitionReassignments topics.partitions.replicas',
  'AlterClientQuotas entries.entity',
  'AlterClientQuotas entries.ops',
  // These requests are bounded by the cluster's partition count, and by the number of in-flight records per partition.
  ...['ShareFetch', 'ShareAcknowledge'].flatMap((name) =>
    ['topics', 'topics.partitions', 'topics.partitions.acknowledgementBatches'].map((path) => `${name} ${path}`),
  ),
  'ShareFetch topics.partitions.acknowledgementBatches.acknowledgeTypes',
  'ShareAcknowledge topics.partitions.acknowledgementBatches.acknowledgeTypes',
])

const APIS = await loadedApis()

/**
 * Creates stub handlers that succeed immediately. `turns` records how many items they received in each event loop
 * iteration.
 */
function fixture({ partitions = 0 } = {}) {
  const time = new FakeTime()
  const turns: number[] = []
  const served = APIS.map((one): ServedApi => {
    const handle: ServedApi['handle'] = (context, request) => {
      turns.push(elementsIn(request))
      time.stall(1)
      return one.failedReply(request, { code: 0, message: '', version: context.apiVersion })
    }
    return { ...one, handle }
  })
  const requests = new RequestDispatcher({
    served,
    clock: time,
    timers: time,
    logger: new MemoryLogger(),
    clusterPartitions: () => partitions,
  })
  const who = { listener: 'PLAINTEXT', address: '10.0.0.1', connectionId: 1, authorizer: allowAll }
  const send = (api: AnyApi, request: unknown) => {
    const bytes = requestBytes(api, versionOf(served, api), request as never)
    const frame = { buffer: bytes, start: 4, end: bytes.length }
    return requests.handle(new ClientIdentity(who), frame, 0)
  }
  /** Sends the request, and returns the encoded response. */
  const exchange = async (api: AnyApi, request: unknown) => {
    const { reply } = send(api, request)
    let parts: readonly Buffer[] | undefined
    const done = Promise.resolve(reply).then((encoded) => {
      parts = encoded!.parts as Buffer[]
    })
    while (parts === undefined) await time.settle()
    await done
    return Buffer.concat(parts)
  }
  return { time, served, turns, send, exchange }
}

function versionOf(served: readonly ServedApi[], api: AnyApi): number {
  return served.find((one) => one.api === api)!.versions[1]
}

function elementsIn(value: unknown): number {
  if (Array.isArray(value)) return value.reduce<number>((sum, element) => sum + 1 + elementsIn(element), 0)
  if (typeof value !== 'object' || value === null || Buffer.isBuffer(value)) return 0
  return Object.values(value).reduce<number>((sum, field) => sum + elementsIn(field), 0)
}

test('for every API, the number of request items handled per event loop iteration is bounded', async () => {
  const { served, turns, exchange } = fixture()
  for (const { api, versions } of served) {
    const plain = minimalRequest(api.key, versions[1], { topics: true })
    for (const { path, request } of largeRequests(plain, AT_ONCE_MAX + 1)) {
      if (CHEAP.has(`${api.name} ${path}`)) continue
      turns.length = 0
      try {
        await exchange(api, request)
      } catch (error) {
        assert.match(`${error}`, /more than 4000 array elements, the limit for a cluster of this size/)
      }
      assert.ok(Math.max(0, ...turns) <= AT_ONCE_MAX, `${api.name} ${path}: ${Math.max(...turns)}`)
    }
  }
})

test('splitting a large request into chunks does not change its response', async () => {
  const { served, turns, exchange } = fixture()
  let divided = 0
  for (const { api, versions, failedReply } of served) {
    const version = versions[1]
    const plain = minimalRequest(api.key, version, { topics: true })
    for (const { path, request } of largeRequests(plain, 1300)) {
      turns.length = 0
      const reply = await exchange(api, request)
      if (turns.length < 2) continue
      divided++
      const codec = api.request.at(version)
      const complete = decode(codec, encode(codec, request as never))
      const whole = encodeResponse(api, version, 7, failedReply(complete, { code: 0, message: '', version }))
      const decoded = [reply, Buffer.concat(whole)].map((frame) => decodeResponse(api, version, frame.subarray(4)))
      assert.deepEqual(decoded[0], decoded[1], `${api.name} ${path}`)
    }
  }
  assert.ok(divided >= 25, `${divided}`)
})

test('the limit on the number of items in a request grows with the size of the cluster', async () => {
  const topics = Array.from({ length: 150_000 }, (_, i) => ({ name: `t${i}` }))
  assert.throws(() => fixture().send(Metadata, { topics }), /Metadata request: it has more than 100000 array elements/)
  const { turns, exchange } = fixture({ partitions: 10_000 })
  await exchange(Metadata, { topics })
  assert.equal(turns.length, 150)
})

test('a SyncGroup request with 50,000 members is not rejected by the request item limit', async () => {
  const { turns, exchange } = fixture()
  const assignments = Array.from({ length: 50_000 }, (_, i) => ({ memberId: `m${i}`, assignment: Buffer.alloc(0) }))
  await exchange(SyncGroup, { groupId: 'g', generationId: 1, memberId: 'm0', assignments })
  assert.deepEqual(turns, [50_000])
})

test('a request processed in chunks blocks pipelining, so that later requests cannot overtake it', () => {
  const { send } = fixture()
  const marker = { producerId: 1, producerEpoch: 0, transactionResult: true, coordinatorEpoch: 0, topics: [] }
  const admitsNext = (length: number) =>
    send(WriteTxnMarkers, { markers: Array.from({ length }, () => marker) }).admitsNext
  assert.deepEqual([admitsNext(1), admitsNext(5000)], [true, false])
})

test('other clients are served between the chunks of a large request', async () => {
  const { time, turns, send } = fixture()
  const topics = Array.from({ length: 5000 }, (_, i) => ({ name: `t${i}` }))
  const { reply } = send(Metadata, { topics })
  assert.deepEqual(turns, [])
  time.turn()
  await new Promise(setImmediate)
  assert.deepEqual(turns, [1000])
  send(Metadata, { topics: [{ name: 'a' }] })
  assert.deepEqual(turns, [1000, 1])
  await time.settle()
  await reply
  assert.deepEqual(turns, [1000, 1, 1000, 1000, 1000, 1000])
})
