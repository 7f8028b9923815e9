/**
 * Topics are deleted, recreated and moved while broker 3 is down. When it returns, it must end up with the directories
 * of a broker that was up. But if the metadata or its files were restored, or an election was unclean, its copies may
 * be the only ones, and it must preserve them.
 */

import type { Random } from '@ottla/base'
import { recover } from '@ottla/broker/recovery'
import type { Client } from '@ottla/client'
import {
  alterPartitionReassignments,
  createTopics,
  deleteTopics,
  describeStrays,
  electLeaders,
  removeStrays,
} from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { StoreView } from '@ottla/metadata/memory'
import { SimulatedCluster } from './cluster.ts'
import { DATA_DIRECTORY } from './machine.ts'
import type { Scenario } from './search/scenario.ts'
import type { Trial } from './search/trial.ts'

const SETTINGS = { 'broker.session.timeout.ms': '3000', 'log.segment.delete.delay.ms': '500' }
const AWAY = 3
/** Longer than it takes to rejoin the ISR, to check the strays, and to remove them. */
const REST_MS = 8_000

export const STRAYS_SCENARIO: Scenario = {
  name: 'strays',
  summary: 'topics are deleted and moved while a broker is down, also after restored metadata or an unclean election',
  faultsMs: 0,
  expected: [],
  knownFaults: [],
  run: async (trial) => {
    const cluster = await SimulatedCluster.start({ seed: trial.seed, trial, settings: SETTINGS })
    const anomalies = await new StraysRun(trial, cluster).run()
    if (anomalies.length === 0) await cluster[Symbol.asyncDispose]()
    return anomalies
  },
}

class StraysRun {
  readonly #trial: Trial
  readonly #cluster: SimulatedCluster
  readonly #random: Random
  readonly #anomalies: string[] = []
  /** The topics of which broker 3 has records that no replica has. */
  readonly #lastCopies: string[] = []

  constructor(trial: Trial, cluster: SimulatedCluster) {
    this.#trial = trial
    this.#cluster = cluster
    this.#random = trial.random('strays')
  }

