import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryDisk, SyncQueue } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { deletionMsOf, deletionTime } from '@ottla/base/time'
import { decode, encode } from '@ottla/protocol'
import { DescribeClock } from '@ottla/protocol/apis/10021-describe-clock.ts'
import { DeletionClock } from './deletion-clock.ts'

const MINUTE = 60_000
const HOUR = 60 * MINUTE
const DAY = 24 * HOUR
const ROUND_MS = 10_000
const START_MS = 1_700_000_000_000
const DIRECTORIES = ['/one', '/two']

/** `peers` has the distance of each other broker's time from the true time, or null if the broker gives no time. */
function fixture(peers: { id: number; domain?: string; isLive: boolean; aheadMs: number | null }[] = []) {
  const [time, logger] = [new FakeTime({ wallMs: START_MS - 500, isAlone: true }), new MemoryLogger()]
  time.advance(500)
  const disk = new MemoryDisk({ random: seededRandom('clock'), clock: time })
  for (const path of DIRECTORIES) disk.makeDirectory(path)
  const trueMs = () => START_MS - 500 + time.monotonicMs()
  const timeOf = async (id: number) => {
    await time.sleep(1)
    const { aheadMs } = peers.find((peer) => peer.id === id)!
    return aheadMs === null ? null : { timeMs: trueMs() + aheadMs, witnessed: [], stepsBackMs: [] }
  }
  const syncs = new SyncQueue(disk, { directories: DIRECTORIES })
  const options = {
    clock: time,
    timers: time,
    logger,
    disk,
    syncs,
    directories: DIRECTORIES,
    peers: () => peers.map((one) => ({ domain: one.id, ...one })),
    timeOf,
  }
  return {
    time,
    disk,
    syncs,
    logger,
    trueMs,
    open: () => new DeletionClock(options),
    async started(): Promise<DeletionClock> {
      const clock = new DeletionClock(options)
      void clock.start()
      await time.run(1)
      return clock
    },
    store: (path: string, text: string, name = 'clock') =>
      disk.replaceFile(`${path}/.ottla_${name}`, Buffer.from(text)),
    stored: (path: string): number => JSON.parse(`${disk.readFile(`${path}/.ottla_clock`)}`).timeMs - START_MS,
    lines: () => logger.lines.map(({ level, message }) => `${level} ${/ahead|behind|again/.exec(message)}`),
  }
}

const peer = (id: number, aheadMs: number | null = 0) => ({ id, isLive: true, aheadMs })
const ageOf = (clock: DeletionClock, timeMs: number) => deletionMsOf(timeMs, deletionTime(clock)) - timeMs
const stored = (ageMs: number) => `{"timeMs":${START_MS - ageMs}}`

// biome-ignore format: a table
const STARTS: [name: string, files: string[], timeMs: number][] = [
  ['the first start trusts the clock', [], START_MS],
  ['so does a start within an hour', [stored(HOUR)], START_MS],
  ['a later start continues from the stored time', [stored(HOUR + 1)], START_MS - HOUR - 1],
  ['the latest stored time counts', [stored(3 * DAY), stored(2 * DAY)], START_MS - 2 * DAY],
  ['a corrupt file is not a first start', [stored(0).slice(0, -3)], 0],
  ['a corrupt file does not hide an intact one', ['', stored(0)], START_MS],
]

for (const [name, files, timeMs] of STARTS) {
  test(name, () => {
    const { open, store, lines } = fixture()
    for (const [index, text] of files.entries()) store(DIRECTORIES[index]!, text)
    const clock = open()
    assert.deepEqual(
      [clock.evidence().deletionMs, clock.report().timeMs, clock.wallMs(), lines()],
      [timeMs, timeMs, START_MS, []],
    )
  })
}

test('a file that cannot be read is not a first start, and a bug is not hidden', () => {
  const { open, store, disk } = fixture()
  store('/one', stored(0))
  disk.failNext({ operation: 'read', path: '/one/.ottla_clock', code: 'EIO' })
  assert.equal(open().evidence().deletionMs, 0)
  disk.exists = () => assert.fail('a bug')
  assert.throws(open, /a bug/)
})

