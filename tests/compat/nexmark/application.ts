/**
 * One instance of `ottla/streams`, which runs until it is killed. Arguments: a query or `state`, the brokers, the
 * application id, the input topic, the state directory, and the commit interval in ms. It writes to the topic
 * `ID-results`.
 *
 * `state` appends each value to its key's state, emits the states that end in a question mark, and prints its role
 * twice a second.
 */
import { formats, TypedTopic } from '@ottla/client'
import { Kafka } from '@ottla/client/kafka'
import { StreamsApp, type StreamsMetrics } from '@ottla/streams'
import type { Event } from './events.ts'
import { QUERIES, type QueryName } from './queries.ts'

type Arguments = [QueryName | 'state', string, string, string, string, string]
const [query, brokers, id, input, stateDirectory, commitIntervalMs] = process.argv.slice(2) as Arguments

function roleOf({ tasks: [task] }: StreamsMetrics): string {
  if (task?.status === 'running') return 'active'
  // A changelog ends with a transaction marker.
  const isCurrent = task?.partitions.every(({ offset, endOffset }) => endOffset > 0 && endOffset - offset <= 2)
  return task?.status === 'standby' && isCurrent ? 'standby' : 'waiting'
}

const app = new StreamsApp({ id, idle: 'never' })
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

await using kafka = new Kafka({ brokers })
const running = await app.start({
  kafka,
  stateDirectory,
  commitIntervalMs: Number(commitIntervalMs),
  standbys: query === 'state' ? 1 : 0,
  sessionTimeoutMs: 6_000,
})
if (query === 'state') setInterval(() => console.log(roleOf(running.metrics())), 500).unref()
await running.closed
