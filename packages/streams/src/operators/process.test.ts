import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formats } from '@ottla/client'
import { type ProcessContext, StreamsApp } from '../index.ts'
import { AppFixture, LEFT } from '../testing/app-fixture.ts'

for (const isAsync of [false, true]) {
  const done = () => (isAsync ? Promise.resolve() : undefined)
  const kind = isAsync ? 'asynchronous' : 'synchronous'

  test(`timers of ${kind} handlers fire by event time, survive a restart, and can be cancelled`, async () => {
    const fixture = new AppFixture((app) =>
      app.stream(LEFT).process('unpaid', {
        state: formats.text,
        concurrency: 4,
        onRecord(value, { state, timers }) {
          if (value === 'paid') timers.cancel()
          else state.set(`${value} due ${timers.after(30)}`)
          return done()
        },
        onTimer({ state, emit }) {
          emit(state.get()!)
          state.delete()
          return done()
        },
      }),
    )
    assert.equal(await fixture.send('l:a:A:0 l:b:B:1 l:c:C:2 l:b:paid:29'), '')
    await fixture.driver.restart()
    assert.equal(await fixture.send('l:a:paid:30'), 'a=A due 30@30')
    assert.equal(await fixture.advance(31_000), 'c=C due 32@32')
  })

  test(`a periodic timer of ${kind} handlers does not prevent the end of a bounded run`, async () => {
    const fixture = new AppFixture((app) =>
      app.stream(LEFT).process('ticks', {
        onRecord: (_value, { timers }) => void timers.after(10),
        onTimer({ timers, emit }) {
          emit('tick')
          timers.after(10)
          return done()
        },
      }),
    )
    assert.equal(await fixture.send('l:a:x:0 l:b:x:25'), 'a=tick@10 a=tick@20')
    assert.equal(await fixture.end(), 'a=tick@30 b=tick@35')
    assert.equal(await fixture.end(), '')
  })
}

test('a query returns the state of a key with its value types preserved', async () => {
  const app = new StreamsApp({ id: 'test' })
  const seen = app.stream(LEFT).process<Set<string>>('seen', {
    onRecord: (value, { state }) => state.set((state.get() ?? new Set<string>()).add(value)),
  })
  const driver = app.test({ partitions: 3 })
  await driver.send(
    LEFT,
    ['x', 'y'].map((value) => ({ key: 'a', value })),
  )
  assert.deepEqual([await driver.query(seen).get('a'), await driver.query(seen).get('b')], [new Set(['x', 'y']), null])
})

test('rejects a timer that would fire endlessly, and a context used after its handler has returned', async () => {
  let leaked: ProcessContext<string, unknown, string> | undefined
  const fixture = new AppFixture((app) =>
    app.stream(LEFT).process('loop', {
      onRecord(_value, context) {
        leaked = context
        context.timers.after(0)
      },
      onTimer: ({ timers }) => void timers.after(0),
    }),
  )
  await assert.rejects(
    fixture.send('l:a:x:5'),
    /offset 0 of "l-0": Cannot set a timer in "loop" for 5: it must be later/,
  )
  assert.throws(() => leaked!.emit('x'), /used after its handler ended/)
})

test('after a repartition, a timer fires before a later record of the same commit', async () => {
  const fixture = new AppFixture((app) =>
    app
      .stream(LEFT)
      .keyBy(() => 'all')
      .process('timeouts', {
        onRecord(_value, { timers }) {
          timers.cancel()
          timers.after(10)
        },
        onTimer: ({ emit }) => emit('timeout'),
      }),
  )
  await fixture.driver.send(
    LEFT,
    [0, 9, 19].map((timestampMs) => ({ value: 'x', timestampMs })),
  )
  assert.equal(await fixture.output(), 'all=timeout@19')
})

test('a handler may modify a value after it has emitted it', async () => {
  const fixture = new AppFixture((app) =>
    app.stream(LEFT).process<string[], string[]>('batches', {
      onRecord(value, { state, emit }) {
        const batch = state.get() ?? []
        if (batch.push(value) === 2) {
          emit(batch)
          batch.length = 0
        }
        state.set(batch)
      },
    }),
  )
  assert.equal(await fixture.send('l:a:x:1 l:a:y:2'), 'a=x,y@2')
})

test('a timer set at the end of a bounded run is deferred until more input arrives if it is later than all existing timers', async () => {
  const fixture = new AppFixture((app) =>
    app.stream(LEFT).process<null, string>('stages', {
      onRecord: (_, { timers }) => void timers.after(10),
      onTimer({ timestampMs, timers, emit }) {
        emit('fired')
        if (timestampMs < 100) timers.after(100)
      },
    }),
  )
  await fixture.send('l:a:x:1')
  assert.equal(await fixture.end(), 'a=fired@11')
  assert.equal(await fixture.end(), '')
  await fixture.send('l:b:x:95')
  assert.equal(await fixture.end(), 'b=fired@105 a=fired@111')
})
