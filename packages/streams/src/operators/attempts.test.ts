import assert from 'node:assert/strict'
import { test } from 'node:test'
import { aborted } from '@ottla/base'
import { StreamsApp, sum, tumbling } from '../index.ts'
import { AppFixture, LEFT } from '../testing/app-fixture.ts'

for (const isAsync of [false, true]) {
  test(`retries ${isAsync ? 'an asynchronous' : 'a'} handler, and sends what still fails to failed() in input order`, async () => {
    const attempts = new Map<string, number>()
    const handle = (value: string): string => {
      attempts.set(value, (attempts.get(value) ?? 0) + 1)
      if (attempts.get(value)! <= Number(value)) throw new Error('HTTP 503')
      return value
    }
    const fixture = new AppFixture((app) => {
      const mapped = app.stream(LEFT).map<string | Promise<string>>(isAsync ? async (value) => handle(value) : handle, {
        retries: 2,
        concurrency: 4,
      })
      return mapped.merge(mapped.failed().map((failed) => Object.values(failed).join()))
    })
    await fixture.driver.send(
      LEFT,
      ['2', '3', '0'].map((value) => ({ key: value, value })),
    )
    assert.equal(await fixture.output(), '2=2@0 3=3,HTTP 503,3,l,0,1@0 0=0@0')
    assert.deepEqual(fixture.driver.events, [{ type: 'failed', source: 'map' }])
  })
}

for (const isAsync of [false, true]) {
  test(`retries a generator that flatMap() ${isAsync ? 'resolves with' : 'returns'}, and emits nothing of a failed attempt`, async () => {
    let attemptCount = 0
    function* parts(value: string): Generator<string> {
      yield 'first'
      if (value === 'bad' || attemptCount++ === 0) throw new Error('broken')
      yield 'second'
    }
    const fixture = new AppFixture((app) => {
      const mapped = app.stream(LEFT).flatMap(isAsync ? async (value) => parts(value) : parts, { retries: 1 })
      return mapped.merge(mapped.failed().map(({ reason }) => reason))
    })
    assert.equal(await fixture.send('l:a:good:1 l:a:bad:2'), 'a=first@1 a=second@1 a=broken@2')
  })
}

test('a timeout aborts the signal of the attempt, and ends it even if the handler ignores the signal', async () => {
  const signals: AbortSignal[] = []
  const fixture = new AppFixture((app) => {
    const hang = (_value: string, { signal }: { signal: AbortSignal }) => {
      signals.push(signal)
      return aborted(new AbortController().signal)
    }
    return app
      .stream(LEFT)
      .map(hang, { timeout: 1, retries: 1 })
      .failed()
      .map(({ reason }) => reason)
  })
  assert.equal(await fixture.send('l:a:x:1'), 'a=The handler did not finish within its timeout of 1 ms@1')
  assert.deepEqual(
    signals.map((signal) => signal.aborted),
    [true, true],
  )
})

test('a failed attempt of process changes no state and emits nothing, and a failed timer is removed', async () => {
  const fixture = new AppFixture((app) => {
    const processed = app.stream(LEFT).process<number, string>('counts', {
      retries: 1,
      async onRecord(value, { state, timers, emit }) {
        state.set((state.get() ?? 0) + 1)
        timers.after(value === 'bad' ? 1 : 5)
        emit(`${state.get()}`)
        if (value === 'bad') throw new Error('bad')
      },
      onTimer: () => assert.fail('timer'),
    })
    return processed.merge(processed.failed().map(({ value, reason }) => `${value} ${reason}`))
  })
  assert.equal(await fixture.send('l:a:x:1 l:a:bad:2 l:a:x:7'), 'a=1@1 a=bad bad@2 a=null timer@6 a=2@7')
})

const fail = (): never => assert.fail('the reason')
const FAILURES: Record<string, [define: (app: StreamsApp) => unknown, key: string, offset: number]> = {
  'a handler': [(app) => app.stream(LEFT).map((value) => value === '1' && fail()), 'a', 0],
  'an asynchronous handler': [
    (app) => app.stream(LEFT).map(async (value) => value === '1' && fail(), { concurrency: 2 }),
    'a',
    0,
  ],
  'an aggregator after a call': [
    (app) =>
      app
        .stream(LEFT)
        .map(async (value) => value)
        .groupByKey()
        .aggregate('s', sum(fail)),
    'a',
    0,
  ],
  'a timer': [
    (app) => app.stream(LEFT).process('p', { onRecord: (_, { timers }) => timers.at(5), onTimer: fail }),
    'a',
    1,
  ],
  'an asynchronous timer': [
    (app) => app.stream(LEFT).process('p', { onRecord: (_, { timers }) => timers.at(5), onTimer: async () => fail() }),
    'a',
    1,
  ],
  'the result of a window': [
    (app) =>
      app
        .stream(LEFT)
        .groupByKey()
        .window(tumbling(5, { grace: 0 }))
        .aggregate('w', { start: () => 0, add: () => 0, result: fail }),
    'a',
    1,
  ],
  'state that cannot be stored': [
    (app) =>
      app
        .stream(LEFT)
        .map((value) => (value === '1' ? fail : value))
        .toTable('t'),
    'a',
    1,
  ],
}

for (const [name, [define, key, offset]] of Object.entries(FAILURES)) {
  test(`the error of ${name} names topic, partition, offset and key`, async () => {
    const app = new StreamsApp({ id: 'test' })
    define(app)
    const records = [
      { key: 'a', value: '1', timestampMs: 1 },
      { key: 'b', value: '2', timestampMs: 10 },
    ]
    const message = new RegExp(`key '${key}' (at|after) offset ${offset} of "l-0": `)
    await assert.rejects(app.test().send(LEFT, records), {
      name: 'ProcessingError',
      topic: 'l',
      partition: 0,
      offset,
      key,
      message,
    })
  })
}
