/**
 * Clients (Ottla's and librdkafka) that continuously produce to and consume from a secured cluster during faults, and
 * the verification of their records.
 */
import assert from 'node:assert/strict'
import { systemClock } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { untilIsr } from '../../support/broker-cluster.ts'
import type { CertificateAuthority } from '../../support/certificates.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { storedIn } from '../hosts/result.ts'
import { STEADY_KINDS, SteadyClient } from '../hosts/steady-client.ts'
import { longestGapMs, skips, tallyOf, undelivered } from '../hosts/tally.ts'
import { BROKER_IDS, type SecurityFixture } from './security-fixture.ts'

const PARTITIONS = [0, 1]
/** A client whose last acknowledgement is older than this is considered stalled. */
const FLOWING_MS = 500

interface Topics {
  /** The partitions of each client's topic. */
  readonly partitions: readonly number[]
  /** Resolves when each partition has a full ISR. */
  readonly untilInSync: () => Promise<void>
}

export class SteadyLoad implements AsyncDisposable {
  readonly #topics: Topics
  readonly #clients: readonly SteadyClient[]

  /** Resolves when the records of every client are acknowledged. `trusted` are the CAs that the clients trust. */
  static async start(
    cluster: SecurityFixture,
    { client, trusted }: { client: Client; trusted: readonly CertificateAuthority[] },
  ): Promise<SteadyLoad> {
    await using starting = new AsyncDisposableStack()
    const clients: SteadyClient[] = []
    for (const kind of STEADY_KINDS.filter(({ readsAssigned }) => readsAssigned)) {
      const topic = `of-${kind.name}`
      const credentials = await cluster.admit(client, { user: kind.name, topic, trusted })
      const place = { bootstrap: cluster.bootstrap, topic, partitions: PARTITIONS.length }
      clients.push(starting.use(new SteadyClient(kind, { ...place, credentials })))
    }
    const untilInSync = async (): Promise<void> => {
      for (const { topic } of clients) await untilIsr(client, topic, BROKER_IDS)
    }
    const load = new SteadyLoad(clients, { partitions: PARTITIONS, untilInSync })
    await load.flows()
    // From here on, the load owns the clients.
    starting.move()
    return load
  }

  constructor(clients: readonly SteadyClient[], topics: Topics) {
    this.#topics = topics
    this.#clients = clients
  }

  /** Resolves when every partition has a full ISR and is receiving writes. */
  async flows(): Promise<void> {
    await this.#topics.untilInSync()
    await waitUntil('acknowledgements to every client in every partition', async () => {
      const sinceMs = systemClock.wallMs() - FLOWING_MS
      const missing = this.#clients.flatMap(({ topic, acked, failures }) =>
        this.#topics.partitions
          .filter((index) => !acked.some(({ partition, atMs }) => partition === index && atMs >= sinceMs))
          .map((index) => `${topic}-${index} (${failures.slice(-2).join('; ')})`),
      )
      return missing.length === 0 ? { found: true } : { missing: missing.join(', ') }
    })
  }

  /** Performs an action on the cluster. Returns the longest time without an acknowledgement, by client. */
  async during(act: () => Promise<void>): Promise<Record<string, number>> {
    const fromMs = systemClock.wallMs()
    await act()
    await this.flows()
    const untilMs = systemClock.wallMs()
    const gapOf = ({ acked }: SteadyClient, index: number): number => {
      const times = acked.filter(({ partition }) => partition === index).map(({ atMs }) => atMs)
      return longestGapMs(times, { fromMs, untilMs })
    }
    const gaps = this.#clients.map((one) => [
      one.kind.name,
      Math.max(...this.#topics.partitions.map((index) => gapOf(one, index))),
    ])
    return Object.fromEntries(gaps)
  }

  /**
   * Stops the producers. Fails if an acknowledged record is lost, duplicated, misplaced or not consumed. Returns the
   * number of records.
   */
  async finish(client: Client): Promise<number> {
    await Promise.all(this.#clients.map((one) => one.finish()))
    for (const one of this.#clients) {
      assert.deepEqual(one.failures, [], `${one.kind.name} must report no failures`)
      for (const partition of this.#topics.partitions) await checkPartition(client, { one, partition })
    }
    return this.#clients.reduce((sum, { acked }) => sum + acked.length, 0)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#clients.map((one) => one[Symbol.asyncDispose]()))
  }
}

async function checkPartition(
  client: Client,
  { one, partition }: { one: SteadyClient; partition: number },
): Promise<void> {
  const place = { topic: one.topic, partition }
  const stored = await storedIn(client, place)
  const acked = one.acked.filter((seen) => seen.partition === partition)
  const read = () => one.read.filter((seen) => seen.partition === partition)
  await waitUntil(`the reader of ${one.topic}-${partition} at its end`, async () => {
    const left = undelivered(stored, read())
    return left === 0 ? { found: true } : { missing: `${left} records are unread` }
  })
  const tally = { ...tallyOf({ acked, stored, delivered: read() }), skipped: skips(read()) }
  assert.deepEqual(tally, { lost: 0, twice: 0, reordered: 0, misplaced: 0, skipped: 0 }, JSON.stringify(place))
}
