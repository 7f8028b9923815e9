/**
 * One instance of the application of run.ts. Arguments: the brokers, the state directory, and `extended` for the
 * changed topology.
 */
import { Kafka } from '@ottla/client/kafka'
import { acceptingStaleState } from '@ottla/streams/testing/confirmation.ts'
import { faultApplication } from '@ottla/streams/testing/fault-application.ts'

const [brokers, stateDirectory, version] = process.argv.slice(2) as [string, string, string]
const stop = new AbortController()
process.once('SIGTERM', () => stop.abort())
await using kafka = new Kafka({ brokers, waitForBrokersMs: 60_000 })
try {
  // The old version can take over again during the rollout. No output depends on the state that it makes stale.
  await acceptingStaleState((confirmed) =>
    faultApplication({ isExtended: version === 'extended' }).app.run({
      ...confirmed,
      kafka,
      stateDirectory,
      signal: stop.signal,
      standbys: 1,
      sessionTimeoutMs: 3_000,
      transactionTimeoutMs: 5_000,
      cacheBytesMax: 100_000,
      onEvent: ({ type }) => console.log(type),
    }),
  )
} catch (error) {
  if (error !== stop.signal.reason) throw error
}
