/**
 * A copy of the cluster runs beside it on the same bucket, as when a backup is started for a test. Its users produce, delete records and
 * delete topics. None of that excuses a loss in the original.
 */
import { LEASE_PREFIX } from '@ottla/broker/partition/remote/store-lease.ts'
import { deleteRecords, deleteTopics } from '@ottla/client/admin.ts'
import type { Client } from '@ottla/client/client.ts'
import { Producer } from '@ottla/client/producer/producer.ts'
import type { SimulatedCluster } from '../cluster.ts'
import type { FaultHost } from '../faults/fault.ts'
import { Bucket } from './bucket.ts'

/** The age of the snapshot when the copy starts. */
const AGE_MS_MAX = 3000
const ACTION_PAUSE_MS_MAX = 1000
const POLL_MS = 250
/** Once the lease expires, the original counts as stopped, and the copy as its restore (docs/storage.md). The copy ends before that. */
const MARGIN_MS = 3 * POLL_MS
const REQUEST = { timeoutMs: 2000 }

export class ClusterCopy {
  readonly #host: FaultHost
  readonly #random: FaultHost['random']
  readonly #copy: SimulatedCluster
  #lease = { content: '', sinceMs: Number.NEGATIVE_INFINITY }
  #isEnded = false

  /** Takes the snapshot. The copy ends with the faults. */
  constructor(host: FaultHost) {
    this.#host = host
    this.#random = host.random
    this.#copy = host.cluster.copy('copy')
    host.atTheEnd(() => this.#end())
  }

  /** Resolves when the copy has ended. */
  async run(onStarted: () => void): Promise<void> {
    const { time } = this.#copy
    await time.sleep(this.#random.below(AGE_MS_MAX))
    while (!this.#isEnded && (await this.#readLease()) === '') await time.sleep(POLL_MS)
    if (this.#isEnded) return
    for (const id of this.#copy.ids) this.#copy.launchBroker(id).catch(() => undefined)
    onStarted()
    void this.#use()
    while (!this.#isEnded) {
      const durationMs = Number(/"durationMs":(\d+)/.exec(await this.#readLease())?.[1] ?? 0)
      if (time.monotonicMs() - this.#lease.sinceMs >= durationMs - MARGIN_MS) this.#end()
      await time.sleep(POLL_MS)
    }
  }

  /** Empty if there is none. */
  async #readLease(): Promise<string> {
    const { cluster } = this.#host
    const content = [...(await new Bucket(cluster).copy(LEASE_PREFIX)).values()].join()
    if (content !== this.#lease.content) this.#lease = { content, sinceMs: cluster.time.monotonicMs() }
    return content
  }

  async #use(): Promise<void> {
    const { time, clients } = this.#copy
    while (!this.#isEnded && this.#copy.ids.some((id) => this.#copy.serving(id) === null)) await time.sleep(POLL_MS)
    await using client = this.#isEnded ? null : await clients.open({ isSteady: true }).client.catch(() => null)
    while (client !== null && !this.#isEnded) {
      await this.#act(client).catch(() => undefined)
      await time.sleep(this.#random.below(ACTION_PAUSE_MS_MAX))
    }
  }

  async #act(client: Client): Promise<void> {
    const names = [...this.#copy.image.topicsByName.keys()].filter((name) => !name.startsWith('__'))
    if (names.length === 0) return
    const topic = names[this.#random.below(names.length)]!
    const action = this.#random.below(6)
    if (action === 0) await deleteTopics(client, [topic], REQUEST)
    else if (action <= 2) await deleteRecords(client, [{ topic, partition: 0, beforeOffset: -1 }], REQUEST)
    else {
      await using producer = new Producer(client, { requestTimeoutMs: 1000, deliveryTimeoutMs: 2000 })
      for (let count = 0; count < 3; count++)
        await producer.send(topic, { partition: 0, key: 'copy', value: 'copy'.repeat(300) })
    }
  }

  #end(): void {
    const running = this.#copy.ids.filter((id) => this.#copy.isRunning(id))
    this.#isEnded = true
    for (const id of running) this.#copy.crashBroker(id, { power: false })
    if (running.length > 0) this.#host.log('the copy of the cluster ends')
  }
}
