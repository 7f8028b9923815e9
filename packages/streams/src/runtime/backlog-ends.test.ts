/** The search for the end of a backlog. No task runs: each case writes the records and commits the offsets itself. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { alterGroupOffsets, deleteRecords } from '@ottla/client/admin'
import { partitionKey } from '@ottla/client/consumer'
import { Producer } from '@ottla/client/producer'
import { StreamsApp } from '../index.ts'
import { RuntimeFixture, WORDS } from '../testing/runtime-fixture.ts'
import { BacklogEnds } from './backlog-ends.ts'
import { InstanceContext } from './context.ts'
import { prepareLayout } from './layout.ts'
import { settingsOf } from './options.ts'

/** The records flow from each topic to the next. */
const TOPICS: Record<string, string> = { s: WORDS.name, a: 'app-a-repartition', b: 'app-b-repartition' }

interface Case {
  /** Each step has an action and a partition. `write` adds one record, and `commit` and `delete` take an offset. */
  readonly steps: string
  /** The result of each request after the last step. Infinity while it is not found. */
  readonly ends: readonly number[]
  /** Where a bounded run stops in each partition of the source. */
  readonly bound?: number
}

const CASES: Record<string, Case> = {
  'a source partition ends where it ended at the request': {
    steps: 'write s0, request s0, request s1, write s0, request s0',
    ends: [1, 0, 2],
  },
  'an empty source needs no commit': { steps: 'request b0', ends: [0] },
  'deleted records need no commit': { steps: 'write s0, delete s0 1, request a0', ends: [0] },
  'a repartition needs the last record of its source': {
    steps: 'write s0, write s0, request a0, commit s0 1',
    ends: [Infinity],
  },
  'a repartition needs each partition of its source': {
    steps: 'write s0, write s1, request a0, commit s0 1',
    ends: [Infinity],
  },
  'a repartition ends after the results of the backlog': {
    steps: 'write s1, request a0, request a1, write a0, commit s1 1',
    ends: [1, 0],
  },
  'a later record counts only for later requests': {
    steps: 'write s0, request a0, write s0, request a0, request a0, commit s0 1',
    ends: [0, Infinity, Infinity],
  },
  'the end stays until the source has a new record': {
    steps: 'request a0, write a0, request a0, write s1, commit s1 1, request a0',
    ends: [0, 0, 1],
  },
  'a second repartition needs the commit of the first': {
    steps: 'write s0, request b0, write a1, commit s0 1',
    ends: [Infinity],
  },
  'a second repartition ends after both commits': {
    steps: 'write s0, request b0, write a1, commit s0 1, write b0, commit a1 1',
    ends: [1],
  },
  'a bounded run needs no record after its end': { steps: 'write s0, request s0, request a0', bound: 0, ends: [0, 0] },
}

for (const [rule, { steps, ends, bound }] of Object.entries(CASES))
  test(rule, () =>
    RuntimeFixture.run(async (fixture) => {
      const { client } = fixture
      const app = new StreamsApp({ id: 'app' })
      app.stream(WORDS).repartition('a').repartition('b').toTable('t')
      const context = new InstanceContext(client, { topology: app.compile(), settings: settingsOf(fixture.options()) })
      const layout = await prepareLayout(context, new AbortController().signal)
      const sources = [0, 1].map((partition) => partitionKey({ topic: WORDS.name, partition }))
      const sourceEnds = bound === undefined ? undefined : new Map(sources.map((key) => [key, bound]))
      const errors: unknown[] = []
      const search = new BacklogEnds(context, { layout, sourceEnds, wake() {}, fail: (error) => errors.push(error) })
      await using producer = new Producer(client)
      const requests = []
      for (const step of steps.split(', ')) {
        const [action, place, offset] = step.split(' ') as [string, string, string?]
        const at = { topic: TOPICS[place[0]!]!, partition: Number(place[1]) }
        if (action === 'request') requests.push(search.request(at.topic, at.partition))
        else if (action === 'write') await producer.send(at.topic, { partition: at.partition, value: 'x' })
        else if (action === 'delete') await deleteRecords(client, [{ ...at, beforeOffset: Number(offset) }])
        else await alterGroupOffsets(client, 'app', { offsets: [{ ...at, offset: Number(offset) }] })
        await fixture.broker.time.sleep(500)
      }
      search.close()
      await fixture.broker.time.sleep(500)
      assert.deepEqual([requests.map(({ offset }) => offset), errors], [ends, []])
    }),
  )
