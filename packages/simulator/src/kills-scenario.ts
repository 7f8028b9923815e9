/**
 * A broker is killed during its fsyncs, restarts, acknowledges more records, and then loses power. The killed process
 * leaves files and directory entries that the next one can read, but that are not durable. Only the power failure shows
 * whether that process has fsynced them. Each partition has one replica, so that no other can hide a loss.
 */
import { isDeepStrictEqual } from 'node:util'
import { getOrInsert } from '@ottla/base'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { SimulatedCluster } from './cluster.ts'
import { committedLog } from './final-checks.ts'
import type { Scenario } from './search/scenario.ts'
import type { Trial } from './search/trial.ts'

const VICTIM = 2
const ROUNDS = 4
const PARTITIONS = [0, 1]

export const KILLS_SCENARIO: Scenario = {
  name: 'kills',
  summary: 'a broker is killed during its fsyncs, and loses power after its restart',
  faultsMs: 0,
  expected: [],
  knownFaults: [],
  run: async (trial) => {
    const hasJournal = trial.has('journal')
    const cluster = await SimulatedCluster.start({ seed: trial.seed, trial, brokers: 2, hasJournal: () => hasJournal })
    const anomalies = await runRounds(trial, cluster)
    if (anomalies.length === 0) await cluster[Symbol.asyncDispose]()
    return anomalies
  },
}

async function runRounds(trial: Trial, cluster: SimulatedCluster): Promise<string[]> {
  const { time } = cluster
  const random = trial.random('kills')
  const client = await cluster.client()
  const producer = new Producer(client)
  /** The values that each partition of a topic must have. */
  const sent = new Map<string, string[]>()
  const send = (topic: string, value: string): Promise<unknown> => {
    getOrInsert(sent, topic, () => []).push(value)
    return Promise.all(PARTITIONS.map((partition) => producer.send(topic, { partition, value: Buffer.from(value) })))
  }
  const restart = async ({ power }: { power: boolean }): Promise<void> => {
    trial.log(`broker ${VICTIM} ${power ? 'loses its power' : 'is killed'}`)
    trial.count(power ? 'power loss' : 'crash')
    cluster.crashBroker(VICTIM, { power })
    cluster.disk(VICTIM).releaseSyncs()
    await cluster.startBroker(VICTIM)
  }
  for (let round = 0; round < ROUNDS; round++) {
    const name = `topic${round}`
    cluster.disk(VICTIM).holdSyncs()
    // The next process finds these batches in its files, and acknowledges their retries without writing them again.
    const retried = [...sent.keys()].map((topic) => send(topic, `before kill ${round}`))
    const creating = createTopics(client, [{ name, assignments: PARTITIONS.map(() => [VICTIM]) }])
    await time.run(100 + random.below(200))
    await restart({ power: false })
    await time.until(Promise.all([creating, ...retried]))
    await time.until(send(name, `after kill ${round}`))
    await restart({ power: true })
    for (const [topic, values] of sent) {
      // A log that has acknowledged a record has finished its recovery.
      await time.until(send(topic, `after power failure ${round}`))
      for (const partition of PARTITIONS) {
        const saved = committedLog(cluster, { topic, partition }, VICTIM).records.map(({ value }) => value)
        if (!isDeepStrictEqual(saved, values))
          return [`lost: ${topic}-${partition} has [${saved}], but [${values}] were acknowledged`]
      }
    }
  }
  await time.until(producer[Symbol.asyncDispose]())
  return []
}
