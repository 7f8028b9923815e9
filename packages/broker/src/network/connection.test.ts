import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteBudget, type Deferred, deferred } from '@ottla/base'
import { type Connection, MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import type { WorkClass } from '@ottla/base/time'
import { type ResponseInputOf, ZERO_UUID } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { RequestDispatcher } from '../handlers/dispatch/dispatcher.ts'
import { MISDIRECTED_SERVE_MS, MisdirectedBatchError } from '../handlers/produce/misdirected-batches.ts'
import { ClientIdentity } from '../handlers/request/client-identity.ts'
import { ConnectionCloseError, type Handled, type RequestContext, type ServedApi } from '../handlers/request/handler.ts'
import { allowAll } from '../security/authorizer.ts'
import { fetchRequest } from '../testing/broker-fixture.ts'
import { RawClient, requestBytes } from '../testing/raw-client.ts'
import { ClientConnection, REQUESTS_IN_FLIGHT_MAX, UNREAD_REPLY_BYTES_MAX } from './connection.ts'
import { FramePool } from './frame-pool.ts'
import { RangeSending } from './range-sending.ts'
import { LARGE_RESPONSE_BYTES_MIN, UnsentResponses } from './unsent-responses.ts'

type Reply = ResponseInputOf<typeof Fetch>

const VERSION = 17
/** A follower fetch that extends the follower's previous fetch. Any number of these fetches may be in flight. */
const PIPELINED = {
  ...fetchRequest(),
  replicaState: { replicaId: 2, replicaEpoch: 1 },
  sessionEpoch: 1,
  extendsLast: true,
}
/** An empty response that is valid for all supported APIs. */
const EMPTY_REPLY = { responses: [], topics: [], brokers: [] }

const REQUESTS = {
  produce: requestBytes(Produce, 9, { acks: -1, timeoutMs: 1000, topicData: [] }),
  listOffsets: requestBytes(ListOffsets, 7, { replicaId: -1, topics: [] }),
  consumerFetch: requestBytes(Fetch, VERSION, fetchRequest()),
  followerFetch: requestBytes(Fetch, VERSION, { ...PIPELINED, extendsLast: false }),
  extension: requestBytes(Fetch, VERSION, PIPELINED),
}

const METADATA = requestBytes(Metadata, 12, { topics: [] })
const UNACKNOWLEDGED = requestBytes(Produce, 9, { acks: 0, timeoutMs: 1000, topicData: [] })

interface Call {
  readonly reply: Deferred<Reply | null>
  readonly context: RequestContext
  released: number
}

/** A connection for which the test controls the responses and their timing. */
class Fixture {
  readonly time = new FakeTime()
  readonly logger = new MemoryLogger()
  readonly share = new ByteBudget('frames', 10_000_000)
  readonly unsent = new UnsentResponses(100_000_000)
  readonly sends = new RangeSending({ files: null })
  readonly calls: Call[] = []
  /** The handler for subsequent requests. By default, the response is deferred until the test resolves it. */
  handle: (call: Call) => Handled<Reply> = ({ reply }) => reply.promise
  client!: RawClient
  /** The broker's end. */
  socket!: Connection
  connection!: ClientConnection
  identity!: ClientIdentity
  closed = 0
  reservesMemory = true

  static async open(): Promise<Fixture> {
    const fixture = new Fixture()
    const { time, logger, share } = fixture
    const served = [Produce, Fetch, ListOffsets, Metadata].map(
      (api): ServedApi => ({
        api,
        versions: api.versions,
        failedReply: () => EMPTY_REPLY,
        handle: (context) => fixture.#called(context),
        mayHaveRejections: () => false,
      }),
    )
    const requests = new RequestDispatcher({ served, clock: time, timers: time, logger, clusterPartitions: () => 0 })
    const network = new MemoryNetwork({ timers: time })
    await network.join('broker').listen({
      host: 'broker',
      port: 1,
      accept: (socket) => {
        const who = { listener: 'PLAINTEXT', address: socket.remoteAddress, connectionId: 1, authorizer: allowAll }
        fixture.socket = socket
        fixture.identity = new ClientIdentity(who)
        fixture.connection = new ClientConnection({
          socket,
          requests,
          clock: time,
          timers: time,
          logger,
          frames: share,
          frameBytesMax: 1_000_000,
          client: fixture.identity,
          pool: new FramePool({ bytesMax: 1_000_000 }),
          unsent: fixture.unsent,
          sends: fixture.sends,
          onClose: () => fixture.closed++,
        })
        fixture.connection.begin()
      },
    })
    const connecting = network.join('client').connect({ host: 'broker', port: 1, timeoutMs: 1000 })
    await time.settle()
    fixture.client = new RawClient(await connecting, { pump: () => time.settle() })
    return fixture
  }

  #called(context: RequestContext): Handled<Reply> {
    const call: Call = { reply: deferred(), context, released: 0 }
    this.calls.push(call)
    if (this.reservesMemory) context.releaseAfterSend(() => void call.released++)
    return this.handle(call)
  }

  async write(...requests: Buffer[]): Promise<void> {
    this.client.write(Buffer.concat(requests))
    await this.time.settle()
  }

  async respond(index: number): Promise<void> {
    this.calls[index]!.reply.resolve(EMPTY_REPLY)
    await this.time.settle()
  }

  async send(...correlationIds: number[]): Promise<void> {
    const bytes = correlationIds.map((correlationId) =>
      requestBytes(Fetch, VERSION, PIPELINED, { correlationId, clientId: null }),
    )
    await this.write(...bytes)
  }

  /** Holds a response of another connection. */
  holdForOther(bytes: number): () => void {
    return this.unsent.hold([], bytes, { isEncrypted: false, drop: () => {} }).release
  }

  /** Correlation IDs of the received responses, in order. */
  arrived(): number[] {
    const ids: number[] = []
    for (let frame = this.client.takeFrame(); frame !== null; frame = this.client.takeFrame())
      ids.push(frame.readInt32BE(0))
    return ids
  }
}