test('a sole broker doubts its clock for an hour of running time after a jump, across a restart, and logs each change once', async () => {
  const { time, started, trueMs, lines, logger } = fixture()
  const first = await started()
  time.jumpWall(8 * DAY)
  await time.run(30 * MINUTE)
  assert.deepEqual([first.evidence().deletionMs, lines()], [trueMs(), ['warn ahead']])
  await time.until(first[Symbol.asyncDispose]())
  const second = await started()
  // The first run noticed the jump in its next round, and stored the wait at its end.
  await time.run(30 * MINUTE + ROUND_MS - 3)
  assert.ok(second.evidence().deletionMs <= trueMs())
  await time.run(2)
  assert.deepEqual([second.evidence().deletionMs, lines()], [time.wallMs(), ['warn ahead', 'warn ahead', 'info again']])
  assert.match(logger.lines[2]!.message, /follows this machine's clock/)
})

test('a sole broker deletes nothing early, however long its clock stays ahead', async () => {
  const { time, started, trueMs } = fixture()
  const clock = await started()
  time.jumpWall(8 * DAY)
  await time.run(2 * HOUR)
  assert.equal(ageOf(clock, START_MS), trueMs() - START_MS)
})

test('a broker that runs for 45 minutes a day vouches for the time of its previous run, even if its clock is then wrong', async () => {
  const { time, started } = fixture()
  const lagsInDays: number[] = []
  for (const days of [1, 1, 1, 300, 1]) {
    const clock = await started()
    await time.run(45 * MINUTE)
    lagsInDays.push(Math.round((time.wallMs() - clock.evidence().deletionMs) / DAY))
    await time.until(clock[Symbol.asyncDispose]())
    time.jumpWall(days * DAY - 45 * MINUTE)
  }
  assert.deepEqual(lagsInDays, [0, 1, 1, 1, 300])
})

test('runs of 20 minutes add up to the wait, although each starts with another jump', async () => {
  const { time, started, store } = fixture()
  store('/one', stored(DAY))
  const days: number[] = []
  for (let run = 0; run < 4; run++) {
    const clock = await started()
    await time.run(20 * MINUTE - 2)
    days.push(Math.round((clock.evidence().deletionMs - START_MS) / DAY) + 1)
    await time.run(1)
    await time.until(clock[Symbol.asyncDispose]())
    time.jumpWall(DAY)
  }
  assert.deepEqual(days, [0, 0, 0, 1])
})

test('the warning states both times', async () => {
  const { time, started, logger } = fixture()
  const clock = await started()
  time.jumpWall(DAY)
  clock.evidence()
  const reason = 'the clock says 2023-11-15T22:13:20.001Z, and the broker uses 2023-11-14T22:13:20.001Z'
  assert.deepEqual(logger.lines[0]!.fields, { event: 'clock.doubted', task: 'clock', reason })
})

test('a broker does not vouch for a jump that no deletion has noticed yet, and vouches for a step at once', async () => {
  const { time, started, trueMs } = fixture()
  const clock = await started()
  time.jumpWall(MINUTE)
  assert.equal(clock.report().timeMs, trueMs() + MINUTE)
  time.jumpWall(DAY)
  assert.equal(clock.report().timeMs, trueMs() + MINUTE)
})

test('in a cluster, a first start knows no age, and the others can contradict its clock', async () => {
  // biome-ignore format: a table
  const rows: [name: string, aheadMs: number | null, isLive: boolean, laterMs: number, lines: string[]][] = [
    ['they agree', 0, true, 0, []],
    ['they contradict', -DAY, true, -DAY, ['warn ahead']],
    ['they run an earlier release', null, true, 0, []],
    ['they are down', -DAY, false, 0, []],
  ]
  for (const [name, aheadMs, isLive, laterMs, expected] of rows) {
    const { time, open, trueMs, lines } = fixture([{ id: 2, isLive, aheadMs }])
    const clock = open()
    assert.equal(ageOf(clock, START_MS - DAY), 0, name)
    void clock.start()
    await time.run(1)
    assert.deepEqual([clock.evidence().deletionMs - trueMs(), lines()], [laterMs, expected], name)
  }
})

test('a clock that is behind the others is reported with both times, until it is corrected', async () => {
  const { time, started, lines, logger } = fixture([peer(2), peer(3)])
  const clock = await started()
  time.jumpWall(-DAY)
  assert.deepEqual([clock.wallMs(), clock.evidence().deletionMs], [time.wallMs() + DAY, time.wallMs()])
  const reason = 'the clock says 2023-11-13T22:13:20.001Z, and the broker uses 2023-11-14T22:13:20.001Z'
  assert.deepEqual(logger.lines[0]!.fields, { event: 'clock.doubted', task: 'clock', reason })
  await time.run(2 * ROUND_MS)
  time.jumpWall(DAY)
  await time.run(ROUND_MS + 1)
  assert.deepEqual(lines(), ['warn behind', 'info again'])
})

test('the time of the last run is the latest that a directory has stored', () => {
  const { open, store } = fixture()
  assert.equal(open().lastRunMs, 0)
  store('/one', stored(DAY))
  store('/two', stored(MINUTE))
  assert.equal(open().lastRunMs, START_MS - MINUTE)
})

test('a clock that is behind is known to be corrected before anything has asked for the time', async () => {
  const { time, started } = fixture()
  const first = await started()
  assert.equal(first.isCorrected, false)
  time.jumpWall(-8 * DAY)
  assert.equal(first.isCorrected, true)
  time.jumpWall(8 * DAY)
  assert.equal(first.isCorrected, false)
})

test('a sole broker whose clock is set back keeps its time for an hour of running time, across a restart', async () => {
  const { time, started, trueMs, lines } = fixture()
  const first = await started()
  time.jumpWall(-8 * DAY)
  assert.deepEqual([first.wallMs(), first.report().timeMs, first.isCorrected], [trueMs(), trueMs(), true])
  await time.run(30 * MINUTE)
  await time.until(first[Symbol.asyncDispose]())
  const second = await started()
  await time.run(30 * MINUTE - 2 * ROUND_MS)
  assert.ok(trueMs() - second.wallMs() <= 5 * MINUTE)
  await time.run(5 * MINUTE + 3 * ROUND_MS)
  assert.deepEqual([second.wallMs(), second.isCorrected], [time.wallMs(), false])
  assert.deepEqual(lines(), ['warn behind', 'warn behind', 'info again'])
})

test('short runs do not carry on the time of a clock that was once a year ahead', async () => {
  const { time, started, store } = fixture()
  store('/one', stored(-365 * DAY))
  const areCorrected: boolean[] = []
  for (let run = 0; run < 3; run++) {
    const clock = await started()
    await time.run(45 * MINUTE)
    areCorrected.push(clock.wallMs() !== time.wallMs())
    await time.until(clock[Symbol.asyncDispose]())
    time.jumpWall(DAY)
  }
  assert.deepEqual(areCorrected, [true, false, false])
})

// biome-ignore format: a table
const SET_BACK: [name: string, jumpMs: number, timeMs: number, vouchedMs: number][] = [
  ['a start completes the wait for a clock that was set back', 0, 2 * DAY, 0],
  ['but not for a clock that was set back further', HOUR + 1, 2 * DAY, 2 * DAY],
  ['nor for a clock that is now ahead', -3 * DAY, -2 * DAY, -2 * DAY],
]

for (const [name, jumpMs, timeMs, vouchedMs] of SET_BACK) {
  test(name, () => {
    const { open, store } = fixture()
    store('/one', JSON.stringify({ jumpMs: START_MS + jumpMs, lastedMs: HOUR, timeMs: START_MS + timeMs }))
    assert.equal(open().report().timeMs - START_MS, vouchedMs)
  })
}

test('timestamps follow a corrected clock at once, also one that is set right from ahead', async () => {
  for (const wrongMs of [-DAY, DAY]) {
    const { time, started, trueMs } = fixture()
    const clock = await started()
    time.jumpWall(wrongMs)
    await time.run(MINUTE)
    time.jumpWall(-wrongMs)
    assert.deepEqual([clock.wallMs(), clock.evidence().deletionMs, clock.isCorrected], [trueMs(), trueMs(), false])
  }
})

test('a clock that has always been behind takes the time of the others, but stores it only if two of them agree', async () => {
  for (const [peers, storedMs] of [
    [[peer(2, DAY)], 1],
    [[peer(2, DAY), peer(3, DAY)], DAY + 1],
  ] as const) {
    const { time, started, trueMs, stored } = fixture([...peers])
    const clock = await started()
    await time.run(1)
    assert.deepEqual(
      [clock.wallMs(), clock.evidence().deletionMs, stored('/one')],
      [trueMs() + DAY, trueMs(), storedMs],
    )
  }
})

test('the others confirm a long downtime without a warning', async () => {
  const { time, open, store, lines } = fixture([peer(2)])
  store('/one', stored(7 * DAY))
  const clock = open()
  assert.equal(clock.evidence().deletionMs, START_MS - 7 * DAY)
  void clock.start()
  await time.run(1)
  assert.deepEqual([clock.evidence().deletionMs, lines()], [time.wallMs(), []])
})

test('a contradiction lasts while the other broker is down or silent, and ends when it is unregistered', async () => {
  const peers = [peer(2, -DAY), peer(3, null)]
  const { time, started, trueMs } = fixture(peers)
  const clock = await started()
  const steps = [() => (peers[0]!.aheadMs = null), () => (peers[0]!.isLive = false), () => peers.shift()]
  for (const [index, change] of steps.entries()) {
    change()
    await time.run(ROUND_MS + 1)
    assert.equal(clock.evidence().deletionMs - trueMs(), index === 2 ? 0 : -DAY)
  }
})

test('the time is stored at the start and every minute, regardless of a failed or hung directory', async () => {
  const { time, disk, syncs, started, stored } = fixture()
  disk.failNext({ operation: 'create', path: '/two/.ottla_uptime.tmp', code: 'ENOSPC' })
  const clock = await started()
  await time.run(MINUTE - 2)
  assert.deepEqual([stored('/one'), disk.exists('/two/.ottla_clock')], [0, false])
  await time.run(1)
  assert.deepEqual(DIRECTORIES.map(stored), [MINUTE, MINUTE])
  disk.holdSyncs('/one/.ottla_clock.tmp')
  const paths: string[] = []
  const { replaceFile } = syncs
  syncs.replaceFile = (path, bytes) => {
    if (path.endsWith('clock')) paths.push(path.slice(0, 4))
    return replaceFile.call(syncs, path, bytes)
  }
  await time.run(2 * MINUTE)
  assert.deepEqual([paths, stored('/two')], [['/one', '/two', '/two'], 3 * MINUTE])
  let isStopped = false
  void clock[Symbol.asyncDispose]().then(() => (isStopped = true))
  await time.settle()
  assert.deepEqual([isStopped, time.pendingTimers], [false, 0])
  disk.releaseSyncs()
  await time.untilTrue(() => isStopped, 10)
})

test('a broker that stops while it asks the others stores nothing, and leaves no timer', async () => {
  const { time, disk, open } = fixture([peer(2)])
  const clock = open()
  void clock.start()
  await time.until(clock[Symbol.asyncDispose]())
  await time.run(1)
  assert.deepEqual([disk.list('/one'), time.pendingTimers], [[], 0])
})

test('a host with a wrong clock counts once, however many brokers it has', async () => {
  const wrong = [2, 3, 4].map((id) => ({ ...peer(id, DAY), domain: 'wrong' }))
  const { started, trueMs } = fixture([...wrong, peer(5)])
  const clock = await started()
  assert.equal(clock.wallMs(), trueMs())
})

test("an operator's word ends the wait after a jump in either direction, also for the next run", async () => {
  for (const jumpMs of [DAY, -DAY]) {
    const { time, started, open, lines } = fixture()
    const clock = await started()
    time.jumpWall(jumpMs)
    await time.run(ROUND_MS)
    assert.deepEqual(await time.until(clock.trust()), { timeMs: time.wallMs(), isTrusted: true })
    assert.deepEqual(
      [clock.evidence().deletionMs, clock.wallMs(), lines().at(-1)],
      [time.wallMs(), time.wallMs(), 'info again'],
    )
    assert.deepEqual([open().evidence().deletionMs, open().wallMs()], [time.wallMs(), time.wallMs()])
  }
})

test("an operator's word overrules the last report of a broker that is down, but no running broker", async () => {
  const peers = [peer(2, -DAY)]
  const { time, started, trueMs } = fixture(peers)
  const clock = await started()
  const trusting = clock.trust()
  assert.equal(clock.evidence().deletionMs, trueMs() - DAY)
  assert.deepEqual([(await time.until(trusting)).isTrusted, clock.evidence().deletionMs], [false, trueMs() - DAY])
  peers[0]!.isLive = false
  assert.deepEqual([(await time.until(clock.trust())).isTrusted, clock.evidence().deletionMs], [true, trueMs()])
})

const uptime = (...days: [from: number, to: number][]) =>
  JSON.stringify(days.map((span) => span.map((day) => START_MS + day * DAY)))

// biome-ignore format: a table
const FILES: [name: string, clock: string | null, uptime: string | null, days: number][] = [
  ['no time before a first start counts', null, null, 0],
  ['the time of release 2.0 counts, and the downtime since does not', stored(2 * DAY), null, 8],
  ['the stored periods count', stored(2 * DAY), uptime([-9, -8], [-4, -2]), 3],
  ['so they do without the stored time', null, uptime([-9, -8], [-4, -2]), 3],
  ['a second upgrade adds the time of the rollback, and keeps the downtime before it', stored(0), uptime([-9, -8], [-4, -2]), 5],
  ['periods that are cut off do not count', stored(0), uptime([-9, -8], [-4, 0]).slice(0, -3), 0],
  ['nor do periods that overlap', stored(0), uptime([-9, -2], [-4, 0]), 0],
  ['steps back may follow the periods', stored(0), uptime([-9, -8], [-4, 0]).replace(/]$/, ',5,77]'), 5],
  ['a period may be empty', stored(0), uptime([-9, -8], [0, 0]), 1],
]

