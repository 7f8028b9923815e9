/**
 * Replaces each version of an application with each other version, while its repartition topics have unprocessed
 * records. All versions deliver each record once, so a change must be rejected, or must neither lose nor duplicate a
 * record.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formats, TypedTopic } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { type Stream, StreamsApp, StreamsError } from '../index.ts'
import { COUNTS, RuntimeFixture } from '../testing/runtime-fixture.ts'

type Rows = Stream<string | null, string>

const KEYS = [...'abcd']
const ROWS = new TypedTopic('rows', { key: formats.json<string>(), value: formats.text })
const TEXTS = new TypedTopic('texts', { value: formats.text })

const rekey = (rows: Rows): Rows => rows.keyBy((_, { key }) => key)
const relay = (rows: Rows): Rows => rows.process<string, string>('relay', { onRecord: (row, { emit }) => emit(row) })

/** Each version returns the stream that is delivered. */
const VERSIONS: Record<string, (rows: Rows, app: StreamsApp) => Rows> = {
  direct: (rows) => rows,
  merged: (rows, app) => rows.merge(app.stream(TEXTS)),
  repartitioned: (rows) => rows.repartition('moved'),
  'beside a repartition'(rows) {
    rows.repartition('moved')
    return rows
  },
  relayed: (rows) => relay(rekey(rows)),
  'beside a relay'(rows) {
    relay(rekey(rows))
    return rekey(rows)
  },
  'relayed, then repartitioned': (rows) => relay(rekey(rows)).repartition('moved'),
}

/** Each receiver emits `key=n` for the nth record of a key, whose value is also n. */
const RECEIVERS: Record<string, (rows: Rows, handled: string[]) => unknown> = {
  'a state': (rows) => rows.groupByKey().count('totals').updates().map(String).to(COUNTS),
  'a handler': (rows, handled) => rows.forEach((row, { key }) => void handled.push(`${key}=${row}`)),
}

/**
 * Returns "." if the change is accepted and correct, "r" if it is rejected and can be undone, and "W" if the output is
 * wrong.
 */
async function upgrade(from: string, to: string, receiver: string): Promise<string> {
  let outcome = '.'
  await RuntimeFixture.run(async (fixture) => {
    await createTopics(
      fixture.client,
      [ROWS, TEXTS].map(({ name }) => ({ name, partitions: 2 })),
    )
    const handled: string[] = []
    const appOf = (version: string): StreamsApp => {
      const app = new StreamsApp({ id: 'app' })
      RECEIVERS[receiver]!(VERSIONS[version]!(app.stream(ROWS), app), handled)
      return app
    }
    const finish = (version: string) => appOf(version).run({ ...fixture.options(), until: 'end' })
    await using producer = new Producer(fixture.client)
    const send = (value: string) =>
      producer.sendBatch(
        ROWS.name,
        KEYS.map((key) => ({ key: JSON.stringify(key), value })),
      )
    // An instance that commits only when it stops moves each record across one repartition. Two of them fill two
    // consecutive topics.
    for (const value of ['1', '2']) {
      await using running = await appOf(from).start({ ...fixture.options(), commitIntervalMs: 60_000 })
      await send(value)
      await fixture.until(() => running.metrics().processedRecords === KEYS.length)
    }
    const output = async () => [...handled, ...(await fixture.output())].sort()
    // This verifies that the setup leaves records unprocessed.
    if (from === 'repartitioned') assert.equal((await output()).length, KEYS.length)
    await send('3')
    await finish(to).catch((error: unknown) => {
      if (!(error instanceof StreamsError && error.code === 'incompatible-state')) throw error
      outcome = 'r'
      return finish(from)
    })
    if (String(await output()) !== String(KEYS.flatMap((key) => [1, 2, 3].map((n) => `${key}=${n}`)))) outcome = 'W'
  })
  return outcome
}

/** For each receiver, a row for each old version, with a column for each new version. */
const OUTCOMES: Record<string, string[]> = {
  'a state': ['.rr.rrr', 'r.rrr.r', 'rr.rrrr', '.rr.rrr', 'rrrr.r.', 'r.rrr.r', 'rrrrrr.'],
  'a handler': ['.......', '.......', 'rr.rrr.', '..r.rrr', 'rrrr.r.', '..rrr.r', 'rrrrrr.'],
}

for (const receiver of Object.keys(RECEIVERS)) {
  test(`a changed topology is rejected, or delivers each unprocessed record once to ${receiver}`, async () => {
    const rows: string[] = []
    for (const from of Object.keys(VERSIONS)) {
      let row = ''
      for (const to of Object.keys(VERSIONS)) row += await upgrade(from, to, receiver)
      rows.push(row)
    }
    assert.deepEqual(rows, OUTCOMES[receiver])
  })
}
