import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import { fileNamesIn } from '../files/file-names.ts'
import { LogFixture } from '../testing/log-fixture.ts'
import {
  directoriesOfLog,
  type FlushableLog,
  forEachLog,
  GroupWriter,
  ignoreDiskError,
  JournalFiles,
  journalFilesIn,
} from './journal-files.ts'

function setUp(seed = 1) {
  const fixture = new LogFixture({ random: seededRandom(seed), syncMs: () => 1 })
  const reserved: boolean[] = []
  const reserve = async (isReserved: boolean) => void reserved.push(isReserved)
  const options = { ...fixture.options, directory: '/data', random: seededRandom(seed), reserve }
  return { fixture, disk: fixture.disk, options, reserved, files: new JournalFiles(options) }
}

const log = (state: Partial<FlushableLog>): FlushableLog => ({
  isFlushed: false,
  isOffline: false,
  flush: async () => {},
  ...state,
})
const FLUSHED = log({ isFlushed: true })

// biome-ignore format: a table
const ROWS: [name: string, logs: (FlushableLog | null)[], isDamaged: boolean, expected: 'removed' | 'retained' | 'preserved', offline: string[]][] = [
  ['a file without entries is removed', [], false, 'removed', []],
  ['a file whose logs are flushed is removed', [FLUSHED, log({ isFlushed: true, isOffline: true })], false, 'removed', []],
  ['a file is retained while one log is not flushed', [FLUSHED, log({})], false, 'retained', []],
  ['a file is retained for the replay of a failed log', [FLUSHED, log({ isOffline: true })], false, 'retained', ['t-1']],
  ['a file is retained for a log of the previous process', [null, FLUSHED], false, 'retained', ['t-0']],
  ['a damaged file is preserved', [FLUSHED], true, 'preserved', []],
  ['a damaged file keeps its name while a log needs it', [null], true, 'retained', ['t-0']],
]

for (const [name, logs, isDamaged, expected, offline] of ROWS) {
  test(name, async () => {
    for (let seed = 0; seed < 4; seed++) {
      const { fixture, disk, files, reserved } = setUp(seed)
      const file = Object.assign(await fixture.finished(files.create()), { isDamaged })
      for (const [index, one] of logs.entries()) file.logs.set(`t-${index}`, one)
      assert.deepEqual(
        [[...files.offlineKeys], ['t-0', 't-1', 't-2'].filter((key) => files.isOffline(key))],
        [offline, offline],
      )
      await fixture.finished(files.removeUnneeded([file]))
      disk.crash()
      const paths = { removed: [], retained: [file.path], preserved: [`${file.path}.damaged`] }[expected]
      assert.deepEqual(
        fileNamesIn(disk, '/data').map((one) => `/data/${one}`),
        paths,
      )
      assert.deepEqual([files.all, reserved], expected === 'retained' ? [[file], [true]] : [[], [true, false]])
    }
  })
}

test('only a file that could be removed is reused, and only one at a time', async () => {
  for (const [name, logs, isDamaged, expected] of ROWS) {
    const { fixture, disk, files } = setUp()
    const both = await fixture.finished(Promise.all([files.create(), files.create()]))
    for (const [index, file] of both.entries()) {
      disk.replaceFile(file.path, Buffer.from(`content ${index}`))
      file.isDamaged = isDamaged
      for (const [index, one] of logs.entries()) file.logs.set(`t-${index}`, one)
    }
    await fixture.finished(files.removeUnneeded(both, { reuses: true }))
    const next = await fixture.finished(files.create())
    assert.deepEqual(
      [next.number, `${disk.readFile(next.path)}`, files.all],
      [3, expected === 'removed' ? 'content 0' : '', expected === 'retained' ? [...both, next] : [next]],
      name,
    )
  }
})

test('a reused file has a new key, and its name is durable before it takes groups', async () => {
  for (let seed = 0; seed < 8; seed++) {
    const { fixture, disk, files, reserved } = setUp(seed)
    const first = await fixture.finished(files.create())
    const [, next] = await fixture.finished(
      Promise.all([files.removeUnneeded([first], { reuses: true }), files.create()]),
    )
    disk.crash()
    assert.deepEqual(
      [journalFilesIn(disk, '/data'), reserved],
      [[{ number: 2, key: next.key, path: next.path }], [true]],
    )
    assert.notDeepEqual(next.key, first.key)
  }
})

