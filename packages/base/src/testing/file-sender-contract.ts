/** The tests that every implementation of FileSender must pass. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { deferred } from '../deferred.ts'
import type { DiskFile } from '../disk/disk.ts'
import type { Connection, Network } from '../network/network.ts'
import type { FileRange, FileSender } from '../sending/file-sender.ts'

export interface FileSenderSetup extends Disposable {
  readonly sender: FileSender
  readonly network: Network
  /** An empty file. */
  readonly file: DiskFile
}

/** More than the buffers of a socket hold. */
const FILE_BYTES = 24 * 1024 * 1024

function content(bytes: number): Buffer {
  const words = new Uint32Array(bytes / 4)
  for (let index = 0; index < words.length; index++) words[index] = index
  return Buffer.from(words.buffer)
}

function rangeOf(file: DiskFile, length: number): FileRange {
  const unused = { cachedMs: 0, revocation: null, onRevoked: null, readCached: () => null, read: async () => 0 }
  return { file, position: 0, length, batchBytesMax: length, ...unused }
}

/** Returns the accepted end of a connection, and the bytes that the other end receives until it closes. */
async function connected(network: Network): Promise<{ connection: Connection; received: Promise<Buffer> }> {
  const [accepted, closed] = [deferred<Connection>(), deferred<Buffer>()]
  const accept = (connection: Connection): void => {
    connection.handlers = { onData: () => {}, onClose: () => {} }
    accepted.resolve(connection)
  }
  const listening = await network.listen({ host: '127.0.0.1', port: 0, accept })
  const peer = await network.connect({ host: '127.0.0.1', port: listening.port, timeoutMs: 10_000 })
  const pieces: Buffer[] = []
  peer.handlers = {
    onData: (bytes) => void pieces.push(Buffer.from(bytes)),
    onClose: () => closed.resolve(Buffer.concat(pieces)),
  }
  const connection = await accepted.promise
  await listening.stop()
  return { connection, received: closed.promise }
}

function write(connection: Connection, bytes: Buffer): Promise<void> {
  const { promise, resolve } = deferred<void>()
  connection.write([bytes], () => resolve())
  return promise
}

export function fileSenderContract(name: string, open: () => FileSenderSetup, options: { skip?: string } = {}): void {
  describe(`${name} as a FileSender`, options, () => {
    for (const method of ['isCached', 'isStillCached'] as const) {
      test(`${method} is true for written bytes, but not beyond the end of the file or in a closed file`, () => {
        using setup = open()
        const { sender, file } = setup
        file.write(content(FILE_BYTES), 0)
        assert.equal(sender[method](file, { position: 4095, length: 2 }), true)
        assert.equal(sender[method](file, { position: 1, length: FILE_BYTES - 1 }), true)
        assert.equal(sender[method](file, { position: 1, length: 2 * FILE_BYTES }), false)
        file.close()
        assert.equal(sender[method](file, { position: 0, length: 1 }), false)
      })
    }

    test('a span arrives between the writes around it', async () => {
      using setup = open()
      const { connection, received } = await connected(setup.network)
      setup.file.write(Buffer.from('0123456789'), 0)
      assert.equal(setup.sender.sendHead(connection, Buffer.from('<<').subarray(1)), 1)
      await write(connection, Buffer.from('['))
      assert.equal(setup.sender.send(connection, rangeOf(setup.file, 10), { position: 3, length: 4 }), 4)
      await write(connection, Buffer.from('>'))
      connection.end()
      assert.equal((await received).toString(), '<[3456>')
    })

    test('a full socket accepts only a part, and an ordinary write waits until it accepts more', async () => {
      using setup = open()
      const { connection, received } = await connected(setup.network)
      const bytes = content(FILE_BYTES)
      setup.file.write(bytes, 0)
      const range = rangeOf(setup.file, FILE_BYTES)
      let calls = 0
      for (let position = 0; position < FILE_BYTES; calls++) {
        position += setup.sender.send(connection, range, { position, length: FILE_BYTES - position })!
        if (position < FILE_BYTES) await write(connection, bytes.subarray(position, ++position))
      }
      connection.end()
      assert.ok((await received).equals(bytes))
      assert.ok(calls > 1)
    })

    test('a span does not overtake buffered bytes', async () => {
      using setup = open()
      const { connection, received } = await connected(setup.network)
      setup.file.write(Buffer.from('late'), 0)
      connection.write([Buffer.alloc(FILE_BYTES)])
      assert.equal(setup.sender.sendHead(connection, Buffer.from('head')), 0)
      assert.equal(setup.sender.send(connection, rangeOf(setup.file, 4), { position: 0, length: 4 }), 0)
      connection.end()
      assert.equal((await received).length, FILE_BYTES)
    })

    test('nothing is sent from beyond the end of the file', async () => {
      using setup = open()
      const { connection, received } = await connected(setup.network)
      setup.file.write(Buffer.from('short'), 0)
      assert.equal(setup.sender.send(connection, rangeOf(setup.file, 10), { position: 5, length: 5 }), 0)
      connection.end()
      assert.equal((await received).length, 0)
    })
  })
}
