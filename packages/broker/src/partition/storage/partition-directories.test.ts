import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import { type LogSummary, type RememberedLog, stampOf } from '@ottla/storage'
import { LogFixture } from '@ottla/storage/testing/log-fixture.ts'
import { LogDirectory } from './log-directories.ts'
import { isMovable, PartitionDirectories } from './partition-directories.ts'

const IDS = { own: 'AAAAAAAAAAAAAAAAAAAABQ', other: 'AAAAAAAAAAAAAAAAAAAABg' }
const FUTURE = `t-10.${'0'.repeat(31)}5-future`
const T = { topicName: 't', index: 10 }
const DELAY_MS = 60_000

/** A partition directory: its topic id, and whether it is marked as moved or as created during a startup. */
type Copy = `${keyof typeof IDS | 'no id' | 'corrupt'}${'' | ', moved' | ', early'}`

interface Disks {
  /** The partition directories at startup, by path. */
  readonly copies?: { readonly [path: string]: Copy }
  /** The log directory that the broker used last. By default it used both. */
  readonly newer?: string
  /** The log directories whose checkpoints show records of the partition. */
  readonly remembering?: readonly string[]
  readonly cordoned?: readonly string[]
  readonly low?: readonly string[]
  /** Whether /b is missing from `log.dirs`. */
  readonly isAlone?: boolean
}

/** Starts a broker with the log directories /a and /b. */
async function started({ copies = {}, newer, remembering = [], cordoned = [], low = [], isAlone }: Disks = {}) {
  const parts = new LogFixture()
  const { disk, syncs, removals, logger, time } = parts
  const write = (path: string, text = '') => disk.replaceFile(path, Buffer.from(text))
  for (const path of ['/a', '/b', ...Object.keys(copies)]) disk.makeDirectory(path)
  for (const [path, copy] of Object.entries(copies)) {
    const [owner, mark] = copy.split(', ')
    const id = IDS[owner as keyof typeof IDS]
    if (owner !== 'no id') write(`${path}/partition.metadata`, id ? `version: 0\ntopic_id: ${id}` : 'corrupt')
    if (mark !== undefined) write(`${path}/${mark === 'moved' ? '.ottla_moved' : '.ottla_created_after_0'}`)
  }
  if (newer !== undefined) write(`${newer}/.ottla_generation`, '{"generation":3}')
  disk.syncAll()
  const random = seededRandom(1)
  const [a, b] = ['/a', '/b'].map((path) => LogDirectory.open(disk, path, { random, syncs })) as [
    LogDirectory,
    LogDirectory,
  ]
  for (const { path, checkpoints } of [a, b])
    if (remembering.includes(path)) checkpoints.highWatermarks.set('t', 10, 40)
  const directories = new PartitionDirectories({
    disk,
    syncs,
    removals,
    logger,
    random,
    directories: isAlone ? [a] : [a, b],
    timers: time,
    deleteDelayMs: () => DELAY_MS,
    isCordoned: ({ path }) => cordoned.includes(path),
    isLow: ({ path }) => low.includes(path),
    lineage: () => 0,
    wasReplica: () => true,
    onStray: () => {},
  })
  directories.scan()
  await time.settle()
  /** Returns the path of the chosen log directory, or the code of the error. */
  const place = (partition = T, { mayStartEmpty = false } = {}) =>
    parts.finished(directories.place(partition, { topicId: IDS.own, mayStartEmpty })).then(
      ({ path }) => path,
      ({ code }) => code,
    )
  const paths = () =>
    ['/a', '/b'].flatMap((path) =>
      disk
        .list(path)
        .flatMap(({ name, isDirectory }) =>
          isDirectory ? [`${path}/${name.replace(/\.[0-9a-f]{32}(_\w+)?-/, '.#-')}`] : [],
        )
        .sort(),
    )
  const remembered = () =>
    [a, b].filter(({ checkpoints }) => checkpoints.highWatermarks.get('t', 10) !== undefined).map(({ path }) => path)
  /** The reasons in the log lines about stray directories. */
  const strays = () =>
    logger.lines.flatMap(
      ({ message }) => /another topic id|known topic|reassigned|disconnected|incomplete|older/.exec(message)?.[0] ?? [],
    )
  return { parts, disk, time, a, b, directories, place, paths, remembered, strays }
}

