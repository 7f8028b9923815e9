import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import { test } from 'node:test'
import { FakeTime } from '../testing/fake-time.ts'
import { onTerminationSignal } from './termination-signals.ts'

test('a signal that arrives twice at once counts once; a later one ends the process', async () => {
  const [process, timers] = [new EventEmitter(), new FakeTime()]
  const ends: string[] = []
  onTerminationSignal((signal) => ends.push(signal), { process, timers })
  assert.equal(process.emit('SIGINT'), true)
  await timers.run(999)
  for (const signal of ['SIGINT', 'SIGTERM']) assert.equal(process.emit(signal), true, 'it is heeded, and nothing more')
  await timers.run(1)
  assert.equal(process.emit('SIGINT'), false)
  assert.equal(process.emit('SIGTERM'), true, 'whoever asks in two ways does not mean at once')
  assert.deepEqual(ends, ['SIGINT'])
})
