import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { assignOffset } from '@ottla/protocol/records'
import { RECORDS_LOST_NAME } from '../files/file-names.ts'
import { incarnationPath, newIncarnation } from '../files/incarnation-file.ts'
import { JournalFixture, segmentOf } from '../testing/journal-fixture.ts'
import { testBatch } from '../testing/log-fixture.ts'

const FIRST = segmentOf({ directory: '/data/t-0' })

/** Creates logs that each have one batch in the segment file, and three more in separate journal commits. */
async function journaled(count: number) {
  const fixture = new JournalFixture()
  await fixture.start()
  const logs = await fixture.openLogs(count)
  for (let i = 0; i < 3; i++) await fixture.append(logs)
  return { fixture, logs }
}

async function endOf(fixture: JournalFixture, name: string): Promise<number> {
  return (await fixture.open(name)).logEndOffset
}

test('a log opens only after its replay, and its last segment counts as durable only if every entry has matched', async () => {
  const bytes = testBatch().length
  const foreign = testBatch({ baseOffset: 1, valueBytes: 99 })
  type Row = [
    name: string,
    change: (fixture: JournalFixture) => unknown,
    restored: number | null | string,
    files: string[],
  ]
  // biome-ignore format: a table
  const rows: Row[] = [
    ['the entries match', () => {}, 0, []],
    ['the log was deleted', ({ disk }) => disk.removeTree('/data/t-0'), null, []],
    ['the log has diverged', ({ disk }) => disk.open(FIRST).write(foreign, bytes), null, []],
    ['earlier batches are missing', ({ disk }) => disk.open(FIRST).truncate(0), null, ['damaged']],
    ['the segment cannot be written', ({ disk }) => disk.failNext({ operation: 'write', path: FIRST, code: 'ENOSPC' }), 'ENOSPC', ['journal']],
    ['the segment cannot be fsynced', ({ disk }) => disk.failNext({ operation: 'sync', path: FIRST, code: 'EIO' }), 'EIO', ['journal']],
  ]
  for (const [name, change, restored, files] of rows) {
    const { fixture, logs } = await journaled(2)
    fixture.losePower(logs)
    await change(fixture)
    await fixture.start()
    const restore = (log: string) => fixture.until(fixture.journal.restore(`/data/${log}`)).catch(({ code }) => code)
    const kinds = fixture.files.map((path) => (path.endsWith('.damaged') ? 'damaged' : 'journal'))
    assert.deepEqual([await restore('t-0'), kinds], [restored, files], name)
    assert.deepEqual([await restore('t-1'), await restore('t-1')], [0, null], name)
    if (typeof restored !== 'string') continue
    await fixture.time.run(300)
    assert.equal(await restore('t-0'), restored, 'a failed replay is not retried during its backoff')
    await fixture.time.run(100)
    assert.deepEqual([await restore('t-0'), await endOf(fixture, 't-0')], [0, 4], name)
  }
})

test('an unreadable journal is retained, and its logs stay offline until the journal is readable', async () => {
  const { fixture, logs } = await journaled(2)
  fixture.losePower(logs)
  fixture.isUnreadable = (path) => path.includes('journal')
  await fixture.start()
  await fixture.time.run(120_000)
  for (const name of ['t-0', 'new-0']) await assert.rejects(fixture.open(name), /until the journal is replayed/)
  await fixture.until(fixture.journal.close())
  assert.deepEqual([fixture.journal.isEmpty, fixture.files.length], [false, 1])
  assert.match(fixture.messages[0]!, /^Cannot replay the journal/)
  fixture.end('kill')
  await fixture.start()
  fixture.isUnreadable = () => false
  await fixture.time.run(1_000)
  assert.deepEqual([await endOf(fixture, 't-0'), await endOf(fixture, 't-1'), fixture.files], [4, 4, []])
})