function replyOf(bytes: number): Reply {
  const partition = { partitionIndex: 0, errorCode: 0, highWatermark: 0, records: [Buffer.alloc(bytes)] }
  return { responses: [{ topicId: ZERO_UUID, partitions: [partition] }] }
}

const ids = (count: number) => Array.from({ length: count }, (_, i) => i + 1)

test('flags a client as stalled only if it has stopped reading pending responses', async () => {
  const fixture = await Fixture.open()
  const { client, connection, time } = fixture
  const checks: boolean[] = []
  const check = () => void checks.push(connection.isUnread())
  await fixture.send(1)
  check()
  client.pause()
  fixture.calls[0]!.reply.resolve(replyOf(2_000_000))
  await time.settle()
  check()
  for (let i = 0; i < 2; i++) {
    client.resume()
    client.pause()
    await time.settle()
    check()
  }
  client.resume()
  await time.settle()
  check()
  assert.deepEqual(checks, [false, false, true, true, false])
})

test('sends responses in request order, regardless of completion order', async () => {
  const fixture = await Fixture.open()
  await fixture.send(1, 2, 3, 4)
  assert.equal(fixture.calls.length, 4)
  for (const index of [3, 1, 2]) fixture.calls[index]!.reply.resolve(EMPTY_REPLY)
  await fixture.time.settle()
  assert.deepEqual(fixture.arrived(), [])
  assert.deepEqual(
    fixture.calls.map(({ released }) => released),
    [0, 0, 0, 0],
  )
  fixture.calls[0]!.reply.resolve(EMPTY_REPLY)
  await fixture.time.settle()
  assert.deepEqual(fixture.arrived(), [1, 2, 3, 4])
  assert.deepEqual(
    fixture.calls.map(({ released }) => released),
    [1, 1, 1, 1],
  )
})

