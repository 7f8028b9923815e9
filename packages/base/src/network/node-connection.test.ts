/** What a connection passes to its socket. node-network.test.ts tests connections on real sockets. */
import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { test } from 'node:test'
import { ConnectionOnSocket } from './node-connection.ts'

/**
 * A connection on a stream that lists the buffers of each system call, and completes a call only when `accept` is
 * called.
 */
function recorded() {
  const calls: Buffer[][] = []
  let accept = (): void => {}
  const stream = new Duplex({
    read: () => {},
    writev(chunks, done) {
      calls.push(chunks.map(({ chunk }) => chunk))
      accept = done
    },
  })
  return { connection: new ConnectionOnSocket(stream as Socket, { buffers: null }), calls, accept: () => accept() }
}

for (const [sizes, written] of [
  [[5], [5]],
  [[5000], [5000]],
  [[3, 0, 4], [7]],
  [[2000, 48], [2048]],
  [
    [2000, 1, 48],
    [2000, 1, 48],
  ],
] as const) {
  const isJoined = written.length < sizes.length
  test(`parts of ${sizes.join(', ')} bytes are sent in one call, ${isJoined ? 'joined' : 'without a copy'}`, () => {
    const { connection, calls, accept } = recorded()
    const parts = sizes.map((size, index) => Buffer.alloc(size, index + 1))
    const bytes = Buffer.concat(parts)
    let completions = 0
    connection.write(parts, () => completions++)
    assert.deepEqual(
      calls.map((buffers) => buffers.map(({ length }) => length)),
      [written],
    )
    assert.deepEqual([Buffer.concat(calls[0]!), calls[0]![0] !== parts[0]], [bytes, isJoined])
    assert.deepEqual([completions, connection.bufferedBytes], [0, bytes.length])
    accept()
    assert.deepEqual([completions, connection.bufferedBytes], [1, 0])
  })
}