test('replay of a corrupt journal reports the corruption, preserves the file, and flags each log that lost records', async () => {
  const { fixture, logs } = await journaled(1)
  fixture.losePower(logs)
  const [path] = fixture.files
  fixture.disk.open(path!).write(Buffer.from([0xff]), 4096 + 100)
  await fixture.start()
  assert.deepEqual(fixture.files, [`${path}.damaged`])
  assert.deepEqual(
    fixture.messages.map((message) => message.slice(0, 23)),
    ['Journal file is corrupt', 'Records are missing fro'],
  )
  fixture.end('power failure')
  await fixture.start()
  assert.deepEqual([await endOf(fixture, 't-0'), fixture.disk.exists(`/data/t-0/${RECORDS_LOST_NAME}`)], [2, true])
})

test('group numbers continue after a restart, so that the loss of the last group of a retained file is detected', async () => {
  const { fixture, logs } = await journaled(2)
  fixture.losePower(logs)
  const [retained] = fixture.files
  fixture.disk.failNext({ operation: 'open', path: FIRST, code: 'EACCES' })
  await fixture.start()
  const other = await fixture.open('t-1')
  for (let i = 0; i < 2; i++) await fixture.append([other])
  fixture.end('power failure')
  fixture.disk.open(retained!).write(Buffer.from([0xff]), 2 * 4096 + 100)
  await fixture.start()
  assert.equal(fixture.messages.filter((message) => message.startsWith('Journal file is corrupt')).length, 1)
})

test('reopening a failed log restores its lost batches from the journal', async () => {
  const { fixture, logs } = await journaled(2)
  logs[0]!.takeOffline(new Error('failed'))
  await fixture.until(logs[0]![Symbol.asyncDispose]())
  fixture.disk.open(FIRST).truncate(testBatch().length)
  assert.deepEqual([await endOf(fixture, 't-0'), fixture.journal.offlineCount], [4, 0])
})

test('a log whose replay fails stays offline, and later truncations of other logs are not undone', async () => {
  const { fixture, logs } = await journaled(2)
  fixture.losePower(logs)
  fixture.disk.failNext({ operation: 'open', path: FIRST, code: 'EACCES' })
  await fixture.start({ isOn: false })
  await assert.rejects(fixture.open('t-0'), { code: 'EACCES' })
  await fixture.until((await fixture.open('t-1')).changes.truncateTo(2))
  fixture.end('power failure')
  await fixture.start()
  assert.deepEqual([await endOf(fixture, 't-0'), await endOf(fixture, 't-1'), fixture.files], [4, 2, []])
})

test('replay restores the batches appended after a truncation, but not the truncated batches', async () => {
  const { fixture, logs } = await journaled(2)
  for (const log of logs) await fixture.until(log.changes.truncateTo(2))
  for (let i = 0; i < 3; i++) await fixture.append(logs.slice(1))
  assert.equal(logs[1]!.flushedOffset, 3)
  fixture.losePower(logs)
  await fixture.start()
  assert.deepEqual([await endOf(fixture, 't-0'), await endOf(fixture, 't-1'), fixture.messages], [2, 5, []])
})

test('replay does not restore the batches of a deleted log into a new log of the same name', async () => {
  const { fixture, logs } = await journaled(1)
  await fixture.until(logs[0]!.abandon())
  await fixture.disk.removeTree('/data/t-0')
  fixture.losePower(await fixture.openLogs(1))
  await fixture.start()
  assert.equal(await endOf(fixture, 't-0'), 1)
})

test('replay does not overwrite a segment that was replaced by a divergent copy', async () => {
  const { fixture, logs } = await journaled(3)
  fixture.losePower(logs)
  const retried = testBatch()
  assignOffset(retried, 0, 1, 7)
  const first = fixture.disk.readFile(FIRST)
  const contents = [[first, testBatch({ valueBytes: 11 })], [first, retried], [testBatch({ valueBytes: 200 })]]
  for (const [i, log] of logs.entries()) fixture.disk.replaceFile(segmentOf(log), Buffer.concat(contents[i]!))
  await fixture.start()
  for (const [i, log] of logs.entries())
    assert.deepEqual(fixture.disk.readFile(segmentOf(log)), Buffer.concat(contents[i]!))
})