test('a request starts only after the previous request has completed, unless both requests can be pipelined', async () => {
  const outcomes: string[] = []
  for (const [firstName, first] of Object.entries(REQUESTS)) {
    for (const [secondName, second] of Object.entries(REQUESTS)) {
      const fixture = await Fixture.open()
      await fixture.write(first, second)
      const isPipelined = fixture.calls.length === 2
      await fixture.respond(0)
      if (isPipelined) outcomes.push(`${secondName} starts behind ${firstName}`)
      else if (fixture.client.ended) outcomes.push(`${secondName} is invalid behind ${firstName}`)
      else assert.equal(fixture.calls.length, 2, `${secondName} starts after ${firstName}`)
    }
  }
  assert.deepEqual(outcomes, [
    'produce starts behind produce',
    ...['followerFetch', 'extension'].flatMap((first) => [
      `consumerFetch is invalid behind ${first}`,
      `followerFetch is invalid behind ${first}`,
      `extension starts behind ${first}`,
    ]),
  ])
})

test('a non-pipelined request waits for all earlier pipelined requests, and blocks later requests', async () => {
  const fixture = await Fixture.open()
  const { produce, listOffsets } = REQUESTS
  await fixture.write(produce, produce, listOffsets, produce, produce)
  const started = [fixture.calls.length]
  for (const index of [1, 0, 2]) {
    await fixture.respond(index)
    started.push(fixture.calls.length)
  }
  assert.deepEqual(started, [2, 2, 3, 5])
})

test('detects a disconnect during a long poll immediately', async () => {
  const fixture = await Fixture.open()
  await fixture.write(REQUESTS.consumerFetch)
  fixture.client[Symbol.dispose]()
  await fixture.time.settle()
  assert.deepEqual([fixture.calls[0]!.context.closed.aborted, fixture.closed], [true, 1])
})

test('serves a request queued after a long poll even if the client has disconnected', async () => {
  const fixture = await Fixture.open()
  await fixture.write(REQUESTS.consumerFetch, REQUESTS.produce)
  fixture.client[Symbol.dispose]()
  await fixture.time.settle()
  await fixture.respond(0)
  assert.deepEqual([fixture.calls.length, fixture.closed, fixture.share.usedBytes], [2, 1, 0])
})

test('a handler can delay the next pipelined request, even if the current request expects no response', async () => {
  const fixture = await Fixture.open()
  const holds = [deferred<void>(), deferred<void>(), deferred<void>()]
  fixture.handle = ({ reply, context }) => {
    context.holdNext(holds[fixture.calls.length - 1]!.promise)
    return fixture.calls.length === 1 ? null : reply.promise
  }
  await fixture.write(REQUESTS.produce, REQUESTS.produce)
  assert.equal(fixture.calls.length, 1)
  holds[0]!.resolve()
  await fixture.write(REQUESTS.produce)
  assert.equal(fixture.calls.length, 2)
  holds[1]!.reject(new Error('also an end'))
  await fixture.time.settle()
  assert.deepEqual([fixture.calls.length, fixture.arrived()], [3, []])
})

test('a request that expects no response does not block later responses', async () => {
  const fixture = await Fixture.open()
  fixture.handle = () => (fixture.calls.length === 2 ? null : EMPTY_REPLY)
  await fixture.send(1, 2, 3)
  assert.deepEqual(fixture.arrived(), [1, 3])
  assert.deepEqual(
    fixture.calls.map(({ released }) => released),
    [1, 1, 1],
  )
  assert.equal(fixture.connection.busy, false)
})

