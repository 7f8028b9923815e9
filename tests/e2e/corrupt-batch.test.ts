/** A byte of a segment changes in the page cache, after a broker with one replica has already served its batch. */
import assert from 'node:assert/strict'
import { closeSync, openSync, readFileSync, writeSync } from 'node:fs'
import { test } from 'node:test'
import { BrokerProcess } from '../support/broker-process.ts'
import { sendHttp } from '../support/http-call.ts'
import { batchOf, connect, createTopic, fetchOnce, produce } from '../support/requests.ts'
import { TempDirectory } from '../support/temp-directory.ts'

const BATCHES = 6
const CORRUPT = 3
/** By topic. A large batch exceeds the largest buffer of a range. */
const VALUE_BYTES = { small: 20_000, large: 1_500_000 }

/** Returns the number of batches from this offset on, and the error that follows them. It reconnects, like a client. */
async function readFrom(broker: BrokerProcess, { topic, offset }: { topic: string; offset: number }) {
  for (let count = 0, closed = 0; ;) {
    await using connection = await connect(broker)
    const part = await fetchOnce(connection, { topic, offset: offset + count }).catch(() => null)
    if (part === null) assert.equal(++closed, 1, 'Only one connection may be closed')
    else if (part.batches.length === 0) return [count, part.error]
    for (const batch of part?.batches ?? []) assert.ok(batch.includes(`amount=1000 of ${offset + count++}`))
  }
}

test('a consumer gets the batches around a corrupt one, and an error in its place', async () => {
  using directory = new TempDirectory('corrupt-batch')
  const options = { dataDir: directory.of('data'), args: ['--http', '127.0.0.1:0'] }
  {
    await using writer = await BrokerProcess.start(options)
    await using connection = await connect(writer)
    for (const [topic, bytes] of Object.entries(VALUE_BYTES)) {
      await createTopic(connection, { name: topic, configs: { 'max.message.bytes': `${2 * bytes}` } })
      for (let index = 0; index < BATCHES; index++)
        await produce(connection, { topic }, batchOf([`amount=1000 of ${index}`.padEnd(bytes)]))
    }
  }
  await using broker = await BrokerProcess.start(options)
  for (const topic of Object.keys(VALUE_BYTES)) {
    for (const _ of [1, 2]) assert.deepEqual(await readFrom(broker, { topic, offset: 0 }), [BATCHES, 'NONE'])
    const path = directory.of(`data/${topic}-0/${'0'.repeat(20)}.log`)
    const file = openSync(path, 'r+')
    writeSync(file, 'amount=9', readFileSync(path).indexOf(`amount=1000 of ${CORRUPT}`))
    closeSync(file)
    assert.deepEqual(await readFrom(broker, { topic, offset: 0 }), [CORRUPT, 'CORRUPT_MESSAGE'])
    assert.deepEqual(await readFrom(broker, { topic, offset: CORRUPT + 1 }), [BATCHES - CORRUPT - 1, 'NONE'])
  }
  const { text } = await sendHttp(`${broker.httpUrl}/metrics`)
  if (/^ottla_sendfile_enabled 1/m.test(text)) assert.match(text, /sent_bytes_total\{method="sendfile"\} [1-9]/)
})