const [A, B] = ['/a/t-10', '/b/t-10'] as const
const [STRAY_A, STRAY_B] = [`${A}.#-stray`, `${B}.#-stray`]
const both = (inA: Copy, inB: Copy) => ({ copies: { [A]: inA, [B]: inB }, remembering: ['/a', '/b'] })

test('a partition without files goes to a stale log directory, even a cordoned one, but only during startup', async () => {
  const { parts, b, place } = await started({ cordoned: ['/b'] })
  b.markStale()
  assert.equal(await place(), '/b')
  await parts.finished(b.noteGeneration(1))
  assert.equal(await place({ ...T, index: 11 }), '/a')
})

const PLACES: [rule: string, Disks, placed: string, paths: string[], strays?: string[]][] = [
  ['a partition stays with its files', { copies: { [B]: 'own' }, cordoned: ['/b'] }, '/b', [B]],
  ['a directory without a topic id is used', { copies: { [B]: 'no id' } }, '/b', [B]],
  ['a directory with a corrupt topic id is used', { copies: { [B]: 'corrupt' } }, '/b', [B]],
  [
    "another topic's directory is preserved",
    { copies: { [A]: 'other' }, remembering: ['/a'] },
    '/a',
    [A, STRAY_A],
    ['another topic id'],
  ],
  [
    "another topic's directory that an operator has moved is no loss",
    { copies: { [A]: 'other' }, remembering: ['/b'] },
    '/a',
    [A, STRAY_A],
    ['another topic id'],
  ],
  [
    'the topic id outweighs a newer directory of another topic',
    { ...both('other', 'own'), newer: '/a' },
    '/b',
    [STRAY_A, B],
    ['another topic id'],
  ],
  [
    'the topic id outweighs a newer directory without one',
    { ...both('no id', 'own'), newer: '/a' },
    '/b',
    [STRAY_A, B],
    ['older'],
  ],
  ['the newer of two copies is used', { ...both('own', 'own'), newer: '/b' }, '/b', [STRAY_A, B], ['older']],
  [
    'a move mark on the older copy deletes nothing',
    { ...both('own', 'own, moved'), newer: '/a' },
    '/a',
    [A, STRAY_B],
    ['older'],
  ],
  ['a copy that was created during a startup gives way', both('own, early', 'own'), '/b', [STRAY_A, B], ['older']],
  ['two equally new copies are both left alone', both('own', 'own'), 'EEXIST', [A, B]],
  ['two copies from a startup are both left alone', both('own, early', 'own, early'), 'EEXIST', [A, B]],
  ['a committed move deletes the old copy', both('own', 'own, moved'), '/b', [`${A}.#-delete`, B]],
  [
    "a committed move does not delete another topic's directory",
    both('other', 'own, moved'),
    '/b',
    [STRAY_A, B],
    ['another topic id'],
  ],
  [
    'a committed move does not delete a directory without a topic id',
    both('no id', 'own, moved'),
    '/b',
    [STRAY_A, B],
    ['older'],
  ],
  ['a log that an operator has moved is used', { copies: { [B]: 'own' }, remembering: ['/a', '/b'] }, '/b', [B]],
  ['a partition whose files are lost is not recreated', { remembering: ['/b'] }, 'ENOENT', []],
  [
    'a partition that was deleted before the restart is not lost',
    { copies: { [`${A}.x-delete`]: 'own' }, remembering: ['/a'] },
    '/a',
    [A],
  ],
  [
    'a deletion in another log directory does not explain a loss',
    { copies: { [`${A}.x-delete`]: 'own' }, remembering: ['/b'] },
    'ENOENT',
    [],
  ],
  ...['t-10.x-delete.y-delete', 'old\nt-10.x-delete'].map((name): (typeof PLACES)[number] => [
    `the deletion of ${JSON.stringify(name)} does not explain a loss`,
    { copies: { [`/a/${name}`]: 'own' }, remembering: ['/a'] },
    'ENOENT',
    [],
  ]),
  ['a new partition goes to the least used directory', { copies: { '/a/u-0': 'other' } }, '/b', ['/a/u-0', B]],
  ['a new partition avoids a cordoned directory', { cordoned: ['/a'], low: ['/b'] }, '/b', [B]],
  ['a new partition avoids a full directory', { low: ['/a'] }, '/b', [B]],
  ['a new partition is placed even if all directories are cordoned', { cordoned: ['/a', '/b'] }, '/a', [A]],
]

