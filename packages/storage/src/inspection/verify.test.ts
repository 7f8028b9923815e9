import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatAbortedTransactions } from '../segment/transaction-index.ts'
import { DIRECTORY, LogFixture, testBatch } from '../testing/log-fixture.ts'
import { verifyPath } from './verify.ts'
import type { Finding } from './verify-segment.ts'

const FIRST = `${DIRECTORY}/00000000000000000000.log`
const BATCH_BYTES = testBatch().length

async function stoppedLog(): Promise<LogFixture> {
  const fixture = new LogFixture({ settings: { segmentBytes: 5 * BATCH_BYTES, indexIntervalBytes: 0 } })
  const log = await fixture.finished(fixture.open())
  for (let i = 0; i < 10; i++) fixture.append(log, { timestampsMs: [1_700_000_000_000 + i] })
  await fixture.finished(log[Symbol.asyncDispose]())
  return fixture
}

async function findings({ disk }: LogFixture, path = DIRECTORY, deep = true) {
  const found: Finding[] = []
  const verified = await verifyPath(path, { disk, deep, report: (finding) => void found.push(finding) })
  return { found, verified }
}

function damage({ disk }: LogFixture, path: string, change: (bytes: Buffer) => unknown): void {
  const bytes = disk.readFile(path)
  const changed = change(bytes)
  disk.replaceFile(path, Buffer.isBuffer(changed) ? changed : bytes)
}

test('verify reports no problems for a cleanly closed log', async () => {
  const { found, verified } = await findings(await stoppedLog())
  assert.deepEqual(found, [])
  assert.deepEqual([verified.partitions, verified.segments, verified.batches], [1, 2, 10])
})

test('verify rejects a directory that contains no logs', async () => {
  const fixture = await stoppedLog()
  fixture.disk.makeDirectory('/home/data')
  await assert.rejects(findings(fixture, '/home'), /"\/home": it contains no logs/)
  // A broker without topics has only this file.
  fixture.disk.replaceFile('/home/data/meta.properties', Buffer.from('version=1\n'))
  assert.deepEqual((await findings(fixture, '/home/data')).verified.segments, 0)
})

test('verify reports no problems for an empty log', async () => {
  const fixture = new LogFixture()
  const log = await fixture.finished(fixture.open())
  await fixture.finished(log[Symbol.asyncDispose]())
  const { found, verified } = await findings(fixture)
  assert.deepEqual([found, verified.segments], [[], 1])
})

for (const [what, path, change, expected] of [
  ['a flipped bit in the body of a batch', FIRST, (bytes: Buffer) => bytes.writeUInt8(0xff, 65), [FIRST, 0, 'damage']],
  [
    'a zeroed batch',
    FIRST,
    (bytes: Buffer) => void bytes.fill(0, BATCH_BYTES, 2 * BATCH_BYTES),
    [FIRST, BATCH_BYTES, 'damage'],
  ],
  [
    'a torn write at the end of a segment',
    FIRST,
    (bytes: Buffer) => bytes.subarray(0, bytes.length - 1),
    [FIRST, 4 * BATCH_BYTES, 'damage'],
  ],
  [
    'an index entry that points into the middle of a batch',
    FIRST.replace('log', 'index'),
    (bytes: Buffer) => bytes.writeInt32BE(BATCH_BYTES + 1, 4),
    [FIRST.replace('log', 'index'), 0, 'rebuilt'],
  ],
  [
    'a time index with a wrong timestamp',
    FIRST.replace('log', 'timeindex'),
    (bytes: Buffer) => bytes.writeInt32BE(5, 4),
    [FIRST.replace('log', 'timeindex'), 0, 'rebuilt'],
  ],
  [
    'a corrupt leader epoch checkpoint',
    `${DIRECTORY}/leader-epoch-checkpoint`,
    () => Buffer.from('x'),
    [`${DIRECTORY}/leader-epoch-checkpoint`, null, 'rebuilt'],
  ],
] as const) {
  test(`${what} is reported with its file and position`, async () => {
    const fixture = await stoppedLog()
    damage(fixture, path, change)
    const { found } = await findings(fixture)
    assert.ok(
      found.some(
        ({ file, position, severity }) => file === expected[0] && position === expected[1] && severity === expected[2],
      ),
      JSON.stringify(found),
    )
  })
}

test('verify reports a missing index, a missing segment and a checkpoint beyond the log end offset', async () => {
  const fixture = await stoppedLog()
  fixture.disk.remove(FIRST.replace('log', 'index'))
  fixture.disk.replaceFile('/data/recovery-point-offset-checkpoint', Buffer.from('0\n1\nt 0 11\n'))
  const { found } = await findings(fixture, '/data')
  assert.deepEqual(
    found.map(({ severity }) => severity),
    ['rebuilt', 'damage'],
  )
  assert.match(found[1]!.problem, /has offset 11 for t-0, whose log ends at 10/)
})

test('verify reports out-of-range transaction index entries and a lagging recovery point as informational', async () => {
  const fixture = await stoppedLog()
  const path = FIRST.replace('log', 'txnindex')
  const entry = { producerId: 1, firstOffset: 0, lastOffset: 4, lastStableOffset: 0 }
  const problems = async () =>
    (await findings(fixture, '/data')).found.map(({ severity, problem }) => [severity, problem])
  fixture.disk.replaceFile(path, formatAbortedTransactions([entry]))
  fixture.disk.replaceFile('/data/recovery-point-offset-checkpoint', Buffer.from('0\n1\nt 0 1\n'))
  assert.deepEqual(await problems(), [])
  fixture.disk.replaceFile(path, formatAbortedTransactions([{ ...entry, lastOffset: 5 }]))
  fixture.disk.replaceFile('/data/recovery-point-offset-checkpoint', Buffer.from('0\n1\nt 0 0\n'))
  assert.deepEqual(await problems(), [
    ['note', 'an entry refers to an abort marker at offset 5, outside the segment'],
    ['note', 'the checkpoint has offset 0 for t-0, and 2 segments begin at or after that offset'],
  ])
  fixture.disk.replaceFile(path, Buffer.alloc(34, 1))
  assert.match((await problems())[0]![1]!, /its version is 257/)
})