test('a log that was moved to another log directory cannot be opened until the journal has been replayed into it', async () => {
  const { fixture, logs } = await journaled(1)
  fixture.losePower(logs)
  fixture.disk.makeDirectory('/other')
  fixture.disk.rename('/data/t-0', '/other/t-0')
  const path = segmentOf({ directory: '/other/t-0' })
  fixture.disk.failNext({ operation: 'open', path, code: 'EACCES' })
  await fixture.start({ otherDirectories: ['/other'] })
  await assert.rejects(fixture.journal.restore('/other/t-0'), { code: 'EACCES' })
  await fixture.time.run(1_000)
  await fixture.until(fixture.journal.restore('/other/t-0'))
  assert.equal(fixture.disk.readFile(path).length, 4 * testBatch().length)
})

test('a moved log stays offline while the journal of its previous log directory is unreadable, and other logs are unaffected', async () => {
  const { fixture, logs } = await journaled(1)
  fixture.losePower(logs)
  fixture.disk.makeDirectory('/other/u-0')
  fixture.disk.replaceFile(incarnationPath('/other/u-0', newIncarnation(fixture.random, '/other')), Buffer.alloc(0))
  fixture.disk.rename('/data/t-0', '/other/t-0')
  fixture.isUnreadable = (path) => path.includes('journal')
  await fixture.start({ otherDirectories: ['/other'] })
  await assert.rejects(fixture.journal.restore('/other/t-0'), { code: 'EIO' })
  await fixture.journal.restore('/other/u-0')
})

test('replay restores batches to both copies of a log that exists in two log directories', async () => {
  const { fixture, logs } = await journaled(1)
  fixture.losePower(logs)
  const { disk } = fixture
  disk.makeDirectory('/other/t-0')
  for (const { name } of disk.list('/data/t-0'))
    disk.replaceFile(`/other/t-0/${name}`, disk.readFile(`/data/t-0/${name}`))
  await fixture.start({ otherDirectories: ['/other'] })
  const sizes = ['/data/t-0', '/other/t-0'].map((directory) => disk.readFile(segmentOf({ directory })).length)
  assert.deepEqual(sizes, [4 * testBatch().length, 4 * testBatch().length])
})

/**
 * Written by a42e959d: 7 of the 8 batches of `plain-0` are only in the journal, and `truncated-0` was truncated from 5
 * batches to 2.
 */
function leftByEarlierRelease(): JournalFixture {
  const fixture = new JournalFixture()
  const stored = readFileSync(new URL('../testing/journal-without-incarnations.json.gz', import.meta.url))
  for (const [path, base64] of Object.entries<string | null>(JSON.parse(String(gunzipSync(stored))))) {
    if (base64 === null) fixture.disk.makeDirectory(path)
    else fixture.disk.replaceFile(path, Buffer.from(base64, 'base64'))
  }
  fixture.disk.syncAll()
  return fixture
}

test('replays a journal written by an earlier release, and skips truncated entries', async () => {
  const fixture = leftByEarlierRelease()
  await fixture.start()
  assert.deepEqual([await endOf(fixture, 'plain-0'), await endOf(fixture, 'truncated-0')], [8, 2])
  assert.deepEqual([fixture.files, fixture.messages], [[], []])
})

test('logs cannot be opened until a journal written by an earlier release is fully replayed', async () => {
  const fixture = leftByEarlierRelease()
  fixture.disk.failNext({ operation: 'open', path: segmentOf({ directory: '/data/plain-0' }), code: 'EACCES' })
  await fixture.start()
  await assert.rejects(fixture.open('truncated-0'), /plain-0/)
  await fixture.time.run(1_000)
  assert.deepEqual([await endOf(fixture, 'truncated-0'), await endOf(fixture, 'plain-0')], [2, 8])
})