for (const [rule, disks, placed, paths, strays = []] of PLACES) {
  test(rule, async () => {
    const broker = await started(disks)
    assert.deepEqual([await broker.place(), broker.paths(), broker.strays()], [placed, paths, strays])
    const isNew = !(`${placed}/t-10` in (disks.copies ?? {})) || disks.copies?.[`${placed}/t-10`] === 'other'
    const kept = (disks.remembering ?? []).filter((path) => placed.startsWith('E') || (path === placed && !isNew))
    assert.deepEqual(broker.remembered(), kept, 'only the log that is used keeps its checkpoints')
    assert.equal(broker.disk.exists(`${placed}/t-10/.ottla_moved`), false)
    await broker.time.run(DELAY_MS)
    assert.deepEqual(
      broker.paths(),
      paths.filter((path) => !path.endsWith('-delete')),
    )
  })
}

for (const [checkpoint, offset, isLost] of [
  ['highWatermarks', 1, true],
  ['recoveryPoints', 1, true],
  ['highWatermarks', 0, false],
] as const) {
  test(`a partition without files and with ${offset} in ${checkpoint} ${isLost ? 'is' : 'is not'} lost`, async () => {
    const { parts, b, directories, place } = await started()
    b.checkpoints[checkpoint].set('t', 10, offset)
    assert.deepEqual([directories.has(T), directories.misses(T)], [false, isLost])
    assert.equal(await place(T, { mayStartEmpty: true }), '/a')
    assert.deepEqual(
      [directories.has(T), directories.misses(T), parts.logger.lines.length],
      [true, false, Number(isLost)],
    )
  })
}

test('a startup removes only deleted directories, and preserves every directory that no partition claims', async () => {
  const others = ['/a/backup', '/a/u-1.x-stray', '/a/u-1-copy', '/a/u-delete-x', '/a/old\nu-1']
  const copies = {
    [A]: 'own',
    '/a/u-0': 'other',
    '/a/v-delete-0': 'no id',
    '/b/t-11': 'own',
    '/b/u-0': 'other',
    '/b/u-2.x-delete': 'own',
    '/b/x-delete': 'own',
  } as const
  const broker = await started({ copies: { ...copies, ...Object.fromEntries(others.map((path) => [path, 'own'])) } })
  const { parts, disk, b, directories } = broker
  disk.replaceFile('/a/file-delete', Buffer.alloc(1))
  b.checkpoints.highWatermarks.set('t', 11, 40)
  await broker.place()
  await parts.finished(directories.renameStrays((id) => id !== IDS.other))
  await parts.finished(directories.renameStrays(() => assert.fail('nothing is left')))
  await broker.time.run(DELAY_MS)
  disk.crash()
  const strays = ['/a/u-0', '/a/v-delete-0', '/b/t-11', '/b/u-0'].map((path) => `${path}.#-stray`)
  assert.deepEqual(broker.paths(), [A, ...others, ...strays].sort())
  assert.deepEqual(broker.strays(), ['known topic', 'known topic', 'known topic', 'reassigned'])
  assert.equal(parts.logger.lines.length, 4)
  assert.equal(b.checkpoints.highWatermarks.get('t', 11), undefined)
})

for (const [isStray, renamed, left, strays] of [
  [false, `${B}.#-delete`, [], []],
  [true, STRAY_B, [STRAY_B], ['disconnected']],
] as const) {
  test(`a removed replica becomes ${renamed}, and is ${isStray ? 'never deleted' : 'deleted after the delay'}`, async () => {
    const { parts, time, directories, paths, remembered, ...broker } = await started({
      copies: { [B]: 'own' },
      remembering: ['/b'],
    })
    await parts.finished(
      directories.remove(directories.find({ id: IDS.own, name: 't' }, [10]), { delayMs: DELAY_MS, isStray }),
    )
    await parts.finished(directories.renameStrays(() => true))
    await time.run(DELAY_MS - 1)
    assert.deepEqual(
      [paths(), remembered(), broker.strays(), parts.logger.lines.length],
      [[renamed], [], strays, strays.length],
    )
    await time.run(1)
    assert.deepEqual(paths(), left)
  })
}