  async run(): Promise<string[]> {
    const loss = this.#trial.pick('loss', ['none', 'restore', 'unclean election', 'backup'])
    if (loss === 'restore') await this.#restore()
    if (loss === 'unclean election') await this.#electUncleanly()
    if (loss === 'backup') await this.#restoreBackup()
    await this.#check()
    // A loss in the past must not keep later strays.
    if (this.#anomalies.length === 0) await this.#changeWhileAway()
    if (this.#anomalies.length === 0) await this.#removeByRequest()
    return this.#anomalies
  }

  /**
   * The metadata goes back to before broker 3 received its records, and the recovery gives up the brokers that know
   * better.
   */
  async #restore(): Promise<void> {
    const cluster = this.#cluster
    const { time } = cluster
    await this.#create('returned', [2])
    const restore = cluster.snapshotMetadata()
    await time.run(500)
    cluster.crashBroker(1, { power: false })
    await time.run(REST_MS)
    await this.#move('returned', [AWAY])
    await this.#create('forgotten', [AWAY])
    this.#lastCopies.push('forgotten', 'returned')
    await time.run(REST_MS)
    for (const id of [2, AWAY]) await cluster.stopBroker(id)
    this.#trial.log('the metadata store is restored, and recovered without brokers 2 and 3')
    restore({ isBumped: this.#random.below(2) === 0 })
    const { signal } = new AbortController()
    const options = { store: new StoreView(cluster.store), clock: time, timers: time, random: this.#random, signal }
    await cluster.startBroker(1)
    await time.until(recover({ ...options, without: [2, AWAY], force: true, waitMs: 60_000 }))
    for (const id of [2, AWAY]) await cluster.startBroker(id)
  }

  /** A topic is deleted by mistake, and an operator brings back its directory or the whole disk. */
  async #restoreBackup(): Promise<void> {
    const cluster = this.#cluster
    await this.#create('mistaken', [AWAY])
    this.#lastCopies.push('mistaken')
    await cluster.stopBroker(AWAY)
    cluster.copyData(AWAY)
    const path = `${DATA_DIRECTORY}/mistaken-0`
    const disk = cluster.disk(AWAY)
    const files = disk.list(path).map(({ name }) => ({ name, bytes: disk.readFile(`${path}/${name}`)! }))
    const seesDeletion = this.#trial.has('sees-deletion')
    if (seesDeletion) await cluster.startBroker(AWAY)
    else await cluster.time.run(REST_MS)
    await this.#accepted((client) => deleteTopics(client, ['mistaken']))
    await cluster.time.run(REST_MS)
    if (seesDeletion) await cluster.stopBroker(AWAY)
    if (seesDeletion && this.#trial.has('whole-disk')) cluster.replaceDisk(AWAY, { isRestored: true })
    else {
      disk.makeDirectory(path)
      for (const { name, bytes } of files) disk.replaceFile(`${path}/${name}`, bytes)
    }
    await cluster.startBroker(AWAY)
  }

  async #electUncleanly(): Promise<void> {
    await this.#create('bypassed', [AWAY])
    this.#lastCopies.push('bypassed')
    const isPaused = this.#trial.has('paused')
    if (isPaused) this.#cluster.pauseBroker(AWAY)
    else await this.#cluster.stopBroker(AWAY)
    await this.#cluster.time.run(REST_MS)
    this.#trial.log('an empty replica replaces the only one')
    const partition = { topic: 'bypassed', partition: 0 }
    await this.#accepted((client) => alterPartitionReassignments(client, [{ ...partition, replicas: [1, 2] }]))
    await this.#accepted((client) => electLeaders(client, 'unclean', { partitions: [partition] }))
    await this.#cluster.time.untilTrue(() => !this.#partitionOf('bypassed').replicas.includes(AWAY))
    if (isPaused) this.#cluster.continueBroker(AWAY)
    else await this.#cluster.startBroker(AWAY)
  }

  async #changeWhileAway(): Promise<void> {
    const cluster = this.#cluster
    for (const name of ['deleted', 'recreated', 'moved', 'unchanged']) await this.#create(name, [1, AWAY])
    const how = this.#trial.pick('absence', ['stops', 'is killed', 'loses power', 'is paused'])
    this.#trial.log(`broker ${AWAY} ${how}`)
    if (how === 'stops') await cluster.stopBroker(AWAY)
    else if (how === 'is paused') cluster.pauseBroker(AWAY)
    else cluster.crashBroker(AWAY, { power: how === 'loses power' })
    await cluster.time.run(REST_MS)
    await this.#accepted((client) => deleteTopics(client, ['deleted', 'recreated']))
    await this.#create('recreated', [1, AWAY])
    await this.#move('moved', [1, 2])
    const isDegraded = this.#trial.has('degraded')
    if (isDegraded) await cluster.stopBroker(2)
    if (how === 'is paused') cluster.continueBroker(AWAY)
    else await cluster.startBroker(AWAY)
    // A crash between storing the metadata and renaming a directory would leave a stray of unknown origin.
    if (how !== 'is paused' && this.#trial.has('second-crash')) {
      await cluster.time.run(this.#random.below(1_000))
      cluster.crashBroker(AWAY, { power: true })
      await cluster.startBroker(AWAY)
    }
    if (isDegraded) {
      await this.#check(['moved'])
      await cluster.startBroker(2)
    }
    await this.#check()
  }

  async #removeByRequest(): Promise<void> {
    const options = { nodeId: AWAY }
    await this.#withClient(async (client) => removeStrays(client, await describeStrays(client, options), options))
    this.#lastCopies.length = 0
    await this.#check()
  }

  /** `awaiting` are the moved topics with a replica that is out of sync. */
  async #check(awaiting: readonly string[] = []): Promise<void> {
    await this.#cluster.time.run(REST_MS)
    const entries = this.#cluster.disk(AWAY).list(DATA_DIRECTORY)
    const unused = entries.filter(({ name }) => /-(stray|delete)$/.test(name)).map(({ name }) => name.split('-')[0]!)
    const expected = [...this.#lastCopies, ...awaiting]
    for (const name of expected.filter((one) => !unused.includes(one)))
      this.#anomalies.push(`removed without proof: the copy of ${name}`)
    for (const name of unused.filter((one) => !expected.includes(one)))
      this.#anomalies.push(`left behind: the copy of ${name}`)
    const shown = await this.#withClient((client) => describeStrays(client, { nodeId: AWAY }))
    if (shown.length !== unused.length)
      this.#anomalies.push(`unseen: ${shown.length} of ${unused.length} strays are listed`)
  }

  async #create(name: string, replicas: readonly number[]): Promise<void> {
    const configs = { 'min.insync.replicas': '1' }
    await this.#accepted((client) => createTopics(client, [{ name, assignments: [replicas], configs }]))
    await this.#cluster.time.run(500)
    await this.#withClient(async (client) => {
      await using producer = new Producer(client)
      await producer.send(name, { partition: 0, value: name })
    })
  }

  async #move(topic: string, replicas: readonly number[]): Promise<void> {
    await this.#accepted((client) => alterPartitionReassignments(client, [{ topic, partition: 0, replicas }]))
    await this.#cluster.time.untilTrue(() => `${this.#partitionOf(topic).replicas}` === `${replicas}`)
  }

  #partitionOf(topic: string) {
    return this.#cluster.image.topicsByName.get(topic)!.partitions[0]!
  }

  async #accepted(request: (client: Client) => Promise<readonly { readonly error: Error | null }[]>): Promise<void> {
    for (const { error } of await this.#withClient(request)) if (error !== null) throw error
  }

  async #withClient<Result>(use: (client: Client) => Promise<Result>): Promise<Result> {
    const client = await this.#cluster.client({ isSteady: true })
    return await this.#cluster.time.until(use(client).finally(() => client[Symbol.asyncDispose]()))
  }
}
