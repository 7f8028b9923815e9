/**
 * Writes a topic to a real PostgreSQL with bulk consumers of both group protocols, on Ottla and on Apache Kafka. Each
 * event happens under load, while every member is inside a call: the tables are locked until the event has begun. No
 * event may lose a record, and a graceful one may repeat none.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { Kafka } from '@ottla/client/kafka'
import pg from 'pg'
import { ApacheKafka, reserveKafkaPorts, TOOL_JVM } from '../../support/apache-kafka.ts'
import { BrokerProcess } from '../../support/broker-process.ts'
import { Child } from '../../support/child.ts'
import { assertAtLeast } from '../../support/least-work.ts'
import { reservePort } from '../../support/ports.ts'
import { PostgresServer } from '../../support/postgres-process.ts'
import { runParts } from '../../support/run-parts.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { outlast, waitUntil } from '../../support/wait-until.ts'

const PROTOCOLS = ['consumer', 'classic'] as const
const PARTITION_COUNT = 12
const SESSION_MS = 10_000
const SETTINGS = {
  'group.consumer.session.timeout.ms': `${SESSION_MS}`,
  'group.consumer.min.session.timeout.ms': `${SESSION_MS}`,
  'group.consumer.heartbeat.interval.ms': '1000',
  'group.consumer.min.heartbeat.interval.ms': '1000',
  'offsets.topic.num.partitions': '2',
}

interface Server extends AsyncDisposable {
  readonly port: number
  signal(name: NodeJS.Signals): void
  stop(): Promise<unknown>
}

/** A pair has one process for each protocol. */
type Pair = readonly Child[]

interface Event {
  readonly isGraceful?: true
  /** Runs while all members are in a call. `release` lets those calls continue. */
  happen(trial: Trial, release: () => Promise<unknown>): Promise<unknown>
}

const stopWith = (signal: NodeJS.Signals): Event => ({
  isGraceful: true,
  async happen(trial, release) {
    const pair = trial.pairs.shift()!
    await printedAfter(pair, /stopping/, () => signalAll(pair, signal))
    await release()
    for (const member of pair) assert.deepEqual(await member.exited, { exitCode: 0, signal: null }, member.printed)
  },
})

const EVENTS: Readonly<Record<string, Event>> = {
  SIGTERM: stopWith('SIGTERM'),
  'Promise.all([kafka.close(), pool.end()])': stopWith('SIGINT'),
  'a rollout': {
    isGraceful: true,
    async happen(trial, release) {
      const old = [...trial.pairs]
      await printedAfter(old.flat(), /event revoked/, () => trial.startPair())
      await release()
      for (const _ of old) {
        await stopWith('SIGTERM').happen(trial, async () => trial.pairs.length < 2 && trial.startPair())
        await trial.untilBalanced()
      }
    },
  },
  'dropped database connections': {
    happen: (trial) =>
      printedAfter(trial.pairs.flat(), /insert failed/, () =>
        trial.postgres.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query LIKE 'INSERT%'"),
      ),
  },
  'kill -9': { happen: (trial) => Promise.all(trial.pairs.shift()!.map((member) => member.kill())) },
  "a broker's restart": {
    async happen(trial, release) {
      await trial.server.stop()
      await release()
      await trial.startServer()
    },
  },
  'an outage beyond the session': {
    async happen(trial, release) {
      await printedAfter(trial.pairs.flat(), /live true ready false/, () => trial.server.signal('SIGSTOP'))
      await release()
      await outlast(SESSION_MS / 2)
      trial.server.signal('SIGCONT')
    },
  },
  'a member frozen beyond the session': {
    async happen(trial, release) {
      const [frozen, other] = trial.pairs as [Pair, Pair]
      await printedAfter(other, new RegExp(`partitions ${PARTITION_COUNT}`), () => signalAll(frozen, 'SIGSTOP'))
      await release()
      await printedAfter(frozen, /event lost/, () => signalAll(frozen, 'SIGCONT'))
    },
  },
}

class Trial {
  readonly pairs: Pair[] = []
  readonly postgres: PostgresServer
  server!: Server
  readonly #stack: AsyncDisposableStack
  readonly #start: () => Promise<Server>
  #sentCount = 0

  constructor(
    stack: AsyncDisposableStack,
    { postgres, start }: { postgres: PostgresServer; start: () => Promise<Server> },
  ) {
    this.#stack = stack
    this.postgres = postgres
    this.#start = start
  }