test('a spare that is no longer reusable is sealed, and only the name of a reused file is marked', async () => {
  // biome-ignore format: a table
  const rows: [isReusable: boolean, expected: [name: string, isEnded: boolean, hasFailed: boolean][]][] = [
    [true, [['02', false, false]]],
    [false, [['02', true, false], ['3', false, false]]],
  ]
  for (const [isReusable, expected] of rows) {
    const { fixture, files } = setUp()
    const first = await fixture.finished(files.create())
    files.checkSpare(() => isReusable)
    await fixture.finished(files.removeUnneeded([first], { reuses: true }))
    files.checkSpare(() => isReusable)
    await fixture.finished(files.create())
    assert.deepEqual(
      files.all.map(({ path, isEnded, hasFailed }) => [/_(\d+)_/.exec(path)![1], isEnded, hasFailed]),
      expected,
    )
  }
})

test('a file that could not be renamed is marked as failed, and does not become the spare', async () => {
  const { fixture, disk, files } = setUp()
  const first = await fixture.finished(files.create())
  disk.failNext({ operation: 'rename', code: 'EIO' })
  await assert.rejects(fixture.finished(files.removeUnneeded([first], { reuses: true })), { code: 'EIO' })
  assert.deepEqual([first.hasFailed, (await fixture.finished(files.create())).number], [true, 3])
})

test('a file whose new name could not be fsynced takes no groups, and both names stay listed for removal', async () => {
  const { fixture, disk, files } = setUp()
  const first = Object.assign(await fixture.finished(files.create()), { isEnded: true })
  disk.failNext({ operation: 'syncDirectory', code: 'EIO' })
  await assert.rejects(fixture.finished(files.removeUnneeded([first], { reuses: true })), { code: 'EIO' })
  const next = await fixture.finished(files.create())
  await fixture.finished(files.removeUnneeded(files.all.filter(({ isEnded }) => isEnded)))
  assert.deepEqual([next.number, journalFilesIn(disk, '/data').map(({ number }) => number)], [3, [3]])
})

test('removing a file twice leaves the other files listed, and the directory reserved', async () => {
  const { fixture, files, reserved } = setUp()
  const [first, second, third] = await fixture.finished(Promise.all([files.create(), files.create(), files.create()]))
  first.logs.set('t-0', null)
  await fixture.finished(Promise.all([files.removeUnneeded([first, second]), files.removeUnneeded([second])]))
  assert.deepEqual([files.all, files.isOffline('t-0'), reserved], [[first, third], true, [true, true, true]])
})

test('the files of the previous process are sealed and ordered by number, and a new file follows them', async () => {
  const { fixture, disk, files, options } = setUp()
  for (let count = 0; count < 10; count++)
    disk.replaceFile((await fixture.finished(files.create())).path, Buffer.alloc(count))
  disk.makeDirectory(files.all[0]!.path.replace('1_', '99_'))
  disk.replaceFile('/data/meta.properties', Buffer.alloc(1))
  const restarted = new JournalFiles(options)
  await fixture.finished(restarted.create())
  assert.deepEqual(
    restarted.all.map(({ number, bytes, isEnded, isDamaged }) => [number, bytes, isEnded, isDamaged]),
    [...files.all.map((_, index) => [index + 1, index, true, false]), [11, 0, false, false]],
  )
})

test('a file whose name could not be fsynced takes no groups', async () => {
  const { fixture, disk, files, reserved } = setUp()
  disk.failNext({ operation: 'syncDirectory', code: 'EIO' })
  await assert.rejects(fixture.finished(files.create()), { code: 'EIO' })
  assert.deepEqual(
    [files.all.map(({ isEnded }) => isEnded), reserved, journalFilesIn(disk, '/data').length],
    [[true], [], 1],
  )
})