for (const [copy, isFound] of [
  ['own', true],
  ['no id', true],
  ['other', false],
] as const) {
  test(`the deletion of a topic ${isFound ? 'includes' : 'spares'} a directory with its name and the topic id "${copy}"`, async () => {
    const { b, directories } = await started({ copies: { [B]: copy } })
    assert.deepEqual(
      directories.find({ id: IDS.own, name: 't' }, [9, 10]),
      isFound ? [{ partition: T, directory: b, log: null }] : [],
    )
  })
}

for (const isWanted of [true, false]) {
  test(`the copy of an interrupted move is ${isWanted ? 'resumed' : 'preserved as a stray'}`, async () => {
    const { b, directories, paths, strays } = await started({
      copies: { [`/b/${FUTURE}`]: 'own', [`/b/${FUTURE}.bak`]: 'own' },
    })
    const future = { ...T, topicId: IDS.own, directory: b, path: `/b/${FUTURE}` }
    assert.deepEqual(
      directories.takeFutures(() => isWanted),
      isWanted ? [future] : [],
    )
    assert.deepEqual(
      [paths(), strays()],
      [[isWanted ? `${B}.#-future` : STRAY_B, `${B}.#-future.bak`].sort(), isWanted ? [] : ['incomplete']],
    )
  })
}

test('a move into a new log directory supersedes the old copy, and a cancelled move deletes only its own copy', async () => {
  const { parts, disk, time, b, directories, place, paths } = await started({ copies: { [A]: 'own' }, newer: '/a' })
  const create = () => directories.createFuture({ ...T, topicId: IDS.own }, b)
  await parts.finished(directories.removeFuture(create()))
  await time.run(1)
  assert.deepEqual([paths(), directories.isUnchangedSinceStartup(T)], [[A], true])
  const future = create()
  disk.replaceFile(`${future.path}/partition.metadata`, disk.readFile(`${A}/partition.metadata`))
  await parts.finished(directories.promote(future))
  assert.deepEqual(
    [await place(), paths(), directories.isUnchangedSinceStartup(T)],
    ['/b', [`${A}.#-delete`, B], false],
  )
  assert.equal(await place({ topicName: 'u', index: 0 }), '/a', 'the old directory no longer counts')
})

test('the clean shutdown marker applies to a log only until this process has opened or replaced it', async () => {
  for (const [copy, isUnchanged] of [
    ['own', true],
    ['other', false],
  ] as const) {
    const { directories, place } = await started({ copies: { [A]: copy } })
    await place()
    assert.equal(directories.isUnchangedSinceStartup(T), isUnchanged)
    directories.opened(T)
    assert.equal(directories.isUnchangedSinceStartup(T), false)
  }
})

test('a new partition goes to its preferred directory, unless that is cordoned', async () => {
  for (const [cordoned, placed] of [
    [[], '/b'],
    [['/b'], '/a'],
  ] as const) {
    const { b, directories, place } = await started({ cordoned, low: ['/b'] })
    directories.prefer(T, b)
    assert.equal(await place(), placed)
  }
})

test('the suffix of a directory fits into 255 characters', async () => {
  const named = (length: number) => ({ topicName: 'x'.repeat(length - 2), index: 0 })
  assert.deepEqual([isMovable(named(215)), isMovable(named(216))], [true, false])
  const { parts, disk, directories } = await started({ copies: { [`/a/${'x'.repeat(249)}-0`]: 'own' } })
  await parts.finished(directories.renameStrays(() => false))
  assert.deepEqual(
    disk.list('/a').flatMap(({ name }) => (name.endsWith('-stray') ? [name.length] : [])),
    [255],
  )
})

