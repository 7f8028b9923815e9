/**
 * Runs service.ts on three brokers through the events of an application's life, all with default settings. No event may
 * lose a record, and only a kill or an outage may repeat one. The table is locked when an event begins, so that every
 * member is inside its handler.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { Kafka } from '@ottla/client/kafka'
import pg from 'pg'
import { BrokerCluster } from '../../support/broker-cluster.ts'
import { Child } from '../../support/child.ts'
import { assertAtLeast } from '../../support/least-work.ts'
import { PostgresServer } from '../../support/postgres-process.ts'
import { runParts } from '../../support/run-parts.ts'
import { outlast, waitUntil } from '../../support/wait-until.ts'

const SESSION_MS = 45_000
/** A killed member keeps its partitions for a session. */
const CATCH_UP_MS_MAX = 4 * SESSION_MS

interface Event {
  readonly mayRepeat?: true
  /** `release` lets the running handlers continue. */
  happen(trial: Trial, release: () => Promise<void>): Promise<unknown>
}

const EVENTS: Readonly<Record<string, Event>> = {
  'a rollout': {
    async happen(trial, release) {
      for (const old of [...trial.members]) {
        await trial.start()
        await trial.stop(old, release)
      }
    },
  },
  'kill -9': {
    mayRepeat: true,
    async happen(trial) {
      await trial.members.shift()!.kill()
      await trial.start()
    },
  },
  'an outage of all brokers beyond the session': {
    mayRepeat: true,
    async happen({ cluster }, release) {
      for (const id of cluster.ids) cluster.broker(id).signal('SIGSTOP')
      await release()
      await outlast(SESSION_MS + 5_000)
      for (const id of cluster.ids) cluster.broker(id).signal('SIGCONT')
    },
  },
  'a member that is frozen beyond its session': {
    mayRepeat: true,
    async happen({ members: [frozen] }, release) {
      const printedLength = frozen!.output.length
      frozen!.signal('SIGSTOP')
      await release()
      await outlast(SESSION_MS + 5_000)
      frozen!.signal('SIGCONT')
      await frozen!.until('its partitions to be lost', () => frozen!.output.includes('event lost', printedLength))
    },
  },
  'partitions that are added under the running group': { happen: (trial) => trial.grow() },
  'partitions that are added while the group is stopped': {
    async happen(trial, release) {
      for (const old of [...trial.members]) await trial.stop(old, release)
      await trial.grow()
      await Promise.all([trial.start(), trial.start()])
    },
  },
}

class Trial {
  readonly members: Child[] = []
  readonly cluster: BrokerCluster
  readonly #postgres: PostgresServer
  readonly #stack: AsyncDisposableStack
  readonly #kafka: Kafka
  readonly #sends: Promise<unknown>[] = []
  #partitionCount = 4

  constructor(
    stack: AsyncDisposableStack,
    { cluster, postgres }: { cluster: BrokerCluster; postgres: PostgresServer },
  ) {
    this.#stack = stack
    this.cluster = cluster
    this.#postgres = postgres
    this.#kafka = stack.use(new Kafka({ brokers: cluster.bootstrap }))
  }

  async run(): Promise<string> {
    await (await this.#kafka.admin()).createTopics([{ name: 'orders', partitions: this.#partitionCount }])
    await this.#postgres.sql('CREATE TABLE ledger (id int)')
    await Promise.all([this.start(), this.start()])
    for (const member of this.members) await member.untilPrinted(/event assigned/)
    for (const [name, event] of Object.entries(EVENTS)) {
      const firstId = this.#sends.length
      const load = setInterval(() => this.#send(5), 50)
      await this.#inHandlers(event)
        .then(() => this.#untilMoreSent())
        .finally(() => clearInterval(load))
      await Promise.all(this.#sends)
      await this.#judge(name, { event, firstId })
    }
    return `${Object.keys(EVENTS).length} events, ${this.#sends.length} records`
  }

  async start(): Promise<void> {
    const service = join(import.meta.dirname, 'service.ts')
    const member = this.#stack.use(
      new Child([process.execPath, service, this.cluster.bootstrap, `${this.#postgres.port}`]),
    )
    this.members.push(member)
    await member.untilPrinted(/started/)
  }

  async stop(member: Child, release: () => Promise<void>): Promise<void> {
    this.members.splice(this.members.indexOf(member), 1)
    member.signal('SIGTERM')
    await member.untilPrinted(/stopping/)
    await release()
    assert.deepEqual(await member.exited, { exitCode: 0, signal: null }, member.printed)
  }

  async grow(): Promise<void> {
    await (await this.#kafka.admin()).createPartitions([{ name: 'orders', total: this.#partitionCount + 2 }])
    this.#partitionCount += 2
    await this.#untilMoreSent()
  }

  #send(count: number): void {
    for (let left = count; left > 0; left--) {
      const id = this.#sends.length
      this.#sends.push(this.#kafka.send('orders', { partition: id % this.#partitionCount, value: `${id}` }))
    }
  }

  async #untilMoreSent(): Promise<void> {
    const wanted = this.#sends.length + 200
    await waitUntil('more records', () => this.#sends.length >= wanted)
    await this.#sends[wanted - 1]
  }

  async #inHandlers(event: Event): Promise<void> {
    await this.#untilMoreSent()
    const lock = new pg.Client({ host: '127.0.0.1', port: this.#postgres.port, user: 'postgres', ssl: false })
    await lock.connect()
    let released: Promise<void> | undefined
    const release = (): Promise<void> => (released ??= lock.end())
    try {
      await lock.query('BEGIN; LOCK TABLE ledger')
      const waiting = async (): Promise<number> =>
        (await this.#postgres.sql('SELECT FROM pg_locks WHERE NOT granted')).length
      await waitUntil('a handler of each member', async () => (await waiting()) >= this.members.length)
      await event.happen(this, release)
    } finally {
      await release()
    }
  }

  async #judge(name: string, { event, firstId }: { event: Event; firstId: number }): Promise<void> {
    const sentCount = this.#sends.length - firstId
    assertAtLeast(400, { [`records during ${name}`]: sentCount })
    const admin = await this.#kafka.admin()
    const hasCaughtUp = async () => {
      const committed = (await admin.listGroupOffsets('ledger')).reduce((sum, { offset }) => sum + offset, 0)
      return committed === this.#sends.length || { missing: `${committed} of ${this.#sends.length}` }
    }
    await waitUntil(`the lag to reach 0 after ${name}`, hasCaughtUp, { timeoutMs: CATCH_UP_MS_MAX })
    const counts = `count(*)::int AS rows, count(DISTINCT id)::int AS ids FROM ledger WHERE id >= ${firstId}`
    const { rows, ids } = (await this.#postgres.sql(`SELECT ${counts}`))[0] as { rows: number; ids: number }
    assert.equal(ids, sentCount, `${name} has lost records`)
    if (!event.mayRepeat) assert.equal(rows, ids, `${name} has repeated records`)
    for (const member of this.members) assert.ok(member.isRunning, member.printed)
    console.log(`  ${name}: ${sentCount} records, none lost, ${rows - ids} repeated`)
  }
}

async function run(): Promise<string> {
  await using stack = new AsyncDisposableStack()
  const cluster = stack.use(await BrokerCluster.start({ brokers: 3 }))
  return await new Trial(stack, { cluster, postgres: stack.use(await PostgresServer.start()) }).run()
}

await runParts([{ name: 'ledger', run }], { wanted: process.argv.slice(2) })
