/**
 * Applications consume a topic as a group, using every consumer option: each consumption API, concurrency, retries,
 * dead letters and transactions. Their handlers and timers seek, pause, commit and leave, while the group rebalances,
 * responses are lost and members are cut off. No faults are injected into the broker: this scenario tests the client.
 */
import type { Random } from '@ottla/base'
import { pause } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { createTopics, listGroupOffsets } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { SimulatedCluster } from '../cluster.ts'
import { committedLog } from '../final-checks.ts'
import type { Scenario } from '../search/scenario.ts'
import type { Trial } from '../search/trial.ts'
import { SETTINGS } from '../topics.ts'
import { type ConsumerSetup, drawSetup, GROUP, INPUT, OUTPUT, PARTITIONS } from './consumer-setup.ts'
import type { ApplicationOptions } from './handler.ts'
import { Ledger } from './ledger.ts'
import { Member } from './member.ts'

const STEP_MS_MAX = 400
const CATCH_UP_MS_MAX = 120_000
/**
 * The durations of outages. The longest exceeds both the session timeout and the delivery timeout of the transactional
 * producers.
 */
const OUTAGES_MS = [200, 1500, 8000] as const

const CUT_OFF_AFTER_MS = 1000
const CUT_OFF_MS = 10_000
/** The backlog keeps a member busy for longer than its session timeout. */
const BACKLOG_WRITES = 30

const BROKER = 'broker-1'
const RESTART_MS = 100

export const CONSUMER_SCENARIO: Scenario = {
  name: 'consumers',
  summary: "the client's consumer with all of its options, whose handlers and timers seek, pause, commit and leave",
  faultsMs: 12_000,
  expected: [
    'seek',
    'pause',
    'leave',
    'dead letter',
    'transaction',
    'partitions lost',
    'handler aborted',
    'fenced',
    'cut off',
  ],
  knownFaults: [],
  run: async (trial) => {
    const { seed, anomalies } = trial
    const cluster = await SimulatedCluster.start({ seed, anomalies, brokers: 1, settings: SETTINGS })
    trial.clock = cluster.time
    return await new ConsumerRun(trial, { cluster, client: await cluster.client({ isSteady: true }) }).run()
  },
}

class ConsumerRun {
  readonly #trial: Trial
  readonly #cluster: SimulatedCluster
  readonly #client: Client
  readonly #random: Random
  readonly #setup: ConsumerSetup
  readonly #ledger: Ledger
  readonly #producer: Producer
  readonly #applications: Application[] = []
  readonly #calm = new AbortController()

  constructor(trial: Trial, { cluster, client }: { cluster: SimulatedCluster; client: Client }) {
    this.#trial = trial
    this.#cluster = cluster
    this.#client = client
    this.#random = trial.random('consumers')
    this.#setup = drawSetup(trial)
    this.#ledger = new Ledger(trial, this.#setup)
    // Use a transactional producer in some runs, so that markers leave gaps in the record offsets.
    this.#producer = new Producer(client, trial.has('markers') ? { transactionalId: 'input' } : {})
  }

