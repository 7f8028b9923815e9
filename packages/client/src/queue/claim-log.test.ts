/** Lets several processes claim keys on one broker, in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import type { MemoryNetwork } from '@ottla/base/network'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { BrokerFixture } from '@ottla/broker/testing/broker-fixture.ts'
import { ProtocolError } from '@ottla/protocol'
import { createTopics, listTransactions } from '../admin/index.ts'
import { type Client, openClient } from '../client.ts'
import { AssignedConsumer } from '../consumer/assigned-consumer.ts'
import { DeliveryTimeoutError, ProducerFencedError, RequestTimeoutError } from '../errors.ts'
import { Producer } from '../producer/producer.ts'
import type { Transaction } from '../producer/transaction.ts'
import { ClaimLog, isTemporary } from './claim-log.ts'
import { QueueConnection } from './queue-host.ts'
import type { Tail } from './topic-view.ts'

const SETTINGS = { 'advertised.listeners': 'PLAINTEXT://broker:9092', 'transaction.state.log.num.partitions': '1' }

interface ClaimOptions {
  readonly key?: string
  /** The sizes of the claim's records. */
  readonly sizes?: readonly number[]
  /** Runs in the transaction, after the job was written. */
  readonly meanwhile?: (transaction: Transaction) => Promise<unknown>
}

interface Process {
  readonly connection: QueueConnection
  readonly tail: Tail<Set<string>>
  /** Adds the job unless the key is taken. Resolves with the job, null, or the name of the error. */
  claim(job: string, options?: ClaimOptions): Promise<string | null>
}

interface World {
  readonly time: FakeTime
  readonly network: MemoryNetwork
  readonly client: Client
  readonly errors: Error[]
  start(): Promise<Process>
}

async function startProcess(connection: QueueConnection, errors: Error[]): Promise<Process> {
  const log = new ClaimLog<Set<string>>(connection, {
    topic: 'claims',
    begin: async () => ({ state: new Set(), windowMs: Infinity }),
    apply: (keys, { key }) => keys.add(`${key}`),
  })
  const tail = await connection.shared('claims', () => log).read()
  const claim: Process['claim'] = (job, { key = 'k', sizes = [1], meanwhile } = {}) =>
    log
      .commit(tail, {
        records: sizes.map((size) => ({ key, value: Buffer.alloc(size) })),
        isValid: (keys) => !keys.has(key),
        write: async (transaction) => {
          await transaction.send('jobs', { value: job })
          await meanwhile?.(transaction)
          return job
        },
      })
      .catch((error: Error) => {
        errors.push(error)
        return error.name
      })
  return { connection, tail, claim }
}

/** Returns the scenario's result and the committed jobs. */
async function outcomeOf(scenario: (world: World) => Promise<unknown>): Promise<unknown> {
  const time = new FakeTime({ isAlone: true })
  await using broker = await BrokerFixture.start({ settings: SETTINGS, time })
  const run = async () => {
    const ports = { network: broker.network.join('client'), clock: time, timers: time, random: seededRandom(1) }
    await using client = await openClient({ bootstrap: 'broker:9092', ports })
    await createTopics(
      client,
      ['claims', 'jobs'].map((name) => ({ name, partitions: 1 })),
    )
    await using cleanup = new AsyncDisposableStack()
    const errors: Error[] = []
    const connect = () => cleanup.adopt(new QueueConnection(client, { compression: 'none' }), (one) => one.close())
    const { network } = broker
    const result = await scenario({ time, network, client, errors, start: () => startProcess(connect(), errors) })
    await time.sleep(100)
    const assignments = [{ topic: 'jobs', partition: 0, from: 'beginning', until: 'end' } as const]
    await using reader = await AssignedConsumer.open(client, { assignments, isolation: 'read_committed' })
    return [result, await Array.fromAsync(reader.records(), ({ value }) => `${value}`)]
  }
  return await time.until(run(), { withinMs: 20_000 })
}

const fail = () => Promise.reject(new TypeError('broken'))

/** A second process claims while the claim of the first is open. The first then ends with `end`. */
function racing(end: () => Promise<unknown>, key = 'k') {
  return async ({ start, time }: World) => {
    const [first, second] = [await start(), await start()]
    let later: Promise<unknown> | undefined
    const meanwhile = async () => {
      later = second.claim('b', { key })
      await time.sleep(1_000)
      await end()
    }
    return [await first.claim('a', { meanwhile }), await later]
  }
}

