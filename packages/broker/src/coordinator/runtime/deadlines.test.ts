import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { eachSeed } from '@ottla/base/testing/seeds.ts'
import type { Timer, Timers } from '@ottla/base/time'
import { Deadlines } from './deadlines.ts'
import { step, type TimerStart } from './state-machine.ts'

const SESSION_MS = 45_000

class Fixture {
  readonly time = new FakeTime()
  /** The number of real timers that were created. */
  realTimers = 0
  readonly fired: string[] = []
  onDue = (timer: TimerStart): void => void this.fired.push(`${timer.key} at ${this.time.monotonicMs()}`)
  readonly deadlines: Deadlines

  constructor(clock: { monotonicMs(): number } = this.time) {
    const { time } = this
    const timers: Timers = {
      after: (delayMs: number, callback: () => void): Timer => {
        this.realTimers++
        return time.after(delayMs, callback)
      },
      scheduler: time.scheduler,
      endOfTurn: (callback) => time.endOfTurn(callback),
      soon: (callback) => time.soon(callback),
      sleep: (delayMs, options) => time.sleep(delayMs, options),
    }
    this.deadlines = new Deadlines({
      clock: { wallMs: () => time.wallMs(), monotonicMs: () => clock.monotonicMs() },
      timers,
      onDue: (timer) => this.onDue(timer),
    })
  }

  start(key: string, afterMs: number): void {
    this.deadlines.start({ key, afterMs, fire: () => step() })
    this.deadlines.verify()
  }
}

test('deadlines fire once each, on time and in order', async () => {
  const one = new Fixture()
  one.start('late', 300)
  one.start('early', 100)
  one.start('middle', 200)
  await one.time.run(1000)
  assert.deepEqual(one.fired, ['early at 100', 'middle at 200', 'late at 300'])
  assert.deepEqual([one.deadlines.count, one.time.pendingTimers], [0, 0])
})

test('scheduling an existing key reschedules its deadline, earlier or later', async () => {
  const one = new Fixture()
  one.start('moved on', 100)
  one.start('moved up', 1000)
  one.start('moved twice', 100)
  one.start('moved on', 500)
  one.start('moved up', 50)
  one.start('moved twice', 900)
  one.start('moved twice', 300)
  await one.time.run(2000)
  assert.deepEqual(one.fired, ['moved up at 50', 'moved twice at 300', 'moved on at 500'])
})

test('a cancelled deadline never fires and retains no state', async () => {
  const one = new Fixture()
  for (let index = 0; index < 100; index++) one.start(`member ${index}`, 100 + index)
  for (let index = 0; index < 100; index += 2) one.deadlines.cancel(`member ${index}`)
  one.deadlines.cancel('nobody')
  one.deadlines.verify()
  assert.equal(one.deadlines.count, 50)
  await one.time.run(1000)
  assert.equal(one.fired.length, 50)
  assert.ok(one.fired.every((line) => Number(line.split(' ')[1]) % 2 === 1))
})

test('10,000 sessions share a few timers, and expire when their heartbeats stop', async () => {
  const one = new Fixture()
  for (let round = 0; round < 200; round++) {
    for (let member = 0; member < 10_000; member++) {
      one.deadlines.start({ key: `member ${member}`, afterMs: SESSION_MS, fire: () => step() })
    }
    await one.time.run(3000)
  }
  one.deadlines.verify()
  assert.deepEqual(one.fired, [])
  assert.ok(one.realTimers < 40, `2,000,000 heartbeats created ${one.realTimers} timers`)
  await one.time.run(SESSION_MS)
  assert.equal(one.fired.length, 10_000)
})

test('after a process pause, a session expires only after pending input has been read and the grace period has passed', async () => {
  const one = new Fixture()
  one.start('reads', 10_000)
  one.start('comes back', 10_000)
  one.start('gone', 10_000)
  one.time.stall(60_000)
  // The timer runs first, before the sockets are read.
  one.time.advance(0)
  one.start('reads', 10_000)
  await one.time.run(1500)
  assert.deepEqual(one.fired, [], 'the grace period is still running')
  one.start('comes back', 10_000)
  await one.time.run(600)
  assert.deepEqual(one.fired, ['gone at 62000'])
  await one.time.run(20_000)
  assert.deepEqual(one.fired.slice(1), ['reads at 70000', 'comes back at 71500'])
})

