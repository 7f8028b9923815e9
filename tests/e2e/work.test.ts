/**
 * The cost of a request or change must not grow with the broker's unrelated state. The cost is counted in statements,
 * not time: once with 20 other entities, and once with 2,000. A test fails if a loop iterates over all entities.
 */
import assert from 'node:assert/strict'
import { Session } from 'node:inspector/promises'
import { test } from 'node:test'
import { Broker } from '@ottla/broker'
import { type Client, openClient } from '@ottla/client'
import { alterQuotas, createAcls, createTopics, deleteTopics, incrementalAlterConfigs } from '@ottla/client/admin'

interface Promised {
  readonly name: string
  /** Adds unrelated entities, numbered from `first`. */
  readonly fill: (client: Client, first: number, count: number) => Promise<unknown>
  /** The measured change. `turn` increases with each call. */
  readonly change: (client: Client, turn: number) => Promise<unknown>
}

const [FEW, MANY] = [20, 2000]
const REPEATS = 10
const ROUNDS = 4
const SETTINGS = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found': 'true',
}

async function makeTopics(client: Client, first: number, count: number): Promise<void> {
  const names = Array.from({ length: count }, (_, i) => `topic.${first + i}`)
  for (const { error } of await createTopics(client, names.map(topicOf))) assert.equal(error, null)
}

function topicOf(name: string) {
  return { name, partitions: 1, replicationFactor: 1 }
}

async function allow(client: Client, first: number, count: number): Promise<void> {
  const acls = Array.from({ length: count }, (_, i) => ({
    resourceType: 'topic' as const,
    resourceName: `topic-${first + i}`,
    patternType: 'literal' as const,
    principal: 'User:alice',
    host: '*',
    operation: 'read' as const,
    permission: 'allow' as const,
  }))
  for (const { error } of await createAcls(client, acls)) assert.equal(error, null)
}

async function limit(client: Client, first: number, count: number, rate = 1e9): Promise<void> {
  const users = Array.from({ length: count }, (_, i) => `user-${first + i}`)
  await alterQuotas(
    client,
    users.map((user) => ({ entity: { user }, values: { producer_byte_rate: rate } })),
  )
}

const PROMISES: readonly Promised[] = [
  {
    name: 'creating and deleting a topic',
    fill: makeTopics,
    change: async (client) => {
      await createTopics(client, [topicOf('of.a_moment')])
      await deleteTopics(client, ['of.a_moment'])
    },
  },
  {
    name: 'changing a group setting',
    fill: makeTopics,
    change: async (client, turn) => {
      const change = { name: 'consumer.session.timeout.ms', operation: 'set', value: `${45_000 + turn}` } as const
      await incrementalAlterConfigs(client, [{ resource: { type: 'group', name: 'group' }, changes: [change] }])
    },
  },
  {
    name: 'adding an ACL',
    fill: allow,
    change: async (client, turn) => await allow(client, 1_000_000 + turn, 1),
  },
  {
    name: 'changing a quota',
    fill: limit,
    change: async (client, turn) => await limit(client, 0, 1, 1e9 + turn),
  },
]

for (const { name, fill, change } of PROMISES) {
  test(`the cost of ${name} is the same with ${FEW} or ${MANY} unrelated entities`, async () => {
    using counter = await WorkCounter.start()
    await using broker = await Broker.start({ storage: 'memory', port: 0, settings: SETTINGS })
    await using client = await openClient({ bootstrap: broker.bootstrap })
    let turn = 0
    const measure = async (): Promise<number> => {
      const changes = async (): Promise<void> => {
        for (let i = 0; i < REPEATS; i++) await change(client, turn++)
      }
      // The cheapest round excludes the broker's periodic tasks, which visit many logs.
      const counts: number[] = []
      for (let round = 0; round < ROUNDS; round++) counts.push(await counter.during(changes))
      return Math.min(...counts)
    }
    await fill(client, 0, FEW)
    const few = await measure()
    await fill(client, FEW, MANY - FEW)
    const many = await measure()
    assert(many < 2 * few, `${many} statements ran with many entities, but ${few} with few`)
  })
}

/**
 * Counts the broker's executed statements with V8's coverage, so that a test can assert a constant cost without
 * measuring time. Loops inside V8, as in `new Map(other)`, are counted once.
 */
class WorkCounter implements Disposable {
  readonly #session = new Session()

  /**
   * Must be called before the broker is started: V8 does not count the loops of functions that were compiled earlier.
   */
  static async start(): Promise<WorkCounter> {
    const counter = new WorkCounter()
    counter.#session.connect()
    await counter.#session.post('Profiler.enable')
    await counter.#session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
    return counter
  }

  /** Resolves with the number of broker code blocks that were executed during `work`. */
  async during(work: () => Promise<unknown>): Promise<number> {
    await this.#take()
    await work()
    return await this.#take()
  }

  async #take(): Promise<number> {
    const { result } = await this.#session.post('Profiler.takePreciseCoverage')
    const own = result.filter(({ url }) => /\/packages\/(broker|storage|metadata|config)\/src\//.test(url))
    const blocks = own.flatMap(({ functions }) => functions.flatMap(({ ranges }) => ranges))
    return blocks.reduce((sum, { count }) => sum + count, 0)
  }

  [Symbol.dispose](): void {
    this.#session.disconnect()
  }
}