  async run(): Promise<string> {
    await this.startServer()
    const kafka = this.#stack.use(
      new Kafka({ brokers: `127.0.0.1:${this.server.port}`, producer: { deliveryTimeoutMs: 600_000 } }),
    )
    await (await kafka.admin()).createTopics([{ name: 'orders', partitions: PARTITION_COUNT }])
    for (const protocol of PROTOCOLS) await this.postgres.sql(`CREATE TABLE ${protocol} (id int)`)
    for (const [name, event] of Object.entries(EVENTS)) {
      while (this.pairs.length < 2) this.startPair()
      await this.untilBalanced()
      const firstId = this.#sentCount
      await this.#underLoad(kafka, () => this.#inCalls(event))
      await this.#judge(kafka, { name, event, firstId })
    }
    return `${Object.keys(EVENTS).length} events, ${this.#sentCount} records`
  }

  async startServer(): Promise<void> {
    this.server = this.#stack.use(await this.#start())
  }

  startPair(): void {
    const command = [process.execPath, join(import.meta.dirname, 'service.ts'), `127.0.0.1:${this.server.port}`]
    this.pairs.push(
      PROTOCOLS.map((protocol) => this.#stack.use(new Child([...command, protocol, `${this.postgres.port}`]))),
    )
  }

  async untilBalanced(): Promise<void> {
    const wanted = `live true ready true partitions ${PARTITION_COUNT / this.pairs.length}`
    for (const member of this.pairs.flat())
      await member.until(wanted, () => member.output.match(/^live .*/gm)?.at(-1) === wanted)
  }

  async #underLoad(kafka: Kafka, act: () => Promise<void>): Promise<void> {
    const sends: Promise<unknown>[] = []
    const load = setInterval(() => {
      for (let count = 0; count < 25; count++) {
        const id = `${this.#sentCount++}`
        sends.push(kafka.send('orders', { key: id, value: id }).catch((error: unknown) => assert.fail(`${error}`)))
      }
    }, 50)
    const untilMore = async (): Promise<void> => {
      const wanted = sends.length + 500
      await waitUntil('more records', () => sends.length >= wanted)
    }
    await untilMore()
      .then(act)
      .then(untilMore)
      .finally(() => clearInterval(load))
    await Promise.all(sends)
  }

  async #inCalls(event: Event): Promise<void> {
    const lock = new pg.Client({ host: '127.0.0.1', port: this.postgres.port, user: 'postgres', ssl: false })
    await lock.connect()
    let released: Promise<void> | undefined
    const release = (): Promise<void> => (released ??= lock.end())
    try {
      await lock.query(`BEGIN; LOCK TABLE ${PROTOCOLS}`)
      await waitUntil('a call of each member', async () => {
        return (await this.postgres.sql('SELECT FROM pg_locks WHERE NOT granted')).length >= this.pairs.flat().length
      })
      await event.happen(this, release)
    } finally {
      await release()
    }
  }

  async #judge(kafka: Kafka, { name, event, firstId }: { name: string; event: Event; firstId: number }): Promise<void> {
    assertAtLeast(100, { [`records during ${name}`]: this.#sentCount - firstId })
    const admin = await kafka.admin()
    const results: string[] = []
    for (const protocol of PROTOCOLS) {
      await waitUntil(`the lag of group "${protocol}" to reach 0 after ${name}`, async () => {
        const committed = (await admin.listGroupOffsets(protocol)).reduce((sum, { offset }) => sum + offset, 0)
        return committed === this.#sentCount || { missing: `${committed} of ${this.#sentCount}` }
      })
      const counts = `count(*)::int AS rows, count(DISTINCT id)::int AS ids FROM ${protocol} WHERE id >= ${firstId}`
      const { rows, ids } = (await this.postgres.sql(`SELECT ${counts}`))[0] as { rows: number; ids: number }
      assert.equal(ids, this.#sentCount - firstId, `${name} has lost records with the ${protocol} protocol`)
      if (event.isGraceful) assert.equal(rows, ids, `${name} has repeated records with the ${protocol} protocol`)
      results.push(`${protocol} ${rows - ids}`)
    }
    for (const member of this.pairs.flat())
      assert.ok(member.isRunning && !member.output.includes('live false'), member.printed)
    console.log(`  ${name}: ${this.#sentCount - firstId} records, none lost; repeated: ${results.join(', ')}`)
  }
}

function signalAll(members: Pair, signal: NodeJS.Signals): void {
  for (const member of members) member.signal(signal)
}

/** Resolves when each member has printed the pattern after `act` began. */
async function printedAfter(members: Pair, pattern: RegExp, act: () => unknown): Promise<void> {
  const lengths = members.map(({ output }) => output.length)
  await act()
  for (const [index, member] of members.entries())
    await member.until(`${pattern}`, () => pattern.test(member.output.slice(lengths[index])))
}

async function trialOn(starter: (directory: string) => Promise<() => Promise<Server>>): Promise<string> {
  await using stack = new AsyncDisposableStack()
  const start = await starter(stack.use(new TempDirectory('bulk')).path)
  return await new Trial(stack, { postgres: stack.use(await PostgresServer.start()), start }).run()
}

async function ottlaIn(dataDir: string): Promise<() => Promise<Server>> {
  const listen = `127.0.0.1:${await reservePort()}`
  const args = Object.entries(SETTINGS).flatMap(([name, value]) => ['--set', `${name}=${value}`])
  return () => BrokerProcess.start({ dataDir, listen, args })
}

async function kafkaIn(directory: string): Promise<() => Promise<Server>> {
  const ports = await reserveKafkaPorts()
  return () => ApacheKafka.start({ directory, ports, settings: SETTINGS, jvm: [...TOOL_JVM, '-Xmx512M'] })
}

const PARTS = [
  { name: 'ottla', run: () => trialOn(ottlaIn) },
  { name: 'kafka', run: () => trialOn(kafkaIn) },
]
await runParts(PARTS, { wanted: process.argv.slice(2) })
