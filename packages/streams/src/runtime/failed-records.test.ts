/** A record that the broker would reject goes to `failed()`, whereas a fault of the instance stops it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics } from '@ottla/client/admin'
import { type Failed, type Stream, StreamsApp, type StreamsRunOptions } from '../index.ts'
import { textTopic } from '../testing/app-fixture.ts'
import { COUNTS, RuntimeFixture, WORDS } from '../testing/runtime-fixture.ts'
import { StreamsError } from './errors.ts'
import type { StateFile } from './state/state-file.ts'

const OTHER = textTopic('other')

function job(fixture: RuntimeFixture, app: StreamsApp, options: Partial<StreamsRunOptions> = {}) {
  return app.run({ ...fixture.options(), until: 'caught-up', ...options })
}

const LIMIT = { 'max.message.bytes': '2000' }
const large = (word: string): string => (word === 'bad' ? 'x'.repeat(3000) : word)

for (const [what, configs, options, reason] of [
  ['max.message.bytes of a sink', LIMIT, {}, /max.message.bytes is 2000/],
  ['recordBytesMax', {}, { producer: { recordBytesMax: 2000 } }, /recordBytesMax is 2000/],
  ['a compacted sink', { 'cleanup.policy': 'compact' }, {}, /it has no key/],
  ['the timestamp range of a sink', { 'message.timestamp.before.max.ms': '60000' }, {}, /before.max.ms/],
] as const) {
  test(`a record that violates ${what} goes to failed(), and no handler runs twice`, () =>
    RuntimeFixture.run(async (fixture) => {
      await createTopics(fixture.client, [{ name: OTHER.name, configs }])
      const [handled, reasons]: [string[], string[]] = [[], []]
      const appOf = (diverts: boolean): StreamsApp => {
        const app = new StreamsApp({ id: 'app' })
        const words = app.stream(WORDS, {
          time: (word, { timestampMs }) => timestampMs - (word === 'bad' ? 100_000 : 0),
        })
        const sink = words
          .forEach((word) => void handled.push(word))
          .keyBy((word) => (word === 'bad' ? null : word))
          .map(large)
          .to(OTHER)
        if (diverts) sink.failed().forEach((failed) => void reasons.push(failed.reason))
        return app
      }
      await fixture.send(['a', 'bad', 'b'])
      await assert.rejects(job(fixture, appOf(false), options), /consume failed\(\)/)
      handled.length = 0
      for (let run = 0; run < 2; run++) await job(fixture, appOf(true), options)
      assert.deepEqual([handled.sort(), reasons.length], [['a', 'b', 'bad'], 1])
      assert.match(reasons[0]!, reason)
    }))
}

for (const [compression, expected] of [
  ['none', ['bad=app-moved-repartition', 'bad=app-rows-changelog', 'bad=app-states-changelog']],
  ['gzip', []],
] as const) {
  test(`with the compression ${compression}, ${expected.length} internal topics reject a large value, which goes to failed()`, () =>
    RuntimeFixture.run(async (fixture) => {
      const app = new StreamsApp({ id: 'app' })
      const words = app.stream(WORDS).map(large)
      const states = words.process('states', { onRecord: (word, { state }) => state.set(word) })
      for (const step of [words.toTable('rows'), words.repartition('moved'), states])
        step
          .failed()
          .map(({ reason }) => reason.split('"')[1]!)
          .to(COUNTS)
      await fixture.send(['a', 'bad', 'b'])
      await job(fixture, app, { topicConfigs: LIMIT, producer: { compression } })
      assert.deepEqual(await fixture.output(), expected)
    }))
}

type Stateful = (words: Stream<string | null, string>) => { failed(): Stream<string | null, Failed<unknown>> }
const STATEFUL: Record<string, Stateful> = {
  'an aggregation': (words) => words.groupByKey().count('n'),
  distinct: (words) => words.distinct('n'),
  'the list of process': (words) => words.process('n', { onRecord: (word, { list }) => void list('all').push(word) }),
}

for (const [name, define] of Object.entries(STATEFUL)) {
  test(`state that ${name} cannot read stops the instance, and no record goes to failed()`, () =>
    RuntimeFixture.run(async (fixture) => {
      let isDamaged = false
      const app = new StreamsApp({ id: 'app' })
      const words = app.stream(WORDS).map((word, { timestampMs }) => {
        isDamaged = word === 'a' && timestampMs > firstRunMs
        return word
      })
      define(words)
        .failed()
        .map(({ reason }) => reason)
        .to(COUNTS)
      await fixture.send(['a'])
      const firstRunMs = fixture.broker.time.wallMs()
      await job(fixture, app)
      await fixture.send(['a'])
      const options = fixture.options()
      const damaged = (file: StateFile): StateFile => ({
        ...file,
        prepare(sql) {
          const statement = file.prepare(sql)
          const get = (...keys: string[]) => {
            // `process` reads the key's own entry before it calls the handler.
            if (isDamaged && !(name.endsWith('process') && `${keys[0]}`.startsWith('v')))
              throw new StreamsError('state-directory', 'A page is damaged')
            return statement.get(...keys)
          }
          return { ...statement, get: get as typeof statement.get }
        },
      })
      const openStateFile = () => damaged(options.openStateFile!())
      await assert.rejects(job(fixture, app, { openStateFile }), /A page is damaged$/)
      await job(fixture, app, fixture.options('another directory'))
      assert.deepEqual(await fixture.output(), [])
    }))
}
