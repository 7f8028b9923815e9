/**
 * A program of release 0.3.0 may handle each type of event exhaustively. The type check fails if one of these unions
 * gains a member, and the tests show that later warnings reach the user as process warnings instead.
 */
import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { type TestContext, test } from 'node:test'
import { StreamsApp, type StreamsEvent, type TaskEvent, tumbling } from '@ottla/streams'
import { RuntimeFixture, WORDS } from '@ottla/streams/testing/runtime-fixture.ts'
import { Broker } from './broker.ts'
import { type ClientEvent, Kafka } from './index.ts'

const CLIENT_EVENTS = [
  ...(['connected', 'connection-failed', 'connection-lost', 'throttled', 'send-retried', 'send-repeated'] as const),
  ...(['offset-reset', 'assigned', 'revoked', 'lost', 'commit-failed', 'record-released', 'job-dead'] as const),
  ...(['queue-failed', 'topic-denied', 'consumer-failed'] as const),
]
const TASK_EVENTS = ['late', 'undecodable', 'skipped', 'future', 'failed', 'stalled', 'mispartitioned'] as const
const STREAMS_EVENTS = [
  ...TASK_EVENTS,
  ...(['assigned', 'restoring', 'restored', 'rolled-back', 'retrying', 'copy-discarded', 'unused-topic'] as const),
  ...(['recreated-topic', 'waiting', 'past-retention'] as const),
]

type None<Unhandled extends never> = Unhandled
export type Unhandled = [
  None<Exclude<ClientEvent['type'], (typeof CLIENT_EVENTS)[number]>>,
  None<Exclude<StreamsEvent['type'], (typeof STREAMS_EVENTS)[number]>>,
  None<Exclude<TaskEvent['type'], (typeof TASK_EVENTS)[number]>>,
]

/** Collects the process warnings, instead of printing them, until the test ends. */
function warningsOf(t: TestContext): string[] {
  const warnings: string[] = []
  t.mock.method(process, 'emitWarning', (message: string, type: string, code: string) => {
    if (type === 'OttlaWarning') warnings.push(`${code} ${message}`)
  })
  return warnings
}

test('a client with a listener reports an ignored option as a process warning, and not as an event', async (t) => {
  const warnings = warningsOf(t)
  const types = new Set<string>()
  const onEvent = (event: unknown): void => void types.add((event as ClientEvent).type)
  subscribe('ottla:client', onEvent)
  t.after(() => unsubscribe('ottla:client', onEvent))
  await using broker = await Broker.start({ storage: 'memory', port: 0 })
  await using kafka = new Kafka({ brokers: broker.bootstrap, onEvent })
  const record = { value: 'v', timestamp: '5' }
  for (const _ of [1, 2]) await kafka.send('t', record)
  assert.deepEqual(warnings, [
    'OTTLA_IGNORED_OPTION A record ignores the option "timestamp": did you mean "timestampMs"?',
  ])
  assert.ok(types.has('connected'))
  assert.deepEqual([...types.difference(new Set(CLIENT_EVENTS))], [])
  assert.deepEqual(Object.keys((await kafka.client()).metrics().eventCounts), CLIENT_EVENTS)
})

test('a streams application with a listener reports an ignored option and a quiet input as process warnings', (t) =>
  RuntimeFixture.run(
    async (fixture) => {
      const warnings = warningsOf(t)
      const app = new StreamsApp({ id: 'app' })
      app
        .stream(WORDS)
        .groupByKey()
        .window(tumbling('1s', { grace: 0 }))
        .count('counts')
        .final()
        .forEach(() => {})
      await fixture.send(['a'])
      const { warn: _, ...options } = fixture.options()
      await using running = await app.start({
        ...options,
        commitIntervalMs: 5000,
        topicConfigs: { 'retention.ms': '5' },
      })
      await fixture.broker.time.sleep(370_000)
      await running.close()
      assert.equal(warnings.length, 2, warnings.join('\n'))
      assert.match(warnings[0]!, /^OTTLA_IGNORED_OPTION app: "retention.ms" in "topicConfigs"/)
      assert.match(warnings[1]!, /^OTTLA_NO_LATER_RECORDS app: A window or timer of "counts" is overdue/)
      const types = new Set<string>(fixture.events.map(({ type }) => type))
      assert.ok(types.has('assigned'))
      assert.deepEqual([...types.difference(new Set(STREAMS_EVENTS))], [])
    },
    { withinMs: 500_000 },
  ))