test('a directory that cannot be read is still assumed to hold its partition, and its topic id is left alone', async () => {
  for (const method of ['exists', 'readFile'] as const) {
    const { disk, place, paths } = await started({ copies: { [B]: 'own' } })
    const act = disk[method].bind(disk)
    const failing = (path: string) => {
      if (path.startsWith(B)) throw new DiskError('Bad sector', 'EIO')
      return act(path)
    }
    Object.assign(disk, { [method]: failing })
    assert.deepEqual([await place(), paths()], ['EIO', [B]], method)
  }
})

test('a partition is found in a directory that has appeared since the startup', async () => {
  const { disk, place } = await started()
  disk.makeDirectory('/a/t-10')
  assert.deepEqual([await place(), await place({ topicName: 'u', index: 0 })], ['/a', '/b'])
})

for (const renameFails of [false, true]) {
  test(`a recreated topic does not inherit or lose a directory whose rename ${renameFails ? 'has failed' : 'is pending'}`, async () => {
    const { parts, disk, time, a, directories, place, paths } = await started({ copies: { [A]: 'no id' } })
    disk.replaceFile(`${A}/old`, Buffer.alloc(1))
    if (renameFails) disk.failNext({ operation: 'rename', path: A, code: 'EIO' })
    const removed = directories.remove([{ partition: T, directory: a, log: null }], {
      delayMs: DELAY_MS,
      isStray: false,
    })
    assert.equal(await place(), '/a')
    await parts.finished(removed)
    await time.run(2 * DELAY_MS)
    assert.deepEqual([paths(), disk.exists(`${A}/old`)], [[A], false])
  })
}

test('a failed rename is retried if no partition has reused the name', async () => {
  const { parts, disk, time, a, directories, place, paths } = await started({ copies: { [A]: 'own' } })
  await place()
  disk.failNext({ operation: 'rename', path: A, code: 'EIO' })
  void directories.remove([{ partition: T, directory: a, log: null }], { delayMs: DELAY_MS, isStray: false })
  await time.run(DELAY_MS)
  await parts.finished(directories.closed())
  assert.deepEqual(paths(), [])
})

test('a stray directory that cannot be renamed stays, and a second copy of a removed replica is preserved', async () => {
  const { parts, disk, a, directories, paths } = await started({
    copies: { '/a/u-0': 'other', [A]: 'own', [B]: 'own' },
  })
  await parts.finished(
    directories.remove([{ partition: T, directory: a, log: null }], { delayMs: DELAY_MS, isStray: false }),
  )
  disk.failNext({ operation: 'rename', path: '/a/u-0', code: 'EIO' })
  await parts.finished(directories.renameStrays(() => true))
  assert.deepEqual(paths(), [`${A}.#-delete`, '/a/u-0', STRAY_B])
  assert.deepEqual(parts.logger.lines.map(({ level, fields }) => [level, fields.partition ?? fields.name]).sort(), [
    ['error', 'u-0'],
    ['warn', 't-10'],
  ])
})

test('new partitions alternate between the log directories, and avoid a failed one', async () => {
  const { a, place } = await started()
  const next = (index: number) => place({ topicName: 'u', index })
  assert.deepEqual([await next(0), await next(1)], ['/a', '/b'])
  a.failed(new DiskError('Bad sector', 'EIO'))
  assert.equal(await next(2), '/b')
})

test('names are recognized for any length of topic name, and only for directories', async () => {
  const hex = `${'0'.repeat(31)}5`
  const { disk, a, directories } = await started({
    copies: {
      [`/a/orders-3.${hex}-delete`]: 'own',
      [`/b/orders-4.${hex}-future`]: 'own',
      [`/b/old\n${FUTURE}`]: 'own',
    },
  })
  a.checkpoints.highWatermarks.set('orders', 3, 40)
  assert.equal(directories.misses({ topicName: 'orders', index: 3 }), false)
  assert.deepEqual(
    directories.takeFutures(() => true).map(({ topicName }) => topicName),
    ['orders'],
  )
  disk.replaceFile('/a/notes-delete', Buffer.alloc(1))
  const removed: string[] = []
  disk.removeTree = async (path) => void removed.push(path)
  directories.scan()
  assert.deepEqual(removed, [])
})

