import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import {
  BrokerFixture,
  batchOf,
  fetchOne,
  fetchRequest,
  produceOne,
  produceRequest,
} from '../testing/broker-fixture.ts'
import { type RawClient, requestBytes } from '../testing/raw-client.ts'

const LARGE = batchOf({ records: [{ value: 'v'.repeat(150_000) }] })

async function connect(fixture: BrokerFixture, count: number): Promise<RawClient[]> {
  const clients: RawClient[] = []
  for (let i = 0; i < count; i++) clients.push(await fixture.connect())
  return clients
}

test('concurrent large Produce requests all complete, even if only two fit in the request memory budget', async () => {
  const settings = { 'socket.request.max.bytes': '200000', 'queued.max.request.bytes': '524288' }
  await using fixture = await BrokerFixture.start({ settings })
  const clients = await connect(fixture, 40)
  await fixture.createTopic(clients[0]!, 't')
  const request = requestBytes(Produce, 12, produceRequest(LARGE))
  // Each producer first sends a partial request, which holds broker memory and could cause a deadlock.
  for (const client of clients) client.write(request.subarray(0, 60_000))
  await fixture.time.settle()
  for (const client of clients) client.write(request.subarray(60_000))
  const offsets: number[] = []
  for (const client of clients) {
    const reply = await client.receive(Produce, 12)
    offsets.push(reply!.responses[0]!.partitionResponses[0]!.baseOffset)
  }
  assert.deepEqual(
    offsets.toSorted((a, b) => a - b),
    Array.from({ length: 40 }, (_, i) => i),
  )
})

test('the memory held by a partial request is released to other producers when its client disconnects', async () => {
  const settings = { 'socket.request.max.bytes': '200000', 'queued.max.request.bytes': '200000' }
  await using fixture = await BrokerFixture.start({ settings })
  const [stuck, next] = await connect(fixture, 2)
  await fixture.createTopic(next!, 't')
  const request = requestBytes(Produce, 12, produceRequest(LARGE))
  stuck!.write(request.subarray(0, 60_000))
  await fixture.time.settle()
  next!.write(request)
  await fixture.time.settle()
  assert.equal(next!.takeFrame(), null, 'the budget is exhausted')
  stuck![Symbol.dispose]()
  assert.equal((await next!.receive(Produce, 12))!.responses[0]!.partitionResponses[0]!.errorCode, 0)
})

for (const memoryMebibytes of [512, 4096]) {
  test(`a client that sends large requests slowly does not block other clients, with ${memoryMebibytes} MiB of broker memory`, async () => {
    await using fixture = await BrokerFixture.start({ memoryBytes: memoryMebibytes * 1_048_576 })
    const other = await fixture.connect({ host: 'other' })
    await fixture.createTopic(other, 't')
    const announced = Buffer.alloc(1000)
    announced.writeInt32BE(100 * 1_048_576)
    const slow = await connect(fixture, 3)
    for (const client of slow) client.write(announced)
    await fixture.time.settle()
    const request = requestBytes(Produce, 12, produceRequest(LARGE))
    for (const part of [request.subarray(0, 60_000), request.subarray(60_000)]) {
      other.write(part)
      await fixture.time.settle()
    }
    assert.notEqual(other.takeFrame(), null)
    assert.deepEqual(
      slow.map(({ ended }) => ended),
      [false, false, false],
    )
  })
}

test('slow consumers do not block other clients, and eventually receive all records', async () => {
  await using fixture = await BrokerFixture.start()
  const [writer, ...slow] = await connect(fixture, 21)
  await fixture.createTopic(writer!, 't')
  for (let i = 0; i < 10; i++) await produceOne(writer!, LARGE)
  for (const client of slow) {
    client.pause()
    for (let id = 1; id <= 50; id++) client.send(Fetch, 12, fetchRequest({ maxBytes: 200_000 }), id)
  }
  await fixture.time.settle()
  assert.equal((await produceOne(writer!, LARGE)).errorCode, 0)
  assert.ok((await fetchOne(writer!, { offset: 5 })).records!.length > 0)
  for (const client of slow) {
    client.resume()
    for (let id = 1; id <= 50; id++) assert.equal((await client.frame())?.readInt32BE(0), id)
  }
})