for (const [name, clock, periods, days] of FILES) {
  test(name, () => {
    const { open, store } = fixture()
    if (clock !== null) store('/one', clock)
    if (periods !== null) store('/one', periods, 'uptime')
    const { witnessed } = open().evidence()
    assert.equal(
      deletionMsOf(START_MS - 10 * DAY, { nowMs: START_MS, evidence: { witnessed } }),
      START_MS + (days - 10) * DAY,
    )
  })
}

test('the time before a first start counts in a cluster without topics, but no downtime does', () => {
  const { open, store } = fixture()
  const periods = () => {
    const clock = open()
    clock.foundEmptyCluster()
    return clock.evidence().witnessed
  }
  assert.deepEqual(periods(), [{ fromMs: 0, toMs: START_MS }])
  store('/one', stored(2 * DAY))
  assert.deepEqual(periods(), [
    { fromMs: 0, toMs: START_MS - 2 * DAY },
    { fromMs: START_MS, toMs: START_MS },
  ])
})

test('runs of half a minute add up, because a stop stores the time', async () => {
  const { time, started, open } = fixture()
  for (let run = 0; run < 4; run++) {
    const clock = await started()
    await time.run(30_000)
    await time.until(clock[Symbol.asyncDispose]())
    time.jumpWall(DAY)
  }
  assert.equal(Math.round(ageOf(open(), START_MS) / 1000), 120)
})

