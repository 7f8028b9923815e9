/** The owner's side of the writeback thread. tests/compat/system-calls/writeback.test.ts runs the real thread. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DiskFile } from '../disk/disk.ts'
import { MemoryLogger } from '../testing/memory-logger.ts'
import type { BackgroundThreadOptions, BackgroundThreads } from '../threads/background-thread.ts'
import { NodeWriteback } from './node-writeback.ts'

const SPAN = { from: 10, to: 65_536 }
const FILE = { descriptor: 7 } as DiskFile

function fixture() {
  const logger = new MemoryLogger()
  const threads: (BackgroundThreadOptions & { posted: unknown[] })[] = []
  const start: BackgroundThreads['start'] = (_module, options) => {
    const posted: unknown[] = []
    threads.push({ ...options, posted })
    return { post: (message) => posted.push(message), keepProcess() {}, async [Symbol.asyncDispose]() {} }
  }
  return { logger, threads, writeback: new NodeWriteback({ start }, logger) }
}

test('the thread starts with the first request for an open file', () => {
  const { threads, writeback } = fixture()
  assert.deepEqual([writeback.start({ ...FILE, descriptor: null }, SPAN), threads.length], [false, 0])
  assert.equal(writeback.start(FILE, SPAN), true)
  assert.deepEqual(threads[0]!.posted, [[7, 10, 65_536]])
})

test('requests are refused while the thread is far behind, and accepted again once it moves', () => {
  const { threads, writeback } = fixture()
  const accepted = Array.from({ length: 300 }, () => writeback.start(FILE, SPAN))
  assert.equal(accepted.lastIndexOf(true), 255)
  Atomics.sub(threads[0]!.data as Int32Array, 0, 1)
  assert.equal(writeback.start(FILE, SPAN), true)
})

test('after the thread has failed, requests are refused, and the log has the reason', () => {
  const { logger, threads, writeback } = fixture()
  writeback.start(FILE, SPAN)
  threads[0]!.onFailure(new Error('it needs node:ffi'))
  assert.deepEqual([writeback.start(FILE, SPAN), threads.length], [false, 1])
  assert.match(logger.lines[0]!.message, /with fsyncs instead of sync_file_range: it needs node:ffi$/)
})