test('an entry belongs to each directory with its incarnation, and an unreadable directory is not an absent one', (t) => {
  // biome-ignore format: a table
  const rows: [name: string, logKey: string, states: Record<string, 'found' | 'unreadable'>, expected: string[] | 'throws'][] = [
    ['deleted', 't-0/abc', {}, []],
    ['moved', 't-0/abc', { '/b/t-0/abc.incarnation': 'found' }, ['/b/t-0']],
    ['copied', 't-0/abc', { '/a/t-0/abc.incarnation': 'found', '/b/t-0/abc.incarnation': 'found' }, ['/a/t-0', '/b/t-0']],
    ['another incarnation', 't-0/abc', { '/a/t-0': 'found', '/a/t-0/xyz.incarnation': 'found' }, []],
    ['possibly moved to an unreadable disk', 't-0/abc', { '/b/t-0/abc.incarnation': 'unreadable' }, 'throws'],
    ['found beside an unreadable disk', 't-0/abc', { '/a/t-0/abc.incarnation': 'found', '/b/t-0/abc.incarnation': 'unreadable' }, ['/a/t-0']],
    ['an entry without an incarnation', 't-0', { '/a/t-0': 'found', '/b/t-0': 'found' }, ['/a/t-0']],
  ]
  for (const [name, logKey, states, expected] of rows) {
    const { disk } = setUp()
    t.mock.method(disk, 'exists', (path: string) => {
      if (states[path] === 'unreadable') throw new DiskError('Cannot stat', 'EIO')
      return states[path] === 'found'
    })
    const find = () => directoriesOfLog(logKey, { disk, directory: '/a', otherDirectories: ['/b'] })
    if (expected === 'throws') assert.throws(find, DiskError, name)
    else assert.deepEqual(find(), expected, name)
  }
})

test('preallocation never overwrites a group, and only a full disk may prevent it', () => {
  const { disk } = setUp()
  const writer = new GroupWriter(disk.open('/data/file', { create: true }), Buffer.alloc(4))
  const write = (text: string) => {
    writer.write(Buffer.from(text))
    return disk.readFile('/data/file').toString().replaceAll('\0', '.')
  }
  assert.deepEqual(['aa', 'bbb', 'c'].map(write), ['aa....', 'aabbb.', 'aabbbc....'])
  disk.failNext({ operation: 'write', code: 'ENOSPC' })
  assert.equal(write('ddddd'), 'aabbbcddddd')
  assert.deepEqual(
    [32_769, 32_768].map((bytes) => write('e'.repeat(bytes)).at(-1)),
    ['e', '.'],
  )
  disk.failNext({ operation: 'write', code: 'EIO' })
  assert.throws(() => write('fffff'), { code: 'EIO' })
})

test('files are created and removed without a reservation, and a file that has just vanished is empty', async (t) => {
  const {
    fixture,
    disk,
    options: { reserve: _, ...options },
  } = setUp()
  await fixture.finished(new JournalFiles(options).create())
  t.mock.method(disk, 'stat', () => null)
  const files = new JournalFiles(options)
  assert.equal(files.all[0]!.bytes, 0)
  await fixture.finished(files.removeUnneeded([...files.all]))
  assert.deepEqual(journalFilesIn(disk, '/data'), [])
})

test('each log is visited once, and eight at a time', async () => {
  const { fixture } = setUp()
  const startsMs: number[] = []
  const visit = async (index: number) => {
    startsMs[index] = fixture.time.monotonicMs()
    await fixture.time.sleep(5)
  }
  await fixture.finished(forEachLog(Array(10).keys(), visit))
  assert.deepEqual([startsMs, fixture.time.monotonicMs()], [[0, 0, 0, 0, 0, 0, 0, 0, 5, 5], 10])
})

test('only a disk error is ignored', () => {
  ignoreDiskError(new DiskError('Cannot write', 'EIO'))
  assert.throws(() => ignoreDiskError(new TypeError('A bug')), TypeError)
})

test('a file is used only when the directory is reserved, and each step of its removal waits for the one before it', async () => {
  const { fixture, disk, options } = setUp()
  const steps: string[] = []
  const step = async (name: string): Promise<void> => {
    await fixture.time.sleep(5)
    steps.push(`${name} at ${fixture.time.monotonicMs()}`)
  }
  const removeTree = disk.removeTree.bind(disk)
  disk.removeTree = (path) => step('unlinked').then(() => removeTree(path))
  const files = new JournalFiles({ ...options, reserve: (is) => step(is ? 'reserved' : 'released') })
  const file = await fixture.finished(files.create())
  steps.push('created')
  await fixture.finished(files.removeUnneeded([file]))
  // Each fsync of the directory takes 1 ms.
  assert.deepEqual(steps, ['reserved at 6', 'created', 'unlinked at 11', 'released at 17'])
})