test('a follower compares its clock with that of its first leader on another host', async () => {
  const { open, trueMs } = fixture([peer(2), peer(3)])
  const clock = open()
  const unasked = () => assert.fail('asked')
  await clock.compareWith(4, unasked)
  await assert.rejects(
    clock.compareWith(2, () => Promise.reject(new Error('closed'))),
    /closed/,
  )
  const timeMs = trueMs() + 30 * DAY
  await clock.compareWith(2, async () => ({
    timeMs,
    witnessed: [{ fromMs: timeMs - DAY, toMs: timeMs }],
    stepsBackMs: [],
  }))
  await clock.compareWith(3, unasked)
  assert.deepEqual([clock.wallMs(), ageOf(clock, timeMs - DAY)], [timeMs, DAY])
})

test('only another broker that agrees confirms a clock', async () => {
  const confirmed = []
  for (const peers of [[], [peer(2)], [peer(2, DAY)], [peer(2, -DAY)]])
    confirmed.push((await fixture(peers).started()).evidence().isConfirmed)
  assert.deepEqual(confirmed, [false, true, false, false])
})

test("an operator's word counts a downtime, also for the next run, unless another broker contradicts it", async () => {
  for (const [peers, days] of [
    [[], 10],
    [[peer(2, -DAY)], 8],
  ] as const) {
    const { time, started, open, store } = fixture([...peers])
    store('/one', stored(2 * DAY))
    const clock = await started()
    await time.until(clock.trust())
    assert.deepEqual(
      [clock, open()].map((one) => Math.round(ageOf(one, START_MS - 10 * DAY) / DAY)),
      [days, days],
    )
  }
})

test('a bug in a write of the times is not hidden', async () => {
  const { time, syncs, started } = fixture()
  const clock = await started()
  await time.run(MINUTE / 2)
  syncs.replaceFile = () => assert.fail('a bug')
  await assert.rejects(clock[Symbol.asyncDispose](), /a bug/)
})

test('DescribeClock carries a whole report', () => {
  const report = fixture().open().report()
  const codec = DescribeClock.response.at(0)
  assert.partialDeepStrictEqual(decode(codec, encode(codec, { errorCode: 0, ...report })), report)
})

test('a step back is stored shortly before it is taken, so that a crash cannot bring back the later periods', async () => {
  const { time, started, open } = fixture()
  const clock = await started()
  time.jumpWall(-8 * DAY)
  await time.run(55 * MINUTE)
  assert.deepEqual([open().report().stepsBackMs.length, open().isCorrected], [0, true])
  await time.run(5 * MINUTE - ROUND_MS)
  assert.deepEqual([open().report().stepsBackMs.length, open().isCorrected, clock.isCorrected], [1, false, true])
})