for (const [what, copies, change, isSummarized, isClaimed] of [
  ['unchanged files', { [A]: 'own' }, {}, true, true],
  ['changed files', { [A]: 'own' }, { grows: true }, false, true],
  ['the summary of another topic', { [A]: 'own' }, { topicId: IDS.other }, false, false],
  ['a second copy', { [A]: 'own', [B]: 'own' }, {}, false, false],
  ['a directory without a summary', { [B]: 'own' }, {}, false, false],
  ['no directory', {}, {}, false, true],
] as const) {
  test(`the summary of a clean shutdown ${isSummarized ? 'applies' : 'does not apply'} with ${what}`, async () => {
    const { parts, disk, a, directories, paths } = await started({ copies })
    const summary = { segments: [{ baseOffset: 0, bytes: 1 }] } as unknown as LogSummary
    const segment = `${A}/00000000000000000000.log`
    if (A in copies) disk.replaceFile(segment, Buffer.alloc(1))
    a.remembered = new Map([
      ['t-10', { topicId: IDS.own, summary, stamp: stampOf(disk, A, summary), ...change } as RememberedLog],
    ])
    if ('grows' in change) disk.replaceFile(segment, Buffer.alloc(2))
    assert.deepEqual(directories.cleanShutdownSummary(T, IDS.own), isSummarized ? { directory: a, summary } : null)
    await parts.finished(directories.renameStrays(() => true))
    assert.equal(
      paths().some((path) => path.endsWith('-stray')),
      !isClaimed,
    )
  })
}

type Broker = Awaited<ReturnType<typeof started>>
type Step = (broker: Broker) => unknown

const U = { topicName: 'u', index: 0 }
const placedIn =
  (expected: string, partition = T): Step =>
  async ({ place }) =>
    assert.equal(await place(partition), expected)
const leaves =
  (...expected: string[]): Step =>
  ({ paths }) =>
    assert.deepEqual(paths(), expected)
const fails =
  (operation: 'rename' | 'syncDirectory', path: string): Step =>
  ({ disk }) =>
    disk.failNext({ operation, path, code: 'EIO' })
const created =
  (path: string): Step =>
  ({ disk }) => {
    disk.makeDirectory(path)
    disk.replaceFile(`${path}/partition.metadata`, Buffer.from(`version: 0\ntopic_id: ${IDS.own}`))
  }
const renamed =
  (from: string, to: string): Step =>
  ({ disk }) =>
    disk.rename(from, to)
const removedFrom =
  (where: 'a' | 'b'): Step =>
  ({ parts, directories, [where]: directory }) =>
    parts.finished(directories.remove([{ partition: T, directory, log: null }], { delayMs: DELAY_MS, isStray: false }))
const movedTo =
  (where: 'a' | 'b'): Step =>
  (broker) => {
    const future = broker.directories.createFuture({ ...T, topicId: IDS.own }, broker[where])
    created(future.path)(broker)
    return broker.parts.finished(broker.directories.promote(future))
  }
const journalOfA =
  (journal: object): Step =>
  ({ a }) =>
    Object.defineProperty(a, 'journal', { value: journal })
/** After the startup, `place` no longer creates the directory. */
const running: Step = ({ parts, a, b }) => parts.finished(Promise.all([a.noteGeneration(1), b.noteGeneration(1)]))
const opened: Step = ({ directories }) => directories.opened(T)
const otherTopicDeleted: Step = ({ directories }) => directories.find({ id: IDS.other, name: 't' }, [10])
const straysRenamed: Step = ({ parts, directories }) => parts.finished(directories.renameStrays(() => true))
const IN_A = { copies: { [A]: 'own' }, newer: '/a' } as const

