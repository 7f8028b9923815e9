/**
 * Runs each kind of join and window over seeded files, live, as a backfill and interrupted. The results must equal
 * DuckDB's, and so must those of generated chains. To search further, set
 * STREAMS_SEEDS or STREAMS_CHAINS to a range such as 2-50.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { after, before, describe, test } from 'node:test'
import { DuckDBInstance } from '@duckdb/node-api'
import { type Random, seededRandom } from '@ottla/base'
import { formats, listOffsets, TypedTopic } from '@ottla/client'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Kafka } from '@ottla/client/kafka'
import { StreamsApp, type StreamsMetrics } from '@ottla/streams'
import { BrokerProcess } from '../support/broker-process.ts'
import { TempDirectory } from '../support/temp-directory.ts'
import { waitUntil } from '../support/wait-until.ts'
import { chainOf } from './streams-history-chains.ts'
import { type Files, filesOf, inputsOf, JOBS, type Job, PARTITIONS, topicsOf } from './streams-history-jobs.ts'

const [FROM_SEED = 0, TO_SEED = 1] = process.env.STREAMS_SEEDS?.split('-').map(Number) ?? []
const [FROM_CHAIN = 0, TO_CHAIN = 12] = process.env.STREAMS_CHAINS?.split('-').map(Number) ?? []
const SETTINGS = [
  'group.initial.rebalance.delay.ms=0',
  'log.retention.ms=-1',
  'offsets.topic.num.partitions=1',
  'transaction.state.log.num.partitions=1',
]
const LIVE_UPLOADS = 3

type Mode = 'live' | 'backfill' | 'interrupted' | 'periodic'

interface Outcome {
  readonly rows: string[]
  readonly dropped: Record<string, number>
}

async function expectedOutcomes(files: Files, jobs: readonly Job[]): Promise<Map<Job, Outcome>> {
  using directory = new TempDirectory('streams-files')
  const instance = await DuckDBInstance.create(':memory:', { threads: '1', autoinstall_known_extensions: 'false' })
  const connection = await instance.connect()
  const rowsOf = async (query: string) => (await connection.runAndReadAll(query)).getRowsJS().map(String).sort()
  for (const [name, rows] of Object.entries(files)) {
    writeFileSync(directory.of(name), JSON.stringify(rows))
    await connection.run(`create table ${name} as from read_json('${directory.of(name)}')`)
  }
  const outcomes = new Map<Job, Outcome>()
  for (const job of jobs) {
    const dropped: Outcome['dropped'] = {}
    for (const [type, query] of Object.entries(job.dropped ?? {})) dropped[type] = Number(await rowsOf(query))
    outcomes.set(job, { rows: await rowsOf(job.query), dropped })
  }
  instance.closeSync()
  return outcomes
}

interface TrialOptions {
  readonly id: string
  readonly kafka: Kafka
  readonly files: Files
  readonly random: Random
  readonly directory: TempDirectory
}

/** One job on topics of its own. */
class Trial {
  readonly #job: Job
  readonly #options: TrialOptions
  readonly #app: StreamsApp
  readonly #results: string
  readonly #dropped: Outcome['dropped'] = {}

