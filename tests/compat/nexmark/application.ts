/**
 * Runs applications of `ottla/streams` in turn, so that later ones find compiled code. The argument is the brokers. A
 * line of standard input starts an application: a query or `state`, the application id, the input topic, the state
 * directory, and the commit interval in ms, separated by tabs. It writes to the topic `ID-results`. The next line stops
 * it, and the program then prints `stopped`.
 *
 * `state` appends each value to its key's state, emits the states that end in a question mark, and prints its role
 * twice a second.
 */
import { createInterface } from 'node:readline'
import { formats, TypedTopic } from '@ottla/client'
import { Kafka } from '@ottla/client/kafka'
import { StreamsApp, type StreamsMetrics } from '@ottla/streams'
import type { Event } from './events.ts'
import { QUERIES, type QueryName } from './queries.ts'

type Arguments = [QueryName | 'state', string, string, string, string]

function roleOf({ tasks: [task] }: StreamsMetrics): string {
  if (task?.status === 'running') return 'active'
  // A changelog ends with a transaction marker.
  const isCurrent = task?.partitions.every(({ offset, endOffset }) => endOffset > 0 && endOffset - offset <= 2)
  return task?.status === 'standby' && isCurrent ? 'standby' : 'waiting'
}

function define([query, id, input]: Arguments): StreamsApp {
  const app = new StreamsApp({ id, partitionWait: 'forever' })
  if (query === 'state') {
    app
      .stream(new TypedTopic(input, { value: formats.text }))
      .groupByKey()
      .reduce('rows', (row, text) => row + text)
      .updates()
      .filter((row) => row!.endsWith('?'))
      .to(new TypedTopic(`${id}-results`, { value: formats.text }))
  } else {
    const events = app.stream(new TypedTopic(input, { value: formats.json<Event>() }))
    QUERIES[query](events).to(new TypedTopic(`${id}-results`, { value: formats.json<unknown>() }))
  }
  return app
}

await using kafka = new Kafka({ brokers: process.argv[2]! })
const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]()
for await (const line of lines) {
  const given = line.split('\t') as Arguments
  const [query, , , stateDirectory, commitIntervalMs] = given
  const running = await define(given).start({
    kafka,
    stateDirectory,
    commitIntervalMs: Number(commitIntervalMs),
    standbys: query === 'state' ? 1 : 0,
    sessionTimeoutMs: 6_000,
  })
  if (query === 'state') setInterval(() => console.log(roleOf(running.metrics())), 500).unref()
  await Promise.race([lines.next(), running.closed])
  await running.close()
  console.log('stopped')
}