test('stops reading from the socket when the limit of in-flight requests is reached', async () => {
  const fixture = await Fixture.open()
  await fixture.send(...ids(REQUESTS_IN_FLIGHT_MAX + 1))
  await fixture.send(REQUESTS_IN_FLIGHT_MAX + 2)
  assert.equal(fixture.calls.length, REQUESTS_IN_FLIGHT_MAX)
  assert.equal(fixture.connection.requestsInFlight, REQUESTS_IN_FLIGHT_MAX)
  fixture.calls[0]!.reply.resolve(EMPTY_REPLY)
  await fixture.time.settle()
  assert.equal(fixture.calls.length, REQUESTS_IN_FLIGHT_MAX + 1)
  for (const { reply } of fixture.calls) reply.resolve(EMPTY_REPLY)
  await fixture.time.settle()
  for (const { reply } of fixture.calls) reply.resolve(EMPTY_REPLY)
  await fixture.time.settle()
  assert.deepEqual(fixture.arrived(), ids(REQUESTS_IN_FLIGHT_MAX + 2))
  assert.equal(fixture.share.usedBytes, 0)
})

test('mutes a connection when its unread response bytes reach the limit, and unmutes it when the client reads the responses', async () => {
  const fixture = await Fixture.open()
  const replyBytes = UNREAD_REPLY_BYTES_MAX / 8
  fixture.handle = () => replyOf(replyBytes)
  fixture.client.pause()
  await fixture.send(...ids(100))
  // The unread bytes limit is reached after eight responses in one event loop turn. The kernel accepts some of their
  // bytes, which makes space for a few more responses.
  const kernelBytes = 256 * 1024
  assert.ok(
    fixture.calls.length * replyBytes <= UNREAD_REPLY_BYTES_MAX + kernelBytes + replyBytes,
    `${fixture.calls.length}`,
  )
  await fixture.send(101)
  const before = fixture.calls.length
  await fixture.time.run(10_000)
  assert.equal(fixture.calls.length, before)
  assert.ok(fixture.calls.some(({ released }) => released === 0))
  fixture.client.resume()
  await fixture.time.settle()
  assert.deepEqual(fixture.arrived(), ids(101))
  assert.ok(fixture.calls.every(({ released }) => released === 1))
  assert.equal(fixture.share.usedBytes, 0)
})

test('responses that complete in the same event loop iteration all count toward the limit on unread response bytes', async () => {
  const fixture = await Fixture.open()
  fixture.handle = () => replyOf(UNREAD_REPLY_BYTES_MAX / 2)
  const bytes = ids(50).map((correlationId) =>
    requestBytes(Fetch, VERSION, PIPELINED, { correlationId, clientId: null }),
  )
  fixture.client.pause()
  fixture.client.write(Buffer.concat(bytes))
  fixture.time.turn()
  assert.equal(fixture.calls.length, 2, 'the second response reaches the limit before anything is written')
  fixture.client.resume()
  await fixture.time.settle()
  assert.equal(fixture.calls.length, 50)
})

test('unsent responses are released exactly once, whether they complete before or after the connection closes', async () => {
  const fixture = await Fixture.open()
  await fixture.send(1, 2, 3)
  fixture.calls[0]!.reply.resolve(replyOf(10))
  await fixture.time.settle()
  fixture.calls[2]!.reply.resolve(replyOf(10))
  await fixture.time.settle()
  fixture.client[Symbol.dispose]()
  await fixture.time.settle()
  assert.equal(fixture.closed, 1)
  assert.deepEqual(
    fixture.calls.map(({ released }) => released),
    [1, 0, 1],
  )
  fixture.calls[1]!.reply.resolve(replyOf(10))
  await fixture.time.settle()
  assert.deepEqual(
    fixture.calls.map(({ released }) => released),
    [1, 1, 1],
  )
  assert.equal(fixture.share.usedBytes, 0)
})

test('releases a response if its client has disconnected', async () => {
  const fixture = await Fixture.open()
  await fixture.send(1)
  fixture.client[Symbol.dispose]()
  await fixture.time.settle()
  fixture.calls[0]!.reply.resolve(null)
  await fixture.time.settle()
  assert.equal(fixture.calls[0]!.released, 1)
})

