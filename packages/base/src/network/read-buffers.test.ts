import assert from 'node:assert/strict'
import { once } from 'node:events'
import net from 'node:net'
import { test } from 'node:test'
import { deferred } from '../deferred.ts'
import { NodeNetwork } from './node-network.ts'
import { LARGE_READERS_MAX, ReadBuffers, ReadSizer, SMALL_READ_BYTES, SMALL_READS_MAX } from './read-buffers.ts'

const CLIENTS = LARGE_READERS_MAX + 10
const SENT_BYTES = 200_000

test('limits the size of the first read on each connection when many clients send at once', async () => {
  const network = new NodeNetwork()
  const firstReads: number[] = []
  const allRead = deferred<void>()
  const listening = await network.listen({
    host: '127.0.0.1',
    port: 0,
    accept: (connection) => {
      connection.handlers = {
        onData: ({ length }) => {
          connection.pause()
          if (firstReads.push(length) === CLIENTS) allRead.resolve()
        },
        onClose: () => {},
      }
    },
  })
  const clients = Array.from({ length: CLIENTS }, () => net.connect(listening.port, '127.0.0.1'))
  for (const client of clients) {
    client.on('error', () => {})
    await once(client, 'connect')
  }
  for (const client of clients) client.write(Buffer.alloc(SENT_BYTES))
  await allRead.promise
  assert.ok(Math.max(...firstReads) <= SMALL_READ_BYTES, `${Math.max(...firstReads)} bytes at once`)
  for (const client of clients) client.destroy()
  await listening.stop()
})

test('uses large reads for a bounded number of high-volume connections', () => {
  const buffers = new ReadBuffers(512 * 1024)
  const readers = Array.from({ length: LARGE_READERS_MAX + 1 }, () => new ReadSizer(buffers))
  const [first, last] = [readers[0]!, readers.at(-1)!]
  for (const reader of readers) reader.hasRead(SMALL_READ_BYTES)
  assert.equal(first.buffer.length, 512 * 1024)
  assert.equal(last.buffer.length, SMALL_READ_BYTES, 'connections beyond the limit continue with small reads')
  for (let i = 0; i < 3 * SMALL_READS_MAX; i++) first.hasRead(i % 5 === 0 ? 100_000 : 100)
  assert.equal(first.buffer.length, 512 * 1024)
  for (let i = 0; i < SMALL_READS_MAX; i++) first.hasRead(100)
  assert.equal(first.buffer.length, SMALL_READ_BYTES)
  last.hasRead(SMALL_READ_BYTES)
  assert.equal(last.buffer.length, 512 * 1024, 'a connection gets large reads once another releases its slot')
  last.release()
  last.release()
  assert.equal(buffers.largeReaders, LARGE_READERS_MAX - 1, 'a closed connection releases its slot')
})