const CASES: readonly (readonly [string, (world: World) => Promise<unknown>, result: unknown, jobs: string[]])[] = [
  ['a claim loses against an earlier one that commits later', racing(async () => {}), ['a', null], ['a']],
  ['a claim wins if the earlier one aborts', racing(fail), ['TypeError', 'b'], ['b']],
  ['claims of different keys both win', racing(async () => {}, 'other'), ['a', 'b'], ['a', 'b']],
  [
    'a failed or lost claim does not affect the waiting claims of its process',
    async ({ start }) => {
      const { claim } = await start()
      return await Promise.all([claim('a', { meanwhile: fail }), claim('b'), claim('c'), claim('d', { key: 'other' })])
    },
    ['TypeError', 'b', null, 'd'],
    ['b', 'd'],
  ],
  [
    'a claim is not decided while an earlier transaction stays open, and fails after 5 s',
    async ({ start, client, time, errors }) => {
      const { claim } = await start()
      await using other = new Producer(client, { transactionalId: 'other' })
      return await other.transaction(async (transaction) => {
        await transaction.send('claims', { key: 'other', value: '' })
        const startMs = time.monotonicMs()
        return [await claim('a'), Math.floor((time.monotonicMs() - startMs) / 1_000), (errors[0]!.cause as Error).name]
      })
    },
    ['RequestTimeoutError', 5, 'TimeoutError'],
    [],
  ],
  [
    'a claim must fit in one batch, and a tail that cannot find the claim ends',
    async ({ start, errors }) => {
      const [first, second] = [await start(), await start()]
      const tooLarge = await first.claim('a', { sizes: [140_000, 140_000] })
      return [tooLarge, first.tail.ended.reason === errors[0], await second.claim('b', { sizes: [120_000, 120_000] })]
    },
    ['RequestTimeoutError', true, 'b'],
    ['b'],
  ],
  [
    'a lost request is repeated before the transaction times out',
    async ({ start, network }) => {
      const { claim } = await start()
      const meanwhile = (transaction: Transaction) => {
        const delaysMs = [60_000]
        network.delay('client', 'broker', () => delaysMs.pop() ?? 0)
        return transaction.send('jobs', { value: 'repeated' })
      }
      return await claim('a', { meanwhile })
    },
    'a',
    ['a', 'repeated'],
  ],
  [
    'the claims of a fenced producer write nothing, and the later ones share one new producer',
    async ({ start, client }) => {
      const { claim } = await start()
      const meanwhile = async () => {
        const { transactionalId } = (await listTransactions(client))[0]!
        await using other = new Producer(client, { transactionalId })
        await other.transaction((transaction) => transaction.send('claims', { key: 'other', value: '' }))
      }
      const fenced = [claim('a', { meanwhile }), ...Array.from({ length: 9 }, () => claim('waiting'))]
      // The first retry begins while the other claims are still failing.
      const retries = [fenced[0]!.then(() => claim('b')), fenced[9]!.then(() => claim('c', { key: 'third' }))]
      return [...new Set(await Promise.all([...fenced, ...retries]))]
    },
    ['ProducerFencedError', 'b', 'c'],
    ['b', 'c'],
  ],
  [
    'a closed process neither follows the log nor claims',
    async ({ start }) => {
      const { claim, connection, tail } = await start()
      await connection.close()
      return [tail.ended.aborted, await claim('a')]
    },
    [true, 'DisposedError'],
    [],
  ],
]

for (const [rule, scenario, result, jobs] of CASES)
  test(rule, async () => assert.deepEqual(await outcomeOf(scenario), [result, jobs]))

test('a claim is attempted again after a timeout, a missing topic or a transient error', () => {
  const missing = new ProtocolError('UNKNOWN_TOPIC_OR_PARTITION')
  const temporary = [
    new ProducerFencedError('fenced'),
    new DeliveryTimeoutError('late', { cause: missing }),
    new RequestTimeoutError('slow'),
    missing,
    new ProtocolError('TRANSACTION_ABORTABLE'),
  ]
  const permanent = [new ProtocolError('TOPIC_AUTHORIZATION_FAILED'), new TypeError('broken')]
  assert.deepEqual([...temporary, ...permanent].filter(isTemporary), temporary)
})