  async run(): Promise<string[]> {
    const [{ time }, ledger] = [this.#cluster, this.#ledger]
    const topics = [
      { name: INPUT, partitions: PARTITIONS },
      { name: OUTPUT, partitions: 1 },
    ]
    await time.until(createTopics(this.#client, topics))
    const writeCount = this.#setup.cutsOff ? BACKLOG_WRITES : 4
    for (let count = 0; count < writeCount; count++) await time.until(this.#write())
    await this.#startApplication()
    if (this.#setup.cutsOff) await this.#cutOff()
    for (const endMs = time.monotonicMs() + this.#trial.faultsMs; time.monotonicMs() < endMs;) await this.#step()
    this.#trial.log('no more faults')
    this.#calm.abort()
    await this.#catchUp()
    await time.until(Promise.all(this.#applications.map((application) => application.stop())))
    await time.run(STEP_MS_MAX)
    await this.#checkCommitted()
    await time.until(this.#producer.close())
    await time.until(this.#client[Symbol.asyncDispose]())
    await this.#cluster[Symbol.asyncDispose]()
    ledger.checkOutput(committedLog(this.#cluster, { topic: OUTPUT, partition: 0 }).records.map(({ value }) => value))
    return ledger.anomalies
  }

  async #step(): Promise<void> {
    const [{ time }, random, setup] = [this.#cluster, this.#random, this.#setup]
    await time.run(random.below(STEP_MS_MAX))
    if (random.below(3) === 0) await time.until(this.#write())
    if (setup.hasSecondMember && this.#applications.length === 1 && random.below(10) === 0)
      await this.#startApplication()
    const application = this.#applications[random.below(this.#applications.length)]!
    if (setup.losesResponses && random.below(20) === 0)
      void application.loseResponses(OUTAGES_MS[random.below(OUTAGES_MS.length)]!)
    if (setup.fences && random.below(25) === 0) await time.until(application.fence(this.#client))
    await this.#checkCommitted()
  }

  async #cutOff(): Promise<void> {
    await this.#cluster.time.run(CUT_OFF_AFTER_MS + this.#random.below(STEP_MS_MAX))
    void this.#applications[0]!.cutOff(CUT_OFF_MS)
    await this.#startApplication()
  }

  async #startApplication(): Promise<void> {
    const [cluster, trial] = [this.#cluster, this.#trial]
    const { host, client } = cluster.clients.open()
    const { time, network } = cluster
    const parts = { setup: this.#setup, ledger: this.#ledger, calm: this.#calm.signal, random: trial.random(host) }
    const application = new Application({ ...parts, trial, time, network, host, client: await time.until(client) })
    this.#applications.push(application)
  }

  /** Writes one batch to each partition. */
  async #write(): Promise<void> {
    const random = this.#random
    const records = Array.from({ length: PARTITIONS }, (_, partition) =>
      Array.from({ length: random.below(7) }, () => {
        return { partition, key: random.below(5) === 0 ? null : `key ${random.below(3)}`, value: 'order' }
      }),
    ).flat()
    const send = async (to: Pick<Producer, 'send'>): Promise<void> => {
      const stored = await Promise.all(records.map((record) => to.send(INPUT, record)))
      for (const [index, position] of stored.entries()) this.#ledger.written({ ...position, key: records[index]!.key })
    }
    await (this.#trial.has('markers') ? this.#producer.transaction(send) : send(this.#producer))
  }

  async #catchUp(): Promise<void> {
    const { time } = this.#cluster
    const missing = (): string[] => [
      ...this.#ledger.unprocessed(),
      ...this.#applications.flatMap((application) => application.unprocessed()),
    ]
    for (let waitedMs = 0; missing().length > 0 && waitedMs < CATCH_UP_MS_MAX; waitedMs += STEP_MS_MAX)
      await time.run(STEP_MS_MAX)
    this.#ledger.expect(missing().length === 0, `never delivered: ${missing().join(' ')}`)
  }

  async #checkCommitted(): Promise<void> {
    const offsets = await this.#cluster.time.until(listGroupOffsets(this.#client, GROUP))
    for (const offset of offsets) this.#ledger.committed(offset)
  }
}

class Application {
  readonly #options: ApplicationOptions
  readonly #running: Promise<void>
  #member: Member | null = null
  #isStopped = false

  constructor(options: ApplicationOptions) {
    this.#options = options
    this.#running = this.#run()
  }

  /** Returns the records that the application's member has not processed yet. */
  unprocessed(): string[] {
    return this.#member?.unprocessed() ?? []
  }

  /** Drops responses. Requests still arrive. */
  async loseResponses(forMs: number): Promise<void> {
    const { network, host, trial } = this.#options
    trial.log(`${host} receives no responses for ${forMs} ms`)
    network.cutOneWay(BROKER, host)
    await this.#healAfter(forMs)
  }

  async cutOff(forMs: number): Promise<void> {
    const { network, host, trial } = this.#options
    trial.log(`${host} is cut off for ${forMs} ms`)
    trial.count('cut off')
    network.cut(BROKER, host)
    await this.#healAfter(forMs)
  }

  async #healAfter(forMs: number): Promise<void> {
    const { network, host, time, calm } = this.#options
    await pause(forMs, { timers: time, signal: calm })
    network.reset(BROKER, host)
    network.heal(BROKER, host)
  }

  /** Fences the application by starting another producer with one of its transactional ids. */
  async fence(client: Client): Promise<void> {
    const { host, random, trial } = this.#options
    const transactionalId = `${host} ${random.below(PARTITIONS)}`
    trial.log(`${transactionalId} is fenced`)
    await using producer = new Producer(client, { transactionalId })
    // The application may restart and fence this producer in turn, so errors are ignored.
    await producer.transaction(() => {}).catch(() => {})
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#member?.leave()
    await this.#running
    await this.#options.client[Symbol.asyncDispose]()
  }

  async #run(): Promise<void> {
    const { time, trial, host } = this.#options
    while (!this.#isStopped) {
      this.#member = await Member.join(this.#options).catch((error: Error) => {
        trial.log(`${host} cannot join: ${error.message}`)
        return null
      })
      if (this.#isStopped) void this.#member?.leave()
      await this.#member?.run()
      await time.sleep(RESTART_MS)
    }
  }
}
