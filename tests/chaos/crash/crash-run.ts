/**
 * A crash test: idempotent producers write to a broker, which is killed with SIGKILL at random times, sometimes again
 * during startup. After each restart, every acknowledged record must be present.
 *
 * The kill times come from a seed, but machine speed varies, so two runs with the same seed are not identical.
 */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { type Random, seededRandom } from '@ottla/base'
import { systemTimers } from '@ottla/base/time'
import { BrokerProcess, type BrokerProcessOptions } from '../../support/broker-process.ts'
import { connect, createTopic } from '../../support/requests.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { ConfluentProducer } from './confluent-producer.ts'
import { Lane } from './lanes.ts'
import { Power } from './power.ts'
import type { CrashProducer } from './producer.ts'
import { RawProducer } from './raw-producer.ts'

export const PARTITIONS_DEFAULT = 2
/** Small segments, so that some kills happen while a new segment is created. */
const TOPIC_CONFIGS = { 'segment.bytes': '1048576', 'index.interval.bytes': '512' }
export const UP_MS_MAX_DEFAULT = 150
/** On average, one in this many startups is interrupted by a kill at a random time. */
const STARTS_PER_KILL = 4
const START_MS_MAX = 200
const JOURNAL_PREFIX = '.ottla_journal_'

export interface CrashRunOptions {
  readonly dataDir: string
  readonly kills: number
  readonly seed: string
  readonly producers: readonly ('raw' | 'confluent')[]
  /** The number of partitions per producer. Default: `PARTITIONS_DEFAULT`. */
  readonly partitions?: number
  /** The maximum uptime of a broker after it is ready. Default: `UP_MS_MAX_DEFAULT`. */
  readonly upMsMax?: number
  /** The broker settings, as `name=value`. */
  readonly settings?: readonly string[]
  /** Whether each kill also discards unsynced data, as a power failure would. */
  readonly losesPower?: boolean
  /** Called after the check that follows each kill. */
  readonly report?: (state: CrashSummary) => void
}

export interface CrashSummary {
  readonly kills: number
  /** The number of kills before the broker was ready. */
  readonly killsWhileStarting: number
  /**
   * The number of kills that left a journal on disk, and the number that happened after the journal had rolled to a new
   * file.
   */
  readonly killsWithJournal: number
  readonly killsAfterTurn: number
  /** The bytes that the kills removed from the segments and the journal. */
  readonly bytesLost: number
  /** Records acknowledged with acks=all, by producer. */
  readonly acknowledged: { readonly [producer: string]: number }
}

/** Rejects with AssertionError if a guarantee is violated. */
export async function crashRun(options: CrashRunOptions): Promise<CrashSummary> {
  await using run = await CrashRun.start(options)
  while (run.summary.kills < options.kills) {
    await run.killOnce()
    options.report?.(run.summary)
  }
  await run.finish()
  return run.summary
}

class CrashRun implements AsyncDisposable {
  readonly #launch: Omit<BrokerProcessOptions, 'listen'>
  readonly #power: Power | null
  readonly #listen: string
  readonly #killsMax: number
  readonly #upMsMax: number
  readonly #random: Random
  readonly #producers: readonly CrashProducer[]
  readonly #stack: DisposableStack
  #broker: BrokerProcess
  #kills = 0
  #killsWhileStarting = 0
  #killsWithJournal = 0
  #killsAfterTurn = 0
  #bytesLost = 0

  static async start(options: CrashRunOptions): Promise<CrashRun> {
    const { dataDir, kills, seed, producers, settings = [], losesPower = false } = options
    const power = losesPower ? await Power.on(dataDir) : null
    const args = settings.flatMap((setting) => ['--set', setting])
    const launch = { dataDir, args, ...(power && { wrapper: power.wrapper }) }
    const broker = await BrokerProcess.start(launch)
    const random = seededRandom(`${seed}, moments`)
    const stack = new DisposableStack()
    const { partitions = PARTITIONS_DEFAULT, upMsMax = UP_MS_MAX_DEFAULT } = options
    const running = await startProducers(producers, {
      broker,
      partitions,
      random: seededRandom(`${seed}, sizes`),
      stack,
    })
    return new CrashRun({ launch, power, killsMax: kills, upMsMax, random, producers: running, stack, broker })
  }