test('scheduling a deadline during the grace period does not change the length of the grace period', async () => {
  const one = new Fixture()
  one.start('gone', 1000)
  one.time.stall(30_000)
  one.time.advance(0)
  await one.time.settle()
  one.start('short', 100)
  await one.time.run(1900)
  assert.deepEqual(one.fired, [])
  await one.time.run(200)
  assert.deepEqual(one.fired, ['gone at 32000', 'short at 32000'])
})

test('a heartbeat that is waiting in the socket buffer prevents the member’s session from expiring', async () => {
  const one = new Fixture()
  one.start('member', 1000)
  one.time.advance(1000)
  assert.deepEqual(one.fired, [], 'nothing fires before the end of the event loop turn')
  one.start('member', 1000)
  await one.time.run(900)
  assert.deepEqual(one.fired, [])
})

test('the deadlines of all state machines share the time budget of a turn', async () => {
  const { time } = new Fixture()
  let fired = 0
  const onDue = () => {
    fired++
    time.stall(1)
  }
  for (let machine = 0; machine < 10; machine++) {
    const deadlines = new Deadlines({ clock: time, timers: time, onDue })
    for (const key of 'abcdefghij') deadlines.start({ key, afterMs: 0, fire: () => step() })
  }
  time.advance(0)
  assert.ok((await time.longestTurnMs()) <= 10)
  assert.equal(fired, 100)
})

test('a deadline’s callback can schedule, cancel and clear deadlines', async () => {
  const one = new Fixture()
  for (const [index, key] of ['a', 'b', 'c', 'd'].entries()) one.start(key, 100 + index)
  one.onDue = ({ key }) => {
    one.fired.push(key)
    if (key === 'a') one.start('a', 50)
    if (key === 'b') one.deadlines.clear()
  }
  one.time.stall(500)
  await one.time.run(1000)
  assert.deepEqual(one.fired, ['a', 'b'])
  assert.equal(one.time.pendingTimers, 0)
})

test('each deadline fires at its latest scheduled time after random schedule, reschedule and cancel operations', async () => {
  await eachSeed({ file: import.meta.url, count: 50 }, async (seed) => {
    const random = seededRandom(seed)
    const one = new Fixture()
    const dueMs = new Map<string, number>()
    one.onDue = ({ key }) => {
      assert.equal(dueMs.get(key), one.time.monotonicMs(), key)
      dueMs.delete(key)
    }
    for (let act = 0; act < 200; act++) {
      const key = `key ${random.below(20)}`
      if (random.below(4) === 0) {
        one.deadlines.cancel(key)
        dueMs.delete(key)
      } else {
        const afterMs = random.below(100)
        one.start(key, afterMs)
        dueMs.set(key, one.time.monotonicMs() + afterMs)
      }
      await one.time.run(random.below(10))
    }
    await one.time.run(100)
    assert.equal(dueMs.size, 0)
  })
})

test('a session does not expire while its heartbeat waits in the scheduler', async () => {
  const one = new Fixture()
  const { time } = one
  for (const key of ['alive', 'dead']) one.start(key, 100)
  time.advance(100)
  for (let count = 0; count < 200; count++) time.scheduler.add('sessions', () => time.stall(1))
  time.scheduler.add('sessions', () => one.start('alive', 100))
  await time.settle()
  assert.deepEqual(one.fired, ['dead at 300'])
})

test('a pause while deadlines wait in the scheduler starts the grace period too', async () => {
  const one = new Fixture()
  one.start('dead', 100)
  one.start('paused', 5_000)
  one.time.advance(100)
  one.time.stall(15_000)
  await one.time.run(3_000)
  assert.deepEqual(one.fired, ['dead at 15100', 'paused at 17100'])
})
