import assert from 'node:assert/strict'
import { test } from 'node:test'
import { JournalFixture, segmentOf } from '../testing/journal-fixture.ts'
import { testBatch } from '../testing/log-fixture.ts'
import { dumpedFiles, dumpFile } from './dump.ts'
import { verifyPath } from './verify.ts'
import type { Finding } from './verify-segment.ts'

const SEGMENT = segmentOf({ directory: '/data/t-0' })

/**
 * Creates the state after a power failure: the segment has one batch, and the journal has three more, each in its own
 * group.
 */
async function crashed(): Promise<JournalFixture> {
  const fixture = new JournalFixture()
  await fixture.start()
  const logs = await fixture.openLogs(1)
  for (let i = 0; i < 3; i++) await fixture.append(logs)
  fixture.losePower(logs)
  fixture.disk.replaceFile('/data/replication-offset-checkpoint', Buffer.from('0\n1\nt 0 4\n'))
  return fixture
}

function corruptGroup({ disk, files }: JournalFixture, index: number): void {
  disk.open(files[0]!).write(Buffer.from([0xff]), index * 4096 + 100)
}

async function damageIn({ disk }: JournalFixture): Promise<string[]> {
  const found: Finding[] = []
  await verifyPath('/data', { disk, deep: false, report: (finding) => void found.push(finding) })
  return found.filter(({ severity }) => severity === 'damage').map(({ problem }) => problem)
}

async function dumped({ disk }: JournalFixture, path: string): Promise<unknown[]> {
  const lines = await Array.fromAsync(dumpFile(path, { disk, records: false, offset: 0, limit: 100 }))
  return lines.map((line) =>
    line.kind === 'problem' ? line.position : [line.fields['partition'], line.fields['baseOffset']],
  )
}

test('verify does not report a torn segment as corrupt if journal replay would repair it', async () => {
  const fixture = await crashed()
  assert.deepEqual(await damageIn(fixture), [])
  fixture.disk.open(SEGMENT).write(Buffer.alloc(100, 7), testBatch().length)
  assert.deepEqual(await damageIn(fixture), [])
})

test('verify reports both corruption in the journal and the resulting loss of records', async () => {
  const [middle, last] = [await crashed(), await crashed()]
  corruptGroup(middle, 1)
  corruptGroup(last, 2)
  assert.deepEqual(await damageIn(middle), [
    'fsynced journal groups are missing before this group',
    `the segment ends here, but its journal entries begin at position ${3 * testBatch().length}`,
    'the checkpoint has offset 4 for t-0, whose log ends at 2',
  ])
  assert.deepEqual(await damageIn(last), [
    'the journal has invalid bytes after its last valid group',
    'the checkpoint has offset 4 for t-0, whose log ends at 3',
  ])
})

test('verify reports any damage to the last group of a reused file, but not its earlier content', async () => {
  const damages = {
    'a byte of an entry': [100, Buffer.of(0xff)],
    'the key': [8, Buffer.alloc(8, 0xff)],
    'a sector of noise': [0, Buffer.alloc(512, 0xa5)],
    'a block of zeros': [0, Buffer.alloc(4096)],
  } as const
  for (const groups of [1, 2]) {
    for (const [name, [at, bytes]] of Object.entries(damages)) {
      const fixture = new JournalFixture()
      await fixture.start({ fileBytesMax: 4 * 4096 })
      const logs = await fixture.openLogs(1)
      for (let i = 0; i < 8 + groups; i++) {
        await fixture.append(logs)
        await fixture.time.run(1)
      }
      fixture.losePower(logs)
      const numbers = fixture.files.map((path) => /_(\d+)_/.exec(path)![1])
      assert.deepEqual([await damageIn(fixture), numbers], [[], ['03', '04']])
      fixture.disk.open(fixture.files[0]!).write(bytes, (groups - 1) * 4096 + at)
      const expected = ['the journal has invalid bytes after its last valid group']
      assert.deepEqual(await damageIn(fixture), expected, `${name} in group ${groups}`)
    }
  }
})

test('dumps the batches of a journal with their partition, even from a .damaged file', async () => {
  const fixture = await crashed()
  const [path] = fixture.files
  assert.ok(dumpedFiles(fixture.disk, '/data').includes(path!))
  assert.deepEqual(await dumped(fixture, path!), [
    ['t-0', 1],
    ['t-0', 2],
    ['t-0', 3],
  ])
  corruptGroup(fixture, 1)
  await fixture.start()
  assert.deepEqual(await dumped(fixture, `${path}.damaged`), [['t-0', 1], 8192, ['t-0', 3]])
})