  private constructor(parts: {
    launch: Omit<BrokerProcessOptions, 'listen'>
    power: Power | null
    killsMax: number
    upMsMax: number
    random: Random
    producers: readonly CrashProducer[]
    stack: DisposableStack
    broker: BrokerProcess
  }) {
    this.#launch = parts.launch
    this.#power = parts.power
    this.#killsMax = parts.killsMax
    this.#upMsMax = parts.upMsMax
    this.#random = parts.random
    this.#producers = parts.producers
    this.#stack = parts.stack
    this.#broker = parts.broker
    this.#listen = parts.broker.bootstrap
  }

  get summary(): CrashSummary {
    const totals = this.#producers.map(({ name, lanes }) => {
      return [name, lanes.reduce((sum, lane) => sum + lane.acknowledged, 0)] as const
    })
    const acknowledged = Object.fromEntries(totals)
    return {
      kills: this.#kills,
      killsWhileStarting: this.#killsWhileStarting,
      killsWithJournal: this.#killsWithJournal,
      killsAfterTurn: this.#killsAfterTurn,
      bytesLost: this.#bytesLost,
      acknowledged,
    }
  }

  /** Runs the broker briefly, kills it, restarts it, and checks its records. */
  async killOnce(): Promise<void> {
    await systemTimers.sleep(this.#random.below(this.#upMsMax))
    assert(this.#broker.isRunning, `The broker exited unexpectedly:\n${this.#broker.logLines.join('\n')}`)
    // On a busy machine, a short uptime may end before the first acknowledgement, and the kill would then put nothing
    // at risk.
    if (this.#kills === 0) await waitUntil('a first acknowledgement for each producer', () => this.#hasAcknowledged())
    await this.#kill(this.#broker)
    while (this.#kills < this.#killsMax && this.#random.below(STARTS_PER_KILL) === 0) await this.#killDuringStartup()
    this.#broker = await BrokerProcess.start({ ...this.#launch, listen: this.#listen })
    // Verify the records before the producers resume, because under load the check would outlast the broker's intended
    // uptime.
    await this.#eachLane((lane, connection) => lane.check(connection))
    for (const producer of this.#producers) producer.brokerIsBack()
  }

  /** Waits until every record is acknowledged, restarts the broker cleanly, and reads all records again. */
  async finish(): Promise<void> {
    await Promise.all(this.#producers.map((producer) => producer.finish()))
    assert.deepEqual(await this.#broker.stop(), { exitCode: 0, signal: null })
    this.#broker = await BrokerProcess.start({ ...this.#launch, listen: this.#listen })
    await this.#eachLane((lane, connection) => lane.checkAll(connection))
  }

  #hasAcknowledged(): boolean {
    return Object.values(this.summary.acknowledged).every((count) => count > 0)
  }

  async #killDuringStartup(): Promise<void> {
    const broker = BrokerProcess.launch({ ...this.#launch, listen: this.#listen })
    await systemTimers.sleep(this.#random.below(START_MS_MAX))
    if (broker.output === '') this.#killsWhileStarting++
    await this.#kill(broker)
  }

  async #kill(broker: BrokerProcess): Promise<void> {
    await broker.kill()
    this.#kills++
    const journal = readdirSync(this.#launch.dataDir).filter((name) => name.startsWith(JOURNAL_PREFIX))
    if (journal.length > 0) this.#killsWithJournal++
    if (journal.some((name) => !name.startsWith(`${JOURNAL_PREFIX}1_`))) this.#killsAfterTurn++
    this.#bytesLost += this.#power?.fail() ?? 0
  }

  async #eachLane(
    visit: (lane: Lane, connection: Awaited<ReturnType<typeof connect>>) => Promise<void>,
  ): Promise<void> {
    await using connection = await connect(this.#broker)
    for (const { lanes } of this.#producers) for (const lane of lanes) await visit(lane, connection)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stack[Symbol.dispose]()
    await this.#broker[Symbol.asyncDispose]()
  }
}

async function startProducers(
  names: CrashRunOptions['producers'],
  {
    broker,
    partitions,
    random,
    stack,
  }: { broker: BrokerProcess; partitions: number; random: Random; stack: DisposableStack },
): Promise<CrashProducer[]> {
  await using admin = await connect(broker)
  for (const name of names) await createTopic(admin, { name, partitions, configs: TOPIC_CONFIGS })
  return names.map((name) => {
    const lanes = Array.from({ length: partitions }, (_, partition) => new Lane(name, partition))
    if (name === 'raw') return new RawProducer({ address: broker, lanes, random })
    return stack.use(new ConfluentProducer({ bootstrap: broker.bootstrap, lanes }))
  })
}