test('a response encoding failure is logged, releases the response and closes the connection', async () => {
  const nonsense = { responses: 'nonsense' } as unknown as Reply
  for (const isDelayed of [true, false]) {
    const fixture = await Fixture.open()
    if (!isDelayed) fixture.handle = () => nonsense
    await fixture.send(1)
    fixture.calls[0]!.reply.resolve(nonsense)
    await fixture.time.settle()
    assert.deepEqual([fixture.calls[0]!.released, fixture.closed, fixture.logger.lines.length], [1, 1, 1])
  }
})

test('a closing connection sends earlier responses, and serves no further requests', async () => {
  const fixture = await Fixture.open()
  fixture.handle = ({ reply }) => {
    if (fixture.calls.length === 2) throw new ConnectionCloseError('acks=0 went wrong')
    return reply.promise
  }
  await fixture.send(1, 2, 3)
  assert.deepEqual([fixture.calls.length, fixture.client.ended], [2, false])
  fixture.calls[0]!.reply.resolve(EMPTY_REPLY)
  await fixture.time.settle()
  assert.deepEqual([fixture.arrived(), fixture.client.ended, fixture.closed], [[1], true, 1])
  assert.equal(fixture.share.usedBytes, 0)
})

/** A connection whose first request was a batch with acks=0 for another leader. */
async function misdirected(...following: Buffer[]): Promise<Fixture> {
  const fixture = await Fixture.open()
  fixture.handle = ({ reply }) =>
    fixture.calls.length === 1 ? Promise.reject(new MisdirectedBatchError()) : reply.promise
  await fixture.write(UNACKNOWLEDGED, ...following)
  return fixture
}

test('after a misdirected batch, a connection serves briefly, and closes once it has responded', async () => {
  const fixture = await misdirected(METADATA)
  const { time, client, calls } = fixture
  await fixture.respond(1)
  await time.run(MISDIRECTED_SERVE_MS - 1)
  await fixture.write(REQUESTS.produce)
  await time.run(100)
  await fixture.write(REQUESTS.produce)
  assert.deepEqual([calls.length, fixture.arrived().length, client.ended], [3, 1, false])
  await fixture.respond(2)
  assert.deepEqual([calls.length, fixture.arrived().length, client.ended], [3, 1, true])
  assert.deepEqual([fixture.closed, fixture.share.usedBytes, fixture.logger.lines.length], [1, 0, 1])
})

test('a long poll after a misdirected batch is not started, and does not postpone the close', async () => {
  const fixture = await misdirected()
  const { time, client, calls } = fixture
  client.pause()
  await fixture.write(REQUESTS.consumerFetch, METADATA)
  assert.equal(calls.length, 1)
  fixture.handle = () => null
  await time.run(2 * MISDIRECTED_SERVE_MS)
  await fixture.write(UNACKNOWLEDGED)
  client.resume()
  await time.settle()
  assert.deepEqual([calls.length, fixture.arrived(), client.ended, fixture.closed], [2, [], true, 1])
})

test('further misdirected batches do not postpone the close', async () => {
  const fixture = await misdirected()
  fixture.handle = () => Promise.reject(new MisdirectedBatchError())
  await fixture.time.run(MISDIRECTED_SERVE_MS - 1)
  await fixture.write(UNACKNOWLEDGED)
  await fixture.time.run(1)
  assert.deepEqual([fixture.calls.length, fixture.client.ended, fixture.logger.lines.length], [2, true, 1])
})

test('after its FIN, a connection executes only the requests without a response', async () => {
  const fixture = await misdirected()
  const { time, client, calls } = fixture
  fixture.handle = () => null
  client.pause()
  await time.run(MISDIRECTED_SERVE_MS)
  await fixture.write(REQUESTS.produce, REQUESTS.listOffsets, REQUESTS.consumerFetch)
  assert.equal(calls.length, 1)
  await fixture.write(UNACKNOWLEDGED, REQUESTS.listOffsets, UNACKNOWLEDGED)
  assert.equal(calls.length, 3)
  client.resume()
  await time.settle()
  assert.deepEqual([fixture.arrived(), fixture.closed, fixture.share.usedBytes], [[], 1, 0])
})

