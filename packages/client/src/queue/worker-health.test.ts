/** Tests how `work` begins and ends, and `queue.health()`, against a real broker in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deferred } from '@ottla/base'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { formats } from '../formats.ts'
import type { Kafka } from '../kafka.ts'
import { Intercepts } from '../testing/intercepts.ts'
import { runApplication } from '../testing/queue-fixture.ts'

const queueOf = (kafka: Kafka, name = 'mails') => kafka.queue(name, { value: formats.text })

function stateOf(kafka: Kafka, name?: string): string {
  const { isLive, isReady, error } = queueOf(kafka, name).health()
  return `${isLive} ${isReady} ${error?.name}`
}

test('a worker is ready in its group, also in a paused queue, and an outage leaves it live', () =>
  runApplication(async ({ open, time, network }) => {
    const kafka = open()
    assert.equal(stateOf(kafka), 'true false undefined')
    const working = queueOf(kafka).work(() => {})
    assert.equal(stateOf(kafka), 'true false undefined')
    await queueOf(kafka).pause()
    await time.sleep(60_000)
    assert.deepEqual([stateOf(kafka), stateOf(kafka, 'other')], ['true true undefined', 'true false undefined'])
    network.cut('broker', 'process-0')
    await time.sleep(30_000)
    assert.equal(stateOf(kafka), 'true true undefined')
    await time.sleep(30_000)
    assert.equal(stateOf(kafka), 'true false undefined')
    network.heal('broker', 'process-0')
    await time.sleep(40_000)
    assert.equal(stateOf(kafka), 'true true undefined')
    await Promise.all([kafka.close(), working])
    assert.equal(stateOf(kafka), 'false false DisposedError')
  }))

test('a draining worker is not ready, and the queue is live until its last worker has ended', () =>
  runApplication(async ({ open, time }) => {
    const kafka = open()
    const queue = queueOf(kafka)
    const [drain, slow] = [new AbortController(), deferred<void>()]
    await queue.add('slow')
    const first = queue.work(() => slow.promise, { signal: drain.signal })
    await time.sleep(5000)
    const second = queue.work(() => Promise.reject(Object.assign(new RangeError('broken'), { blame: 'fatal' })))
    await time.sleep(5000)
    drain.abort()
    assert.equal(stateOf(kafka), 'true false undefined')
    slow.resolve()
    await assert.rejects(first)
    assert.equal(stateOf(kafka), 'true true undefined')
    await Promise.all([queue.add('fatal'), assert.rejects(second)])
    assert.equal(stateOf(kafka), 'false false RangeError')
    void queue.work(() => {})
    await time.sleep(5000)
    assert.equal(stateOf(kafka), 'true true undefined')
  }))

test('work ends while its queue is being set up: with the reason of its signal, or without an error at a close', () =>
  runApplication(async ({ open, time, network }) => {
    const kafka = open()
    await kafka.client()
    network.cut('broker', 'process-0')
    const stop = new AbortController()
    const [stopped, closed] = [{ signal: stop.signal }, {}].map((options) => queueOf(kafka).work(() => {}, options))
    await time.sleep(1000)
    stop.abort(new RangeError('stop'))
    await assert.rejects(stopped!, /stop/)
    await Promise.all([closed, kafka.close()])
    await assert.rejects(
      queueOf(kafka).work(() => {}),
      { name: 'DisposedError' },
    )
  }))

test('work without a handler, or with an invalid option, is rejected', () =>
  runApplication(async ({ open }) => {
    const queue = queueOf(open())
    await assert.rejects(queue.work('send' as never), /A handler function is required/)
    await assert.rejects(
      queue.work(() => {}, { timeoutMs: 0 }),
      /Invalid timeoutMs 0/,
    )
  }))

test('a worker that starts in a paused queue runs no job, however long it takes to find that out', (t) =>
  runApplication(async ({ open, time }) => {
    const queue = queueOf(open())
    await queue.add('a')
    await queue.pause()
    new Intercepts(t).on(ListOffsets, (_, send) => time.sleep(5000).then(() => send()))
    const jobs: string[] = []
    void queueOf(open()).work(({ value }) => jobs.push(value))
    await time.sleep(30_000)
    assert.deepEqual(jobs, [])
  }))

test('no worker starts after a close while it reads whether the queue is paused', (t) =>
  runApplication(async ({ open, time }) => {
    const [kafka, admin] = [open(), await open().admin()]
    let closing: Promise<void> | undefined
    new Intercepts(t).on(Metadata, (request, send) => {
      if (request.topics?.some(({ name }) => name === 'mails.control')) closing ??= kafka.close()
      return send()
    })
    await queueOf(kafka).work(() => {})
    await Promise.all([closing, time.sleep(1000)])
    assert.deepEqual([closing !== undefined, await admin.listGroups()], [true, []])
  }))

test('a job that cannot be added fails within the minute that a proxy gives a web request', () =>
  runApplication(async ({ open, time, network }) => {
    const queue = queueOf(open())
    await queue.add('a')
    network.cut('broker', 'process-0')
    const beganMs = time.monotonicMs()
    await assert.rejects(queue.add('b'))
    assert.ok(time.monotonicMs() - beganMs < 60_000)
  }))
