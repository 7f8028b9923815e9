import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { MemoryDisk } from '../disk/memory-disk.ts'
import { NodeDisk } from '../disk/node-disk.ts'
import { MemoryNetwork } from '../network/memory-network.ts'
import type { Connection } from '../network/network.ts'
import { NodeNetwork } from '../network/node-network.ts'
import { type FileSenderSetup, fileSenderContract } from '../testing/file-sender-contract.ts'
import { MemoryFileSender } from '../testing/memory-file-sender.ts'
import { systemTimers } from '../time/node-timers.ts'
import type { FileRange } from './file-sender.ts'
import { loadSystemCalls, openNodeFileSender, type SystemCalls } from './node-file-sender.ts'

const ON_LINUX = process.platform === 'linux' ? {} : { skip: 'sendfile is used only on Linux' }

function openReal(calls: Partial<SystemCalls> = {}): FileSenderSetup {
  const directory = mkdtempSync(join(tmpdir(), 'ottla-sendfile-'))
  const file = new NodeDisk().open(join(directory, 'file'), { create: true })
  const { sender, reason } = openNodeFileSender(() => ({ ...loadSystemCalls(), ...calls }))
  assert.ok(sender !== null, `${reason}`)
  const remove = (): void => {
    file.close()
    rmSync(directory, { recursive: true })
  }
  return { sender, file, network: new NodeNetwork(), [Symbol.dispose]: remove }
}

fileSenderContract('NodeFileSender', openReal, ON_LINUX)
fileSenderContract('NodeFileSender without cachestat', () => openReal({ syscall: () => -1n }), ON_LINUX)
fileSenderContract('MemoryFileSender', () => ({
  sender: new MemoryFileSender(),
  file: new MemoryDisk().open('/file', { create: true }),
  network: new MemoryNetwork({ timers: systemTimers }).join('host'),
  [Symbol.dispose]: () => {},
}))

test('one missing page makes a span uncached', ON_LINUX, () => {
  using setup = openReal()
  const { sender, file } = setup
  const far = 64 * 1024 * 1024
  for (const position of [0, far]) file.write(Buffer.alloc(10), position)
  assert.equal(sender.isCached(file, { position: far, length: 10 }), true)
  assert.equal(sender.isCached(file, { position: far - 1, length: 10 }), false)
  assert.equal(sender.isStillCached(file, { position: far - 1, length: 10 }), false)
})

test('a connection without a descriptor needs the bytes', ON_LINUX, () => {
  using setup = openReal()
  const range = { file: setup.file } as FileRange
  assert.equal(setup.sender.send({ bufferedBytes: 0 } as Connection, range, { position: 0, length: 1 }), null)
})

const REFUSALS: readonly (readonly [string, Partial<SystemCalls>, RegExp])[] = [
  ['refuses mincore', { mincore: () => -1 }, /^mincore does not report/],
  ['refuses mmap', { mmap: () => -1n }, /^mincore does not report/],
  ['reports every page as cached', { mincore: (_, __, pages) => pages.fill(1)[0]! - 1 }, /^mincore does not report/],
  ['refuses sendfile', { sendfile: () => -1n }, /refused sendfile/],
  ['refuses memfd_create', { memfd_create: () => -1 }, /refused memfd_create/],
]

for (const [what, calls, reason] of REFUSALS) {
  test(`the self-test fails if the kernel ${what}`, ON_LINUX, () => {
    const opened = openNodeFileSender(() => ({ ...loadSystemCalls(), ...calls }))
    assert.equal(opened.sender, null)
    assert.match(opened.reason!, reason)
  })
}

test('the reason is reported if the system calls cannot be loaded', () => {
  const opened = openNodeFileSender(() => assert.fail('undefined symbol: memfd_create'))
  assert.deepEqual(opened, { sender: null, reason: 'undefined symbol: memfd_create' })
})

// The contract's socket is full while bytes are buffered, so there the kernel rejects the span anyway.
test('neither a head nor a span overtakes buffered bytes when the socket has room again', ON_LINUX, () => {
  const real = loadSystemCalls()
  const descriptor = 2 ** 30
  using setup = openReal({
    send: (_socket, _bytes, length) => length,
    sendfile: (socket, ...[file, position, bytes]) =>
      socket === descriptor ? bytes : real.sendfile(socket, file, position, bytes),
  })
  const sentWith = (bufferedBytes: number) => {
    const connection = { descriptor, bufferedBytes } as Connection
    return [
      setup.sender.sendHead(connection, Buffer.from('head')),
      setup.sender.send(connection, { file: setup.file } as FileRange, { position: 0, length: 7 }),
    ]
  }
  assert.deepEqual(sentWith(0), [4, 7])
  assert.deepEqual(sentWith(1), [0, 0])
})
