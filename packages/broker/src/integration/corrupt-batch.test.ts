/** Tests that a backlog arrives whole in each way of sending it, and that no way delivers a corrupt batch. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryFileSender } from '@ottla/base/testing/memory-file-sender.ts'
import { errorName } from '@ottla/protocol'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { batchesIn, checkCrc } from '@ottla/protocol/records'
import { BrokerFixture, batchOf, fetchRequest, produceOne } from '../testing/broker-fixture.ts'

const SEGMENT = './data/t-0/00000000000000000000.log'
const VALUE_BYTES = [10, 300_000, 5000, 20_000, 700_000, 100, 40_000]

/** Returns the number of batches from this offset on, and the error that follows them. It reconnects, like a client. */
async function readFrom(fixture: BrokerFixture, offset: number): Promise<[number, string]> {
  for (let count = 0, closed = 0; ;) {
    const client = await fixture.connect({ allowsDelay: true })
    client.send(Fetch, 12, fetchRequest({ offset: offset + count }))
    const part = (await fixture.time.until(client.receive(Fetch, 12)))?.responses[0]?.partitions[0]
    if (part === undefined) assert.equal(++closed, 1, 'Only one connection may be closed')
    else if (!part.records?.length) return [count, errorName(part.errorCode)]
    for (const batch of batchesIn(part?.records ?? Buffer.alloc(0))) assert.ok(checkCrc(batch, 0), `batch ${count++}`)
  }
}

for (const way of ['sendfile', 'TLS', 'plain reads']) {
  test(`with ${way}, a consumer gets the batches around a corrupt one, and an error in its place`, async () => {
    for (const corrupt of [0, 3, 4]) {
      const sender = new MemoryFileSender({ random: seededRandom(corrupt) })
      sender.isEncrypting = way === 'TLS'
      const writer = await BrokerFixture.start()
      const producer = await writer.connect()
      await writer.createTopic(producer, 't')
      const batches = VALUE_BYTES.map((bytes) => batchOf({ records: [{ value: Buffer.alloc(bytes) }] }))
      for (const batch of batches) await produceOne(producer, batch)
      await using fixture = await writer.restart(way === 'plain reads' ? {} : { fileSender: sender })
      for (const _ of [1, 2]) assert.deepEqual(await readFrom(fixture, 0), [batches.length, 'NONE'])
      const file = fixture.disk.open(SEGMENT)
      file.write(Buffer.of(9), Buffer.concat(batches.slice(0, corrupt + 1)).length - 2)
      file.close()
      assert.deepEqual(await readFrom(fixture, 0), [corrupt, 'CORRUPT_MESSAGE'])
      assert.deepEqual(await readFrom(fixture, corrupt + 1), [batches.length - corrupt - 1, 'NONE'])
      assert.equal(sender.sentBytes > 0, way === 'sendfile')
    }
  })
}
