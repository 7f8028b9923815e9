import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import { test } from 'node:test'
import { FakeTime } from '../testing/fake-time.ts'
import { onTerminationSignal } from './termination-signals.ts'

test('ignores an immediate duplicate of a termination signal, but exits on a later second signal', async () => {
  const [process, timers] = [new EventEmitter(), new FakeTime()]
  const ends: string[] = []
  onTerminationSignal((signal) => ends.push(signal), { process, timers })
  assert.equal(process.emit('SIGINT'), true)
  await timers.run(999)
  for (const signal of ['SIGINT', 'SIGTERM'])
    assert.equal(process.emit(signal), true, 'the signal is handled, with no further effect')
  await timers.run(1)
  assert.equal(process.emit('SIGINT'), false)
  assert.equal(process.emit('SIGTERM'), true, 'a different second signal does not force an exit')
  assert.deepEqual(ends, ['SIGINT'])
})

test('Ctrl+Break and closing the console window start a graceful shutdown on Windows only', () => {
  for (const platform of ['win32', 'linux']) {
    for (const signal of ['SIGBREAK', 'SIGHUP']) {
      const process = Object.assign(new EventEmitter(), { platform })
      const ends: string[] = []
      onTerminationSignal((received) => ends.push(received), { process, timers: new FakeTime() })
      process.emit(signal)
      assert.deepEqual(ends, platform === 'win32' ? [signal] : [])
    }
  }
})