test('a shutdown ends a graceful close in each of its steps', async () => {
  for (const afterMs of [0, MISDIRECTED_SERVE_MS]) {
    const fixture = await misdirected()
    fixture.client.pause()
    await fixture.time.run(afterMs)
    fixture.connection.finish()
    await fixture.write(UNACKNOWLEDGED)
    fixture.client.resume()
    await fixture.time.settle()
    assert.deepEqual([fixture.calls.length, fixture.closed, fixture.share.usedBytes], [1, 1, 0])
  }
})

test('after a request that closes the connection, later responses are released without being sent', async () => {
  const fixture = await Fixture.open()
  await fixture.send(1, 2, 3, 4)
  fixture.calls[2]!.reply.resolve(EMPTY_REPLY)
  await fixture.time.settle()
  fixture.connection.finish()
  fixture.calls[1]!.reply.reject(new ConnectionCloseError('the broker stops'))
  await fixture.time.settle()
  assert.deepEqual([fixture.arrived(), fixture.closed], [[], 0])
  fixture.calls[0]!.reply.resolve(EMPTY_REPLY)
  await fixture.time.settle()
  assert.deepEqual(fixture.arrived(), [1])
  fixture.calls[3]!.reply.resolve(EMPTY_REPLY)
  await fixture.time.settle()
  assert.deepEqual([fixture.arrived(), fixture.closed], [[], 1])
  assert.deepEqual(
    fixture.calls.map(({ released }) => released),
    [1, 1, 1, 1],
  )
})

test('a malformed frame closes the connection after the earlier responses, and is logged once', async () => {
  const fixture = await Fixture.open()
  await fixture.send(1)
  fixture.client.write(Buffer.from('ffffffff00', 'hex'))
  await fixture.time.settle()
  assert.equal(fixture.client.ended, false)
  fixture.calls[0]!.reply.resolve(EMPTY_REPLY)
  await fixture.time.settle()
  assert.deepEqual([fixture.arrived(), fixture.client.ended], [[1], true])
  assert.equal(fixture.logger.lines.length, 1)
  assert.match(fixture.logger.lines[0]!.message, /invalid request size of -1 bytes/)
})

test('a draining connection completes its in-flight requests, accepts no new requests, and then closes', async () => {
  const fixture = await Fixture.open()
  await fixture.send(1, 2)
  fixture.connection.finish()
  await fixture.send(3)
  assert.deepEqual([fixture.calls.length, fixture.client.ended], [2, false])
  fixture.calls[1]!.reply.resolve(EMPTY_REPLY)
  fixture.calls[0]!.reply.resolve(EMPTY_REPLY)
  await fixture.time.settle()
  assert.deepEqual([fixture.arrived(), fixture.client.ended, fixture.closed], [[1, 2], true, 1])
})

test('a disconnect in the middle of a frame leaks no memory', async () => {
  const fixture = await Fixture.open()
  const bytes = requestBytes(Fetch, VERSION, PIPELINED)
  fixture.client.write(bytes.subarray(0, 20))
  await fixture.time.settle()
  assert.ok(fixture.share.usedBytes > 0)
  fixture.client[Symbol.dispose]()
  await fixture.time.settle()
  assert.deepEqual([fixture.share.usedBytes, fixture.closed, fixture.calls.length], [0, 1, 0])
})

test('serves requests that arrive in chunks of any length', async () => {
  const fixture = await Fixture.open()
  fixture.handle = () => EMPTY_REPLY
  const header = (correlationId: number) => ({ correlationId, clientId: 'pieces' })
  const bytes = Buffer.concat(ids(20).map((id) => requestBytes(Fetch, VERSION, PIPELINED, header(id))))
  for (let at = 0; at < bytes.length; at += 7) {
    fixture.client.write(bytes.subarray(at, at + 7))
    await fixture.time.settle()
  }
  assert.deepEqual(fixture.arrived(), ids(20))
})

