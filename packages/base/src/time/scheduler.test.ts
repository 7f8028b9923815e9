import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../random.ts'
import { FakeTime } from '../testing/fake-time.ts'
import { eachSeed } from '../testing/seeds.ts'
import { BUDGET_MS, WORK_CLASSES, type WorkClass } from './scheduler.ts'

async function turn(time: FakeTime): Promise<void> {
  time.turn()
  await new Promise(setImmediate)
}

/** Starts a job that never ends, and returns the time that it has had. */
function saturate(time: FakeTime, name: WorkClass, sliceMs = 0.125): { ms: number } {
  const used = { ms: 0 }
  function* slices() {
    for (;;) {
      time.stall(sliceMs)
      used.ms += sliceMs
      yield
    }
  }
  time.scheduler.run(name, { slices: slices() })
  return used
}

test('work runs at once until the budget is spent, and again in the next turn', async () => {
  const time = new FakeTime()
  for (const _ of [1, 2]) {
    time.advance(1_000)
    let ranMs = 0
    for (; time.scheduler.hasTime('requests'); ranMs++) time.stall(1)
    assert.equal(ranMs, BUDGET_MS)
    await turn(time)
    assert.equal(time.pendingTurn, false)
  }
})

test('a request is answered before bulk work continues, and waits less than a millisecond for the next poll', async () => {
  const time = new FakeTime()
  for (const name of ['responses', 'responses', 'background', 'background'] as const) saturate(time, name)
  for (let count = 0; count < 10; count++) {
    const arrivedMs = time.monotonicMs()
    let answeredMs = -1
    // As in the broker, a write resolves a chain of promises, and the response is then sent in a `soon` callback.
    const respond = async (): Promise<void> => {
      for (let link = 0; link < 10; link++) await null
      time.soon(() => (answeredMs = time.monotonicMs()))
    }
    assert.ok(time.scheduler.hasTime('requests'))
    time.scheduler.add('writes', () => void respond())
    await turn(time)
    assert.equal(answeredMs, arrivedMs)
    assert.ok(time.monotonicMs() - arrivedMs < 1)
  }
})

test('when classes are saturated, each gets an equal share, however many jobs the others have', async () => {
  const time = new FakeTime()
  const stats = time.scheduler.stats.filter(({ name }) => name !== 'writes' && name !== 'replication')
  const used = stats.map(({ name }, index) => Array.from({ length: 2 + index }, () => saturate(time, name)))
  for (let count = 0; count < 100; count++) await turn(time)
  assert.ok(time.monotonicMs() <= 110 * BUDGET_MS)
  for (const [index, jobs] of used.entries()) {
    const totalMs = jobs.reduce((sum, { ms }) => sum + ms, 0)
    assert.ok(totalMs > time.monotonicMs() / 8 && jobs.every(({ ms }) => ms > totalMs / jobs.length / 2))
    assert.equal(stats[index]!.busyMs, totalMs)
  }
})

test('in a saturated turn, writes get a whole budget, replication half of one, and the others share less than one', async () => {
  const time = new FakeTime()
  const used = Object.fromEntries(WORK_CLASSES.map((name) => [name, saturate(time, name)]))
  for (let count = 0; count < 10; count++) await turn(time)
  const { writes, replication, ...others } = used
  assert.deepEqual([writes!.ms, replication!.ms], [10 * BUDGET_MS, 5 * BUDGET_MS])
  assert.ok(Object.values(others).every(({ ms }) => ms > BUDGET_MS && ms < 2 * BUDGET_MS))
})

test('a job and a long queue of its class each get half of the time, even after a pause in a step', async () => {
  const time = new FakeTime()
  const { scheduler } = time
  const jobs = [saturate(time, 'requests'), saturate(time, 'requests')]
  scheduler.add('requests', () => time.stall(60_000))
  let served = 0
  const serve = (): void => {
    served++
    time.stall(0.25)
  }
  for (let count = 0; count < 5_000; count++) scheduler.add('requests', serve)
  for (let count = 0; count < 20; count++) await turn(time)
  assert.ok(jobs.every(({ ms }) => ms > 40) && served * 0.25 > 80, `${served}`)
})

test('a step that exceeds the whole budget does not take the share of later classes', async () => {
  const time = new FakeTime()
  saturate(time, 'replication', 3 * BUDGET_MS)
  const later = [saturate(time, 'requests'), saturate(time, 'background')]
  await turn(time)
  assert.ok(later.every(({ ms }) => ms >= BUDGET_MS / WORK_CLASSES.length))
})

