import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tracedReplies } from './sync-trace.ts'

const LOG = '/data/t-0/0.log'
const WRITE = `7 pwrite64(5<${LOG}>, ""..., 70, 30) = 70`
const REPLY = '7 write(9<TCP:[127.0.0.1:9092->127.0.0.1:40000]>, ""..., 52) = 52'

function syncedAtReply(...lines: readonly string[]): number | undefined {
  const [reply] = tracedReplies(lines.join('\n'))
  assert.equal(reply?.clientPort, 40_000)
  assert.equal(reply.written.get(LOG), 70)
  return reply.synced.get(LOG)
}

test('treats a write as durable if an fsync runs between the write and the response', () => {
  assert.equal(syncedAtReply(WRITE, `8 fdatasync(5<${LOG}>) = 0`, REPLY), 70)
})

test('does not treat a write as durable if the response is sent before the fsync completes', () => {
  assert.equal(syncedAtReply(WRITE, REPLY, `8 fdatasync(5<${LOG}>) = 0`), undefined)
  const [started, ended] = [`8 fdatasync(5<${LOG}> <unfinished ...>`, '8 <... fdatasync resumed>) = 0']
  assert.equal(syncedAtReply(WRITE, started, REPLY, ended), undefined)
  assert.equal(syncedAtReply(WRITE, started, ended, REPLY), 70)
})

test('ignores an fsync that began before the write, failed, or was for another file', () => {
  const [started, ended] = [`8 fdatasync(5<${LOG}> <unfinished ...>`, '8 <... fdatasync resumed>) = 0']
  assert.equal(syncedAtReply(started, WRITE, ended, REPLY), 0)
  assert.equal(syncedAtReply(WRITE, `8 fdatasync(5<${LOG}>) = -1 EIO (Input/output error)`, REPLY), undefined)
  assert.equal(syncedAtReply(WRITE, '8 fdatasync(6</data/other>) = 0', REPLY), undefined)
})

test('parses thread ids that strace pads with spaces', () => {
  const [write, reply] = [WRITE, REPLY].map((line) => line.replace('7 ', '77  '))
  assert.equal(syncedAtReply(write!, `88  fdatasync(5<${LOG}>) = 0`, reply!), 70)
})

test('parses a write that strace splits over two lines', () => {
  const [started, ended] = [`7 pwrite64(5<${LOG}>, ""..., 70, 30 <unfinished ...>`, '7 <... pwrite64 resumed>) = 70']
  assert.equal(syncedAtReply(started, ended, `8 fdatasync(5<${LOG}>) = 0`, REPLY), 70)
})