test('the requests of a single read are spread over several turns if they exceed the time budget', async () => {
  const fixture = await Fixture.open()
  let callsInFirstTurn = 0
  fixture.handle = () => {
    if (fixture.calls.length === 1) fixture.time.endOfTurn(() => (callsInFirstTurn = fixture.calls.length))
    fixture.time.stall(5)
    return EMPTY_REPLY
  }
  await fixture.write(...Array(20).fill(METADATA))
  assert.ok(callsInFirstTurn <= 4, `${callsInFirstTurn}`)
  assert.equal(fixture.calls.length, 20)
})

test('buffered requests are not processed until all overlapping throttle periods have ended', async () => {
  const fixture = await Fixture.open()
  fixture.handle = () => {
    if (fixture.calls.length === 2) for (const ms of [100, 1000, 500]) fixture.identity.pause?.(ms)
    return EMPTY_REPLY
  }
  await fixture.send(1, 2, 3, 4)
  assert.deepEqual(fixture.arrived(), [1, 2], 'replies leave')
  await fixture.time.run(999)
  assert.equal(fixture.calls.length, 2)
  await fixture.time.run(1)
  assert.deepEqual(fixture.arrived(), [3, 4])
})

test('a connection that closes while throttled is released before the throttle period ends', async () => {
  const fixture = await Fixture.open()
  await fixture.send(1)
  fixture.identity.pause?.(1_000_000_000)
  const before = fixture.time.pendingTimers
  fixture.connection.destroy()
  await fixture.time.settle()
  assert.deepEqual([fixture.closed, fixture.time.pendingTimers], [1, before - 1])
})

test('a throttled connection completes a partially received request and releases its buffer', async () => {
  const fixture = await Fixture.open()
  fixture.handle = () => EMPTY_REPLY
  const [first, second, third] = ids(3).map((correlationId) =>
    requestBytes(Fetch, VERSION, PIPELINED, { correlationId, clientId: 'x'.repeat(30_000) }),
  ) as [Buffer, Buffer, Buffer]
  fixture.client.write(Buffer.concat([first, second.subarray(0, 20_000)]))
  await fixture.time.settle()
  fixture.identity.pause?.(1000)
  fixture.client.write(second.subarray(20_000))
  await fixture.time.settle()
  assert.deepEqual([fixture.arrived(), fixture.share.usedBytes], [[1, 2], 0])
  fixture.client.write(third)
  await fixture.time.run(999)
  assert.deepEqual(fixture.arrived(), [])
  await fixture.time.run(1)
  assert.deepEqual(fixture.arrived(), [3])
})

test('while unsent responses fill their memory, a client waits only until it has read its own', async () => {
  const fixture = await Fixture.open()
  fixture.holdForOther(fixture.unsent.bytesMax)
  fixture.reservesMemory = false
  fixture.handle = () => replyOf(900_000)
  await fixture.send(1, 2)
  assert.deepEqual(fixture.arrived(), [1, 2])
  fixture.client.pause()
  await fixture.send(3, 4)
  assert.deepEqual([fixture.calls.length, fixture.connection.exhaustsResponseMemory], [3, true])
  fixture.client.resume()
  await fixture.time.settle()
  assert.deepEqual([fixture.arrived(), fixture.connection.exhaustsResponseMemory], [[3, 4], false])
})

test('a client whose unread response is dropped is disconnected, and a broker is not', async () => {
  for (const isOfBroker of [false, true]) {
    const fixture = await Fixture.open()
    Object.defineProperty(fixture.connection, 'isOfBroker', { value: isOfBroker })
    const halfBytes = fixture.unsent.bytesMax / 2
    fixture.holdForOther(halfBytes)
    fixture.reservesMemory = false
    fixture.handle = () => replyOf(900_000)
    fixture.client.pause()
    await fixture.send(1)
    fixture.holdForOther(halfBytes)
    await fixture.time.settle()
    assert.deepEqual([fixture.closed, fixture.unsent.bytes], [isOfBroker ? 0 : 1, 2 * halfBytes])
  }
})