test('the writes of a turn share one group commit, including those of queued requests', async () => {
  const time = new FakeTime()
  const written: string[] = []
  const commits: string[][] = []
  const append = (log: string) =>
    time.scheduler.add('writes', () => {
      if (written.push(log) === 1) time.soon(() => commits.push(written.splice(0)))
    })
  append('a')
  time.scheduler.add('requests', () => append('c'))
  time.scheduler.add('replication', () => append('b'))
  await turn(time)
  assert.deepEqual(commits, [['a', 'b', 'c']])
})

test('connections that arrive without end are accepted for half of the budget, and the queues get the rest', async () => {
  const time = new FakeTime()
  const requests = saturate(time, 'requests')
  let accepted = 0
  while (time.monotonicMs() < 10 * BUDGET_MS) {
    time.scheduler.pollAgain()
    time.stall(0.25)
    accepted++
    await turn(time)
  }
  assert.ok(accepted >= 200 && requests.ms >= 50, `${accepted} connections, ${requests.ms} ms`)
})

test('a job ends with its result, its error or its cancellation', async () => {
  const time = new FakeTime()
  const { scheduler } = time
  function* slices(end: () => number) {
    for (let count = 0; count < 10; count++) yield time.stall(1)
    return end()
  }
  const failure = new Error('failed')
  const ends = [() => 7, () => assert.fail(failure)]
  const outcomes = Promise.allSettled(ends.map((end) => scheduler.finish('sessions', slices(end))))
  const unwanted: unknown[] = []
  const job = scheduler.run('sessions', { slices: slices(() => 8), done: (result) => unwanted.push(result) })
  await turn(time)
  job.cancel()
  assert.deepEqual(await time.until(outcomes), [
    { status: 'fulfilled', value: 7 },
    { status: 'rejected', reason: failure },
  ])
  assert.deepEqual(unwanted, [])
})

test('the other steps still run after one has thrown', async () => {
  for (const name of ['requests', 'writes'] as const) {
    const time = new FakeTime()
    time.scheduler.resume(name, () => assert.fail('a bug'))
    const others = Promise.all([time.scheduler.next(name), time.scheduler.next('background')])
    assert.throws(() => time.turn(), /a bug/)
    await time.until(others)
  }
})

test('model: under random bursts, each class keeps its order and advances in every turn, and no turn is long', async () => {
  const COST_MS_MAX = 0.5
  // The input, replication, the least shares of five more classes, and one step beyond each limit.
  const TURN_MS_MAX = BUDGET_MS * (1 + 1 / 2 + 5 / 7) + 8 * COST_MS_MAX
  await eachSeed({ file: import.meta.url, count: 4 }, async (seed) => {
    const random = seededRandom(`scheduler ${seed}`)
    const time = new FakeTime()
    const { scheduler } = time
    const classes = WORK_CLASSES.map((name) => ({ name, arrived: 0, done: [] as number[], waitedMs: 0 }))
    const arrive = (one: (typeof classes)[number]): void => {
      const id = one.arrived++
      const arrivedMs = time.monotonicMs()
      const work = (): void => {
        one.done.push(id)
        one.waitedMs += time.monotonicMs() - arrivedMs
        time.stall((random.below(5) * COST_MS_MAX) / 4)
      }
      // Work runs at once, in a callback, or after an `await`. The budget must cover all three.
      if (scheduler.hasTime(one.name)) work()
      else if (one.name === 'writes' || random.below(2) === 0) scheduler.add(one.name, work)
      else scheduler.add(one.name, () => void Promise.resolve().then(work))
    }
    for (let count = 0; count < 30 || time.pendingTurn; count++) {
      const startMs = time.monotonicMs()
      for (const one of classes.filter(() => count < 30 && random.below(4) === 0))
        for (let left = random.below(80); left > 0; left--) arrive(one)
      const due = classes.map(({ arrived, done }) => Math.min(arrived, done.length + 1))
      const writes = scheduler.stats[WORK_CLASSES.indexOf('writes')]!
      const writtenMs = writes.busyMs
      await turn(time)
      const writesMs = Math.min(writes.busyMs - writtenMs, BUDGET_MS)
      assert.ok(
        classes.every(({ done }, index) => done.length >= due[index]!),
        'a class has starved',
      )
      assert.ok(time.monotonicMs() - startMs - writesMs <= TURN_MS_MAX, 'a turn was too long')
    }
    for (const [index, { arrived, done, waitedMs }] of classes.entries()) {
      assert.deepEqual(done, [...Array(arrived).keys()])
      assert.equal(scheduler.stats[index]!.waitedMs, waitedMs)
    }
  })
})
