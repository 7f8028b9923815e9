import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { BrokerFixture } from '@ottla/broker/testing/broker-fixture.ts'
import { Kafka } from '@ottla/client/kafka'
import { runInMemory } from '../testing/cli-fixture.ts'

const SETTINGS = {
  'advertised.listeners': 'PLAINTEXT://own:9092',
  'transaction.state.log.num.partitions': '1',
  'offsets.topic.num.partitions': '1',
}
const RECORDS = [
  { topic: 'a', partition: 2, value: 'one' },
  { topic: 'b', partition: 0, value: 'two' },
  { topic: 'a', partition: 1, value: null },
]

/** Two groups have failed on every record, and share their dead-letter topic with a record that is no dead letter. */
async function fixture(t: TestContext) {
  t.mock.method(process, 'emitWarning', () => {})
  const broker = await BrokerFixture.start({ settings: SETTINGS, host: 'own' })
  const { time, network } = broker
  const kafka = new Kafka({
    brokers: 'own:9092',
    ports: { network: network.join('shop'), clock: time, timers: time, random: seededRandom(1) },
  })
  t.after(() => time.until(kafka.close()).then(() => broker[Symbol.asyncDispose]()))
  const admin = await time.until(kafka.admin())
  const fill = async (): Promise<void> => {
    await admin.createTopics(['a', 'b', 'dead'].map((name) => ({ name, partitions: 3 })))
    await kafka.send('dead', { key: 'k', value: 'no dead letter' })
    for (const group of ['g', 'other']) {
      const consumer = await kafka.consumer({ group, topics: ['a', 'b'], from: 'beginning' })
      void consumer.forEach(({ offset }) => void assert.ok(offset > 0), {
        deadLetters: { producer: kafka, topic: 'dead' },
      })
      await consumer.ready()
    }
    for (const { topic, ...record } of RECORDS) {
      await kafka.send(topic, { ...record, key: 'k', headers: { tenant: 'north' } })
      await time.sleep(1000)
    }
  }
  await time.until(fill())
  const read = async (topic: string): Promise<string[]> => {
    await time.sleep(100)
    const assignments = [0, 1, 2].map((partition) => ({ topic, partition, from: 'beginning', until: 'end' }) as const)
    const records = await Array.fromAsync((await kafka.reader({ assignments })).records())
    return records
      .filter(({ offset }) => offset > 0)
      .map(({ partition, key, value, headers }) => `${partition} ${key} ${value} ${headers.map((one) => one.key)}`)
      .sort()
  }
  const run = (line: string) => runInMemory(broker, line.split(' '))
  return { admin, time, run, replayedTo: (topic: string) => time.until(read(topic)) }
}

const REPLAY = 'group replay-dead-letters g --topic dead'

test("replays each of a group's dead letters once, as it was, to its partition", async (t) => {
  const { run, replayedTo } = await fixture(t)
  assert.match(
    (await run(`${REPLAY} --dry-run`)).text,
    /\na +1 +1\na +2 +1\nb +0 +1\nWould replay 3 dead letters of g\nSkipped 4 /,
  )
  assert.deepEqual(await replayedTo('a'), [])
  assert.match((await run(`${REPLAY} --count 1`)).text, /Replayed 1 dead letter of g/)
  assert.equal(JSON.parse((await run(`${REPLAY} --json`)).text).replayed, 2)
  assert.deepEqual(await run(REPLAY), { code: 0, text: 'Replayed 0 dead letters of g\n' })
  assert.deepEqual(
    [await replayedTo('a'), await replayedTo('b')],
    [['1 k null tenant', '2 k one tenant'], ['0 k two tenant']],
  )
  assert.match((await run('group replay-dead-letters other --topic dead')).text, /Replayed 3 /)
  assert.equal((await run('group replay-dead-letters g --topic typo')).code, 4)
})

test('stops at a dead letter whose partition is gone, and continues after the remedy that it prints', async (t) => {
  const { run, replayedTo, admin, time } = await fixture(t)
  await time.until(admin.deleteTopics(['b']))
  const { code, text } = await run(REPLAY)
  assert.deepEqual([code, await replayedTo('a')], [4, ['2 k one tenant']])
  assert.equal((await run(/"b-0" does not exist.*: ottla (.*)/.exec(text)![1]!)).code, 0)
  assert.equal((await run(REPLAY)).code, 0)
  assert.deepEqual(await replayedTo('a'), ['1 k null tenant', '2 k one tenant'])
})

test('a dead letter that its topic rejects is named, and repeats no other', async (t) => {
  const { run, replayedTo } = await fixture(t)
  assert.equal((await run('topic alter b --set max.message.bytes=70')).code, 0)
  for (const count of ['1 other', '0 others'])
    assert.match((await run(REPLAY)).text, new RegExp(`dead letter at offset .*, after ${count}: .* reset-offsets`))
  assert.deepEqual(await replayedTo('a'), ['2 k one tenant'])
})