/** Partition `u-0` shows which log directory counts as the least used. If they are equal, it goes to /a. */
const SEQUENCES: [rule: string, Disks, ...Step[]][] = [
  [
    'a log that could not be opened is not counted twice',
    {},
    running,
    placedIn('/a'),
    placedIn('/a'),
    placedIn('/b', U),
  ],
  [
    'a deleted partition that was never created is not counted',
    {},
    running,
    placedIn('/a'),
    otherTopicDeleted,
    placedIn('/a', U),
  ],
  ['an open log stays counted', {}, placedIn('/a'), created(A), opened, otherTopicDeleted, placedIn('/b', U)],
  [
    'a log that a second attempt has found stays counted',
    {},
    placedIn('/a'),
    created(A),
    placedIn('/a'),
    otherTopicDeleted,
    placedIn('/b', U),
  ],
  ['a directory that has appeared is preferred to the least used one', {}, created(B), placedIn('/b')],
  [
    'a preference applies only once',
    {},
    ({ directories, b }) => directories.prefer(T, b),
    placedIn('/b'),
    opened,
    removedFrom('b'),
    placedIn('/a'),
  ],
  ['a directory whose journal is unread gets no partition', {}, journalOfA({ isRead: false }), placedIn('/b')],
  ['a directory whose journal is read gets partitions', {}, journalOfA({ isRead: true }), placedIn('/a')],
  [
    'a partition that is removed during the startup leaves no stray',
    IN_A,
    placedIn('/a'),
    removedFrom('a'),
    straysRenamed,
    leaves(`${A}.#-delete`),
  ],

  ['a committed move counts in its destination', IN_A, movedTo('b'), placedIn('/a', U)],
  ['a completed move no longer counts in its source', both('own, moved', 'own'), placedIn('/a'), placedIn('/b', U)],
  [
    "another topic's directory counts as long as it is in the source",
    both('own, moved', 'other'),
    fails('rename', B),
    placedIn('EIO'),
    placedIn('/a', U),
  ],
  [
    'a moved log is not used before the removal of its mark is durable',
    both('own', 'own, moved'),
    fails('syncDirectory', B),
    placedIn('EIO'),
  ],
  ['a completed move does not supersede a later copy', IN_A, movedTo('b'), placedIn('/b'), created(A), placedIn('/a')],
  [
    'a move does not supersede a log that was opened while its copy was missing',
    IN_A,
    movedTo('b'),
    renamed(B, '/away'),
    placedIn('/a'),
    opened,
    renamed('/away', B),
    placedIn('/a'),
    leaves(A, STRAY_B),
  ],
  [
    'a move mark stays while the source is not among the log directories',
    { copies: { [A]: 'own, moved' }, isAlone: true },
    placedIn('/a'),
    ({ disk }) => assert.ok(disk.exists(`${A}/.ottla_moved`)),
  ],
  [
    'a failed deletion does not extend to a replica that has moved into its place',
    IN_A,
    fails('rename', A),
    removedFrom('a'),
    renamed(A, '/away'),
    created(B),
    movedTo('a'),
    placedIn('/a'),
    leaves(A, `${B}.#-delete`),
  ],
]

for (const [rule, disks, ...steps] of SEQUENCES) {
  test(rule, async () => {
    const broker = await started(disks)
    for (const step of steps) await step(broker)
  })
}

/**
 * Makes fsyncs of directories, checkpoint writes and journal replays slow. Lists the steps, and marks those that
 * overtake another.
 */
async function stepsOf(broker: Broker, act: Step): Promise<string> {
  const { disk, time, a, b } = broker
  const steps: string[] = []
  let pending = 0
  const begin = (step: string) => steps.push(pending > 0 ? `${step} too early` : step)
  const slow = async (step: string): Promise<void> => {
    begin(step)
    pending++
    await time.sleep(10)
    pending--
  }
  const rename = disk.rename.bind(disk)
  disk.rename = (from, to) => {
    if (!from.endsWith('.tmp')) begin(`rename ${from}`)
    rename(from, to)
  }
  disk.syncNames = (path) => slow(`fsync ${path}`)
  for (const { path, checkpoints } of [a, b]) checkpoints.flush = () => slow(`checkpoint ${path}`)
  journalOfA({ restore: () => slow('replay /a') })(broker)
  await act(broker)
  begin('done')
  return steps.join(', ').replaceAll(FUTURE, 'future')
}

const futureRemoved: Step = ({ parts, directories, b }) =>
  parts.finished(directories.removeFuture(directories.createFuture({ ...T, topicId: IDS.own }, b)))

