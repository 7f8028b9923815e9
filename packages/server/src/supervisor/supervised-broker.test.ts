import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { MemoryStore } from '@ottla/metadata/memory'
import { FakeChildren, READY } from '../testing/fake-children.ts'
import { SupervisedBroker } from './supervised-broker.ts'

function keep() {
  const [time, children, logger] = [new FakeTime(), new FakeChildren(), new MemoryLogger()]
  const broker = new SupervisedBroker({
    name: 'broker-1',
    options: { port: 0 },
    log: { level: 'info', format: 'json' },
    serviceNames: [],
    brokers: 1,
    mayStart: Promise.resolve(),
    store: new MemoryStore(),
    children,
    clock: time,
    timers: time,
    logger,
    countAll: async () => ({ brokers: 2, inBytes: 5, outBytes: 7 }),
    onFailedStart: () => {},
  })
  return { time, children, broker, logger }
}

test('restarts a broker on the same port after it exits, with backoff after repeated exits', async () => {
  const { time, children, broker } = keep()
  await time.settle()
  children.all[0]!.emit({ type: 'ready', ready: READY })
  assert.deepEqual(await broker.ready, READY)
  await time.run(60_000)
  children.all[0]!.ends('SIGKILL')
  await time.run(0)
  assert.equal(children.all.length, 2)
  const [start] = children.all[1]!.received
  assert.ok(start?.type === 'start' && start.options.port === 7000 && start.options.advertise === 'name:7000')
  for (const pauseMs of [250, 500, 1000, 2000, 4000, 8000, 10_000, 10_000]) {
    const { length } = children.all
    children.all.at(-1)!.ends('exit code 1')
    await time.run(pauseMs - 1)
    assert.equal(children.all.length, length)
    await time.run(1)
    assert.equal(children.all.length, length + 1)
  }
  const disposed = broker[Symbol.asyncDispose]()
  assert.equal(children.all.at(-1)!.received.at(-1)?.type, 'stop')
  children.all.at(-1)!.ends('exit code 0')
  await disposed
  await time.run(60_000)
  assert.equal(children.all.at(-1)!.received.at(-1)?.type, 'stop', 'no other process is started')
})

test('does not restart a broker that fails its first start, and reports the reason', async () => {
  const { time, children, broker } = keep()
  await time.settle()
  children.all[0]!.emit({ type: 'ended', why: { text: 'The port is taken', exitCode: 1 } })
  children.all[0]!.ends('exit code 1')
  await assert.rejects(broker.ready, { name: 'BrokerProcessError', message: 'The port is taken' })
  await time.run(60_000)
  assert.equal(children.all.length, 1)
})

test('the error names the broker process if it exits during startup without reporting a reason', async () => {
  const { time, children, broker } = keep()
  await time.settle()
  children.all[0]!.ends('SIGKILL')
  await assert.rejects(broker.ready, { message: 'The process of broker-1 exited with SIGKILL' })
})

test('kills a broker process that does not stop when requested', async () => {
  const { time, children, broker } = keep()
  await time.settle()
  children.all[0]!.emit({ type: 'ready', ready: READY })
  const disposed = broker[Symbol.asyncDispose]()
  await time.run(60_000)
  await disposed
})

test('kills and replaces an unresponsive process, but not one that a debugger has paused', async () => {
  const { time, children, broker } = keep()
  await time.settle()
  const [first] = children.all
  first!.emit({ type: 'ready', ready: READY })
  first!.isDebugged = true
  await time.run(10_000)
  first!.hangs = true
  await time.run(600_000)
  assert.equal(children.all.length, 1, 'the process is paused at a breakpoint')
  Object.assign(first!, { hangs: false, isDebugged: false })
  await time.run(10_000)
  first!.hangs = true
  await time.run(55_000)
  assert.equal(children.all.length, 1)
  await time.run(10_000)
  assert.equal(children.all.length, 2)
  children.all[1]!.ends('exit code 0')
  broker.stop()
})

test('does not kill a broker process after the machine resumes from suspend', async () => {
  const { time, children, broker } = keep()
  await time.settle()
  const [first] = children.all
  first!.emit({ type: 'ready', ready: READY })
  for (let i = 0; i < 20; i++) {
    first!.hangs = true
    time.stall(3_600_000)
    await time.run(5_000)
    first!.hangs = false
    await time.run(5_000)
  }
  assert.equal(children.all.length, 1)
  children.all[0]!.ends('exit code 0')
  broker.stop()
})

test('does not start a replacement process while a hung process still holds the data directory', async () => {
  const { time, children, broker, logger } = keep()
  await time.settle()
  const [first] = children.all
  first!.emit({ type: 'ready', ready: READY })
  Object.assign(first!, { hangs: true, isUnkillable: true })
  await time.run(600_000)
  assert.equal(children.all.length, 1)
  assert.equal(logger.lines.filter(({ level }) => level === 'error').length, 2, 'said once')
  first!.ends('SIGKILL')
  await time.run(1)
  assert.equal(children.all.length, 2)
  children.all[1]!.ends('exit code 0')
  broker.stop()
})
