import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeGroups } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { StreamsApp, tumbling } from '@ottla/streams'
import { COUNTS, RuntimeFixture, WORDS } from '@ottla/streams/testing/runtime-fixture.ts'
import { describeApplication } from './streams-application.ts'

test('the console shows the graph, watermarks, lag and late records of an application, also after a restart', () =>
  RuntimeFixture.run(async (fixture) => {
    const app = new StreamsApp({ id: 'app' })
    const counts = app
      .stream(WORDS, { time: Number })
      .groupBy(() => 'all')
      .window(tumbling(10, { grace: 0 }))
      .count('counts')
    counts.final().map(String).to(COUNTS)
    await using producer = new Producer(fixture.client)
    for (const lateRecords of [2, 4]) {
      await using _running = await app.start(fixture.options())
      for (const partition of [0, 1])
        await producer.sendBatch(
          WORDS.name,
          ['100', '5'].map((value) => ({ partition, value })),
        )
      await fixture.broker.time.sleep(4000)
      const [group] = await describeGroups(fixture.client, ['app'])
      const repartition = 'app-counts-repartition'
      assert.deepEqual(await describeApplication(fixture.client, group!), [
        {
          inputs: [{ topic: 'words', lag: 0, watermarkMs: 100 }],
          operators: ['keyBy', 'repartition'],
          outputs: [repartition],
          lateRecords: 0,
        },
        {
          inputs: [{ topic: repartition, lag: 0, watermarkMs: 100 }],
          operators: ['aggregate counts, tumbling 10 ms', 'map', 'sink'],
          outputs: ['counts'],
          lateRecords,
        },
      ])
    }
  }))