test('a response is counted until it is sent if it is large, unless it has reserved its memory', async (t) => {
  for (const [bytes, isReserved, isCounted] of [
    [LARGE_RESPONSE_BYTES_MIN, false, true],
    [LARGE_RESPONSE_BYTES_MIN, true, false],
    [100, false, false],
  ] as const) {
    const fixture = await Fixture.open()
    const hold = t.mock.method(fixture.unsent, 'hold')
    fixture.reservesMemory = isReserved
    fixture.handle = () => replyOf(bytes)
    await fixture.send(1)
    assert.equal(hold.mock.callCount(), isCounted ? 1 : 0)
    assert.deepEqual([fixture.arrived(), fixture.unsent.bytes], [[1], 0])
  }
})

test('a small response is counted while its client has not read the earlier ones', async () => {
  const fixture = await Fixture.open()
  fixture.client.pause()
  fixture.handle = () => replyOf(900_000)
  await fixture.send(1)
  fixture.reservesMemory = false
  fixture.handle = () => replyOf(100)
  await fixture.send(2)
  assert.ok(fixture.unsent.bytes > 100 && fixture.unsent.bytes < 200, `${fixture.unsent.bytes}`)
  fixture.client.resume()
  await fixture.time.settle()
  assert.deepEqual([fixture.arrived(), fixture.unsent.bytes], [[1, 2], 0])
})

/** Queues 100 ms of other work, and returns how much of it has run. */
function addBacklog(time: FakeTime, name: WorkClass): { doneMs: number } {
  const backlog = { doneMs: 0 }
  for (let step = 0; step < 100; step++) {
    time.scheduler.add(name, () => {
      time.stall(1)
      backlog.doneMs++
    })
  }
  return backlog
}

for (const [peer, request, ownClass] of [
  ['client', REQUESTS.produce, 'requests'],
  ['client', REQUESTS.consumerFetch, 'requests'],
  ['client', METADATA, 'sessions'],
  ['isBroker', METADATA, 'replication'],
  ['isFollower', REQUESTS.consumerFetch, 'replication'],
] as const) {
  test(`a request with key ${request[5]} (${peer}) waits only behind the class ${ownClass}, even if it has begun to arrive`, async () => {
    for (const name of ['replication', 'sessions', 'requests', 'responses'] as const) {
      for (const earlyBytes of [0, 9]) {
        const fixture = await Fixture.open()
        if (peer !== 'client') Object.defineProperty(fixture.identity, peer, { value: true })
        const arrive = (bytes: Buffer) => fixture.socket.handlers.onData(bytes)
        arrive(request.subarray(0, earlyBytes))
        const backlog = addBacklog(fixture.time, name)
        const waitedMs: number[] = []
        fixture.handle = ({ reply }) => {
          waitedMs.push(backlog.doneMs)
          return reply.promise
        }
        arrive(request.subarray(earlyBytes, 12))
        arrive(request.subarray(12))
        assert.equal(fixture.connection.isQueued, name === ownClass)
        await fixture.time.settle()
        assert.deepEqual([waitedMs, fixture.connection.isQueued], [[name === ownClass ? 100 : 0], false])
      }
    }
  })
}

test('a large response goes ahead of those for consumers only if it is for a follower', async (t) => {
  for (const isFollower of [true, false]) {
    const fixture = await Fixture.open()
    const backlog = addBacklog(fixture.time, 'responses')
    const waitedMs: number[] = []
    const write = fixture.socket.write.bind(fixture.socket)
    t.mock.method(fixture.socket, 'write', (...args: Parameters<typeof write>) => {
      waitedMs.push(backlog.doneMs)
      write(...args)
    })
    fixture.handle = ({ context }) => {
      if (isFollower) context.acceptFollower()
      return replyOf(900_000)
    }
    await fixture.send(1)
    assert.deepEqual([waitedMs[0]! < 10, fixture.arrived()], [isFollower, [1]])
  }
})
