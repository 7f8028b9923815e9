import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConnectionHandlers, Connection as Socket } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { AcceptQueue } from './accept-queue.ts'

/** A fake socket that records the calls made on it. */
function fakeSocket() {
  const done: string[] = []
  const act = (what: string) => () => void done.push(what)
  const socket = {
    handlers: {} as ConnectionHandlers,
    pause: act('pause'),
    resume: act('resume'),
    destroy: act('destroy'),
  }
  return { done, socket: socket as unknown as Socket }
}

test('a queued connection stays paused until admitted, and is never resumed once scheduled for closing', async () => {
  const time = new FakeTime()
  const [good, bad] = [fakeSocket(), fakeSocket()]
  using queue = new AcceptQueue({
    timers: time,
    waitingMax: () => 10,
    waitMs: () => 500,
    enter: (socket) => (socket === bad.socket ? queue.closeAfter(socket, 1000) : undefined),
    refuse: () => {},
  })
  queue.arrive(good.socket)
  queue.arrive(bad.socket)
  await time.run(500)
  assert.deepEqual([good.done, bad.done], [['pause', 'resume'], ['pause']])
  await time.run(500)
  assert.deepEqual(bad.done, ['pause', 'pause'])
  await time.run(1000)
  assert.deepEqual(bad.done, ['pause', 'pause', 'destroy'])
})
