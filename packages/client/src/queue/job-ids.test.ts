import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DisposedError } from '../errors.ts'
import { formats } from '../formats.ts'
import { runApplication } from '../testing/queue-fixture.ts'

test('closing waits 10 seconds for a job with an id that cannot be stored, and then rejects its call', () =>
  runApplication(async ({ open, time, network }) => {
    const kafka = open()
    const queue = kafka.queue('jobs', { value: formats.text })
    await queue.add('a', { id: 'a' })
    network.cut('process-0')
    const adding = queue.add('b', { id: 'b' })
    await time.sleep(100)
    const beganMs = time.monotonicMs()
    const closing = kafka.close()
    await assert.rejects(adding, DisposedError)
    assert.equal(time.monotonicMs() - beganMs, 10_000)
    await closing
  }))