  constructor(job: Job, options: TrialOptions) {
    this.#job = job
    this.#options = options
    this.#app = new StreamsApp({ id: options.id, partitionWait: 'forever' })
    this.#results = `${options.id}.results`
    job
      .define(inputsOf(this.#app, options.id))
      .map(String)
      .keyBy((_, { key }) => String(key))
      .to(new TypedTopic(this.#results, { value: formats.text }))
  }

  /** The table is there at the start, and the stream arrives in parts. A last run closes the windows. */
  async live(): Promise<void> {
    await this.#upload('tables')
    await using running = await this.#app.start(this.#runOptions())
    for (let part = 0; part < LIVE_UPLOADS; part++) {
      const { commits } = running.metrics()
      await this.#upload('streams', { part, of: LIVE_UPLOADS })
      await Promise.race([running.closed, waitUntil('a commit', () => running.metrics().commits > commits)])
    }
    await running.close()
    this.#count(running.metrics())
    await this.#finish()
  }

  async backfill(): Promise<void> {
    await this.#uploadAll()
    await this.#finish()
  }

  /** A first run leaves the windows open. */
  async periodic(): Promise<void> {
    await this.#uploadAll()
    this.#count(await this.#app.run({ ...this.#runOptions(), until: 'caught-up' }))
    await this.#finish()
  }

  /** The job stops after a few small commits, twice, and may lose its state directory. */
  async interrupted(): Promise<void> {
    await this.#uploadAll()
    for (let stops = 0; stops < 2; stops++) {
      const commits = 1 + this.#options.random.below(2)
      const options = { ...this.#runOptions(), until: 'end', commitIntervalMs: 1, cacheBytesMax: 20_000 }
      await using running = await this.#app.start(options)
      let hasEnded = false
      const ended = running.closed.finally(() => {
        hasEnded = true
      })
      await Promise.race([ended, waitUntil('commits', () => hasEnded || running.metrics().commits >= commits)])
      await running.close()
      this.#count(running.metrics())
    }
    await this.#finish()
  }

  async createTopics(): Promise<void> {
    const topics = this.#inputs.map((name) => ({ name, partitions: PARTITIONS }))
    await (await this.#options.kafka.admin()).createTopics([...topics, { name: this.#results, partitions: 1 }])
  }

  async outcome(): Promise<Outcome> {
    const client = await this.#options.kafka.client()
    const partition = { topic: this.#results, partition: 0 }
    const [end] = await listOffsets(client, [{ ...partition, at: 'end' }], { isolation: 'read_uncommitted' })
    const assignments = [{ ...partition, from: 'beginning', until: end!.offset } as const]
    await using reader = await AssignedConsumer.open(client, { assignments, isolation: 'read_committed' })
    const all = await Array.fromAsync(reader.records(), ({ key, value }) => [String(key), String(value)] as const)
    const rows = Array.from(this.#job.isTable ? new Map(all) : all, ([, row]) => row)
    return { rows: rows.sort(), dropped: this.#dropped }
  }

  get #inputs(): string[] {
    const { sourceTopics, globalTables } = this.#app.compile()
    return [...sourceTopics, ...globalTables.map(({ topic }) => topic)]
  }

  async #uploadAll(): Promise<void> {
    const sides = ['tables', 'streams'] as const
    for (const side of this.#options.random.below(2) === 0 ? sides : sides.toReversed()) await this.#upload(side)
  }

  async #upload(side: 'tables' | 'streams', { part, of } = { part: 0, of: 1 }): Promise<void> {
    const { id, kafka, files } = this.#options
    const producer = await kafka.producer()
    for (const [name, all] of Object.entries(topicsOf(files)[side])) {
      if (!this.#inputs.includes(`${id}.${name}`)) continue
      const records = all.slice((all.length * part) / of, (all.length * (part + 1)) / of)
      await producer.sendBatch(
        `${id}.${name}`,
        records.map((record) => ({ ...record, value: JSON.stringify(record.value) })),
      )
    }
  }

  async #finish(): Promise<void> {
    this.#count(await this.#app.run({ ...this.#runOptions(), until: 'end' }))
  }

  #count({ dropped }: StreamsMetrics): void {
    for (const { type, count } of dropped) this.#dropped[type] = (this.#dropped[type] ?? 0) + count
  }

  /** The timeouts prevent rollbacks on a busy machine, after which records would be counted again. */
  #runOptions() {
    const { id, kafka, directory, random } = this.#options
    const stateDirectory = directory.of(`${id}-${random.below(2)}`)
    return { kafka, stateDirectory, sessionTimeoutMs: 120_000, transactionTimeoutMs: 120_000, onEvent() {} }
  }
}

// In a suite, each trial has its own timeout. A parent test's timeout would bound their sum.
describe('jobs over history equal DuckDB', { concurrency: 6 }, () => {
  const stack = new AsyncDisposableStack()
  let directory: TempDirectory
  let broker: BrokerProcess
  before(async () => {
    directory = stack.use(new TempDirectory('streams-history'))
    const args = SETTINGS.flatMap((setting) => ['--set', setting])
    broker = stack.use(await BrokerProcess.start({ dataDir: directory.of('data'), args }))
  })
  after(() => stack.disposeAsync())

  async function run(job: Job, { id, files, mode }: { id: string; files: Files; mode: Mode }): Promise<Outcome> {
    await using kafka = new Kafka({ brokers: broker.bootstrap })
    const trial = new Trial(job, { id, kafka, files, directory, random: seededRandom(id) })
    await trial.createTopics()
    await trial[mode]()
    return await trial.outcome()
  }

  for (let seed = FROM_SEED; seed < TO_SEED; seed++) {
    const files = filesOf(seededRandom(`history ${seed}`))
    let outcomes: Promise<Map<Job, Outcome>> | undefined
    for (const [name, job] of Object.entries(JOBS)) {
      for (const mode of ['live', 'backfill', 'interrupted'] as const) {
        if (mode === 'live' && job.isBatchOnly) continue
        test(`${name}, ${mode} (seed ${seed})`, async () => {
          outcomes ??= expectedOutcomes(files, Object.values(JOBS))
          const expected = (await outcomes).get(job)!
          const id = `${name.replaceAll(' ', '-')}-${mode}-${seed}`
          assert.deepEqual(await run(job, { id, files, mode }), expected)
        })
      }
    }
  }

  for (let seed = FROM_CHAIN; seed < TO_CHAIN; seed++) {
    const random = seededRandom(`chain ${seed}`)
    const job = chainOf(random)
    // Live records would be older than these tables' histories.
    const mode = (['backfill', 'interrupted', 'periodic'] as const)[seed % 3]!
    test(`chain ${seed}, ${mode}: ${job.title}`, async () => {
      const files = filesOf(random)
      const expected = (await expectedOutcomes(files, [job])).get(job)!
      assert.deepEqual(await run(job, { id: `chain-${seed}`, files, mode }), expected)
    })
  }
})
