import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { StallingProcess } from '@ottla/base/testing/stalling-process.ts'
import { openClient } from '@ottla/client'
import { Producer } from '@ottla/client/producer'
import { StreamsApp } from '../index.ts'
import { COUNTS, RuntimeFixture, WORDS } from '../testing/runtime-fixture.ts'

for (const kind of ['plain', 'async'] as const) {
  test(`synchronous work below the session timeout runs once, and the tasks take turns (${kind} function)`, () =>
    RuntimeFixture.run(async (fixture) => {
      const { time, network } = fixture.broker
      network.delay('app', 'broker', () => 1)
      const process = new StallingProcess(time, network.join('app'))
      const ports = { network: process.network, clock: process, timers: process, random: seededRandom(2) }
      await using client = await openClient({ bootstrap: 'broker:9092', ports })
      await using producer = new Producer(fixture.client)
      const words = [...'abcdefgh']
      const records = words.map((word, index) => ({ partition: index >> 2, key: word, value: word }))
      await producer.sendBatch(WORDS.name, records)
      const handled: string[] = []
      const render = (word: string): string => {
        handled.push(word)
        process.stall(8000)
        return word
      }
      const app = new StreamsApp({ id: 'app' })
      const source = app.stream(WORDS)
      if (kind === 'plain') source.map(render).to(COUNTS)
      else source.map(async (word) => render(word)).to(COUNTS)
      await app.run({ ...fixture.options(), kafka: { client: async () => client }, until: 'end' })
      assert.deepEqual(handled.toSorted(), words)
      assert.ok(handled.indexOf('b') < 5 && handled.indexOf('f') < 5, `${handled}`)
      assert.equal((await fixture.output()).length, 8)
      assert.deepEqual(
        fixture.events.filter(({ level }) => level !== 'info'),
        [],
      )
    }))
}

test('a process that loses the CPU briefly, as under a limit, goes on processing while it commits', () =>
  RuntimeFixture.run(async (fixture) => {
    const { time, network } = fixture.broker
    network.delay('app', 'broker', () => 100)
    const process = new StallingProcess(time, network.join('app'))
    const ports = { network: process.network, clock: process, timers: process, random: seededRandom(2) }
    await using client = await openClient({ bootstrap: 'broker:9092', ports })
    await using producer = new Producer(fixture.client)
    await producer.sendBatch(WORDS.name, Array(5).fill({ partition: 0, key: 'a', value: 'a' }))
    const beganMs: number[] = []
    const render = (word: string): string => {
      beganMs.push(process.monotonicMs())
      process.stall(120)
      return word
    }
    const app = new StreamsApp({ id: 'app' })
    app.stream(WORDS).map(render).to(COUNTS)
    await app.run({ ...fixture.options(), kafka: { client: async () => client }, until: 'end' })
    assert.ok(beganMs.length === 5 && beganMs[4]! - beganMs[0]! < 500, `${beganMs}`)
  }))
