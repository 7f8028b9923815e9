import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { NodeDisk } from '@ottla/base/disk'
import { systemClock, systemTimers, type Timers } from '@ottla/base/time'
import { Broker } from '@ottla/broker'
import type { Generators } from './generators.ts'
import type { Group, Row } from './row.ts'
import { type RunOptions, runGroups } from './run.ts'
import type { SystemName, SystemUnderTest } from './systems/system-under-test.ts'

/** Timers that skip the pauses between workloads, which these tests do not need. */
const UNHURRIED: Timers = {
  after: (delayMs, callback) => systemTimers.after(delayMs, callback),
  endOfTurn: (callback) => systemTimers.endOfTurn(callback),
  soon: (callback) => systemTimers.soon(callback),
  sleep: async () => {},
}

/** Creates two in-process Ottla brokers to benchmark, and a log of their events. */
class Fixture implements Disposable {
  readonly directory = mkdtempSync(join(tmpdir(), 'ottla-bench-run-'))
  readonly events: string[] = []
  readonly stop = new AbortController()

  options(more: Partial<RunOptions> = {}): RunOptions {
    return {
      ports: { clock: systemClock, timers: UNHURRIED, disk: new NodeDisk() },
      generators: {} as Generators,
      quick: true,
      directory: this.directory,
      repeat: 1,
      warmUp: [],
      systems: [this.system('ottla'), this.system('kafka')],
      progress: () => {},
      save: () => {},
      deadlineMs: Number.POSITIVE_INFINITY,
      signal: this.stop.signal,
      ...more,
    }
  }

  row(name: string, run: (system: SystemName) => void = () => {}): Row {
    return {
      name,
      metrics: [{ name: 'rate' }],
      durability: 'cached',
      partitions: 1,
      quick: true,
      run: async ({ system }) => {
        this.events.push(`${system.name} ${name}`)
        run(system.name)
        return { metrics: { rate: 1 }, messages: 1, bytes: 1, loadCpuPerMillion: null }
      },
    }
  }

  system(name: SystemName): SystemUnderTest {
    return {
      name,
      settings: [],
      topicConfigs: { synced: {}, cached: {} },
      describe: async () => name,
      warmUpSeconds: { full: 0, quick: 0 },
      start: async () => {
        this.events.push(`${name} starts`)
        const broker = await Broker.start({ storage: 'memory', port: 0 })
        return {
          pid: process.pid,
          bootstrap: broker.bootstrap,
          readyMs: 1,
          logDirectory: this.directory,
          obituary: null,
          signal: (signal) => void this.events.push(`${name} ${signal}`),
          loopReading: async () => null,
          [Symbol.asyncDispose]: async () => {
            this.events.push(`${name} ends`)
            await broker[Symbol.asyncDispose]()
          },
        }
      },
    }
  }

  [Symbol.dispose](): void {
    rmSync(this.directory, { recursive: true })
  }
}

function groupOf(...rows: Row[]): Group[] {
  return [{ name: 'group', hasBroker: true, rows }]
}

test('runs one system at a time while the other is suspended, and alternates their order between repetitions', async () => {
  using fixture = new Fixture()
  const [result] = await runGroups(groupOf(fixture.row('a')), fixture.options({ repeat: 2 }))
  assert.deepEqual(fixture.events, [
    ...['ottla starts', 'ottla a', 'ottla SIGSTOP', 'kafka starts', 'kafka a'],
    ...['kafka a', 'kafka SIGSTOP', 'ottla SIGCONT', 'ottla a'],
    ...['ottla ends', 'kafka ends'],
  ])
  assert.deepEqual(
    result!.samples.map(({ system, repetition }) => `${system} ${repetition}`),
    ['ottla 1', 'kafka 1', 'kafka 2', 'ottla 2'],
  )
})

test('stops the broker process after a failed workload, and starts a new process for the next workload', async () => {
  using fixture = new Fixture()
  const fails = fixture.row('fails', () => {
    throw new Error('no good')
  })
  const options = fixture.options()
  const results = await runGroups(groupOf(fails, fixture.row('b')), {
    ...options,
    systems: [options.systems[0]!],
  })
  assert.deepEqual(fixture.events, [
    ...['ottla starts', 'ottla fails', 'ottla ends'],
    ...['ottla starts', 'ottla b', 'ottla ends'],
  ])
  assert.deepEqual(results[0]!.failures, [{ system: 'ottla', repetition: 1, reason: 'no good' }])
  assert.equal(results[1]!.samples.length, 1)
})

test('an interrupted run stops every process and starts no further workload', async () => {
  using fixture = new Fixture()
  const interrupts = fixture.row('interrupts', (name) => {
    if (name === 'kafka') fixture.stop.abort(new Error('enough'))
  })
  await assert.rejects(runGroups(groupOf(interrupts, fixture.row('b')), fixture.options()), /enough/)
  assert.deepEqual(fixture.events.slice(-2).toSorted(), ['kafka ends', 'ottla ends'])
  assert.ok(!fixture.events.some((event) => event.endsWith(' b')))
})

test('runs a workload only on the brokers that support it, and suspends shared brokers while a dedicated broker runs', async () => {
  using fixture = new Fixture()
  const alone: Row = { ...fixture.row('alone'), systems: ['kafka'] }
  const { partitions: _none, ...own } = fixture.row('own')
  const groups: Group[] = [...groupOf(alone), { name: 'bare', hasBroker: false, rows: [own] }]
  await runGroups(groups, fixture.options())
  assert.deepEqual(fixture.events, [
    ...['kafka starts', 'kafka alone', 'kafka SIGSTOP'],
    ...['ottla own', 'kafka own', 'kafka ends'],
  ])
})

test('saves results after each measurement, enforces repetition limits, and starts no workload after the deadline', async () => {
  using fixture = new Fixture()
  const { partitions: _none, ...row } = fixture.row('a')
  const groups = [{ name: 'bare', hasBroker: false, rows: [row, { ...row, repeatMax: 1 }] }]
  const saved: string[] = []
  const save: RunOptions['save'] = (results) => void saved.push(results.map(({ samples }) => samples.length).join())
  await runGroups(groups, fixture.options({ repeat: 2, save }))
  await runGroups(groups, fixture.options({ save, deadlineMs: -1 }))
  assert.deepEqual(saved, ['1,0', '2,0', '2,1', '2,2', '3,2', '4,2'])
})