// biome-ignore format: a table
const ORDERS: [what: string, Disks, before: Step[], act: Step, steps: string][] = [
  ['committing a move', IN_A, [], movedTo('b'), 'fsync /b/future, rename /b/future'],
  ['cancelling a move', IN_A, [], futureRemoved, 'rename /b/future, fsync /b'],
  ['completing a move', both('own', 'own, moved'), [], placedIn('/b'), `fsync /b, rename ${A}, fsync /a, checkpoint /a, fsync ${B}, replay /a`],
  ['completing a move whose source is gone', { copies: { [B]: 'own, moved' } }, [], placedIn('/b'), `fsync /b, fsync /a, checkpoint /a, fsync ${B}, replay /a`],
  ['preserving an older copy', { ...both('own', 'own'), newer: '/b' }, [], placedIn('/b'), `checkpoint /a, rename ${A}, fsync /a, replay /a`],
  ["adopting an operator's move", { copies: { [B]: 'own' }, remembering: ['/a'] }, [], placedIn('/b'), 'replay /a, checkpoint /a'],
  ['reusing the name of a deleted log', IN_A, [running, fails('rename', A), removedFrom('a')], placedIn('/a'), `rename ${A}, fsync /a, checkpoint /a`],
  ['preserving an unclaimed directory', IN_A, [], straysRenamed, `checkpoint /a, rename ${A}, fsync /a`],
]

for (const [what, disks, before, act, steps] of ORDERS) {
  test(`each step of ${what} is durable before the next`, async () => {
    const broker = await started(disks)
    for (const step of before) await step(broker)
    assert.equal(await stepsOf(broker, act), `${steps}, done`)
  })
}

test('a log gets its records from the journal of another log directory, but does not wait for its checkpoints', async () => {
  const broker = await started({ copies: { [B]: 'own' } })
  const restored: string[] = []
  journalOfA({ restore: async (path: string) => restored.push(path) })(broker)
  broker.a.checkpoints.highWatermarks.set('u', 0, 40)
  broker.disk.holdSyncs('/a')
  assert.deepEqual([await broker.place(), restored], ['/b', [B]])
})

test('a failed rename is not retried while a new partition with that name is being placed', async () => {
  const broker = await started(both('own', 'own'))
  const { parts, disk, time, b, directories, paths } = broker
  for (const step of [fails('rename', A), removedFrom('a')]) await step(broker)
  disk.holdSyncs('/b')
  void directories.remove([{ partition: T, directory: b, log: null }], { delayMs: DELAY_MS, isStray: false })
  const placing = directories.place(T, { topicId: IDS.own, mayStartEmpty: false })
  await time.run(DELAY_MS)
  assert.deepEqual(paths(), [A, B])
  disk.releaseSyncs()
  await parts.finished(placing)
  assert.deepEqual(paths(), [A, `${A}.#-delete`, `${B}.#-delete`])
})

for (const [disks, message] of [
  [both('own', 'own'), /which of "\/a\/t-10" and "\/b\/t-10" is the newest/],
  [{ remembering: ['/a'] }, /there is no "\/a\/t-10" or "\/b\/t-10"/],
] as const) {
  test(`an operator learns where to look: ${message.source.replaceAll('\\', '')}`, async () => {
    const { parts, directories } = await started(disks)
    await assert.rejects(parts.finished(directories.place(T, { topicId: IDS.own, mayStartEmpty: false })), message)
  })
}

test('only a disk error is tolerated while strays are renamed', async () => {
  const { parts, directories, paths } = await started(IN_A)
  await assert.rejects(parts.finished(directories.renameStrays(() => assert.fail('No image'))), /No image/)
  assert.deepEqual(paths(), [A])
})

test('a stray directory that an operator has moved does not make a later topic of its name seem lost', async () => {
  const { parts, directories, place } = await started({ copies: { [A]: 'other' }, remembering: ['/b'] })
  await parts.finished(directories.renameStrays(() => false))
  assert.equal(await place(), '/a')
})

test("another topic's directory that has not moved does not explain a loss", async () => {
  const { place, remembered } = await started({ copies: { [A]: 'other' }, remembering: ['/a', '/b'] })
  assert.deepEqual([await place(), remembered()], ['ENOENT', ['/b']])
})
