import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics, deleteRecords } from '@ottla/client/admin'
import { UnsupportedVersionError } from '@ottla/client/errors'
import { Producer } from '@ottla/client/producer'
import { setError } from '@ottla/client/testing/intercepts.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { DescribeProducers } from '@ottla/protocol/apis/61-describe-producers.ts'
import { ListTransactions } from '@ottla/protocol/apis/66-list-transactions.ts'
import { takeCut } from './cut.ts'
import { readTopics } from './source.ts'
import { type SimulatedBackups, withBackups } from './testing/simulated-backups.ts'

async function cutOf({ client, signal }: SimulatedBackups) {
  const damage = new Map<string, string>()
  const cut = await takeCut(client, await readTopics(client, { signal }), { signal, damage })
  return { cut, damaged: [...damage.keys()] }
}

test(
  'the starts are cut first, then the ends of state, of results and of schemas',
  withBackups(async (site) => {
    const names = ['_schemas', 'jobs.ids', 'jobs.ids.old', 'state']
    await createTopics(
      site.client,
      names.map((name) => ({
        name,
        assignments: [[1], [1]],
        ...(name === 'state' && { configs: { 'cleanup.policy': 'compact,delete' } }),
      })),
    )
    await using producer = new Producer(site.client)
    let count = 0
    site.faults.on(ListOffsets, async (_, send) => {
      for (const topic of names) await producer.send(topic, { partition: 1, key: 'k', value: 'v' })
      await deleteRecords(site.client, [{ topic: 'state', partition: 1, beforeOffset: ++count }])
      return await send()
    })
    const { cut } = await cutOf(site)
    const [schemas, ids, results, state] = names.map((name) => cut.get(`${name}-1`)!.endOffset)
    assert.deepEqual([cut.get('state-1')!.startOffset, cut.get('state-0')!.endOffset, ids], [1, 0, state])
    assert.ok(1 < state! && state! < results! && results! < schemas!, `${state} ${results} ${schemas}`)
  }),
)

const hideTransactions = ({ faults }: SimulatedBackups) =>
  faults.on(ListTransactions, async (_, send) => ({ ...(await send()), transactionStates: [] }))

for (const [name, prepare, expected] of [
  ['that is ongoing delays nothing', () => {}, 'at once'],
  ['whose state is hidden is awaited', hideTransactions, 'after its end'],
  [
    'in a partition whose producers cannot be described is awaited',
    ({ faults }: SimulatedBackups) =>
      faults.on(DescribeProducers, async (_, send) => {
        const response = await send()
        setError(response.topics[0]!.partitions[0], 'TOPIC_AUTHORIZATION_FAILED')
        return response
      }),
    'after its end',
  ],
  [
    'on a broker that cannot list transactions is awaited',
    ({ faults }: SimulatedBackups) =>
      faults.on(ListTransactions, () => Promise.reject(Object.create(UnsupportedVersionError.prototype))),
    'after its end',
  ],
  [
    'fails the cut if its state cannot be read',
    ({ faults }: SimulatedBackups) => faults.reject(ListTransactions),
    'planted',
  ],
] as const) {
  test(
    `an open transaction ${name}`,
    withBackups(async (site) => {
      await site.fill('a')
      await using producer = new Producer(site.client, { transactionalId: 'shop' })
      let outcome!: Promise<string>
      await producer.transaction(async (transaction) => {
        await transaction.send('a', { partition: 1, value: 'open' })
        prepare(site)
        outcome = cutOf(site).then(
          ({ cut, damaged }) => damaged.join() || (cut.get('a-1')!.endOffset === 5 ? 'at once' : 'after its end'),
          (error: Error) => error.message,
        )
        await site.time.sleep(20_000)
      })
      assert.equal(await outcome, expected)
    }),
  )
}

test(
  'a transaction that begins during the cut is not awaited',
  withBackups(async (site) => {
    await site.fill('a')
    await using first = new Producer(site.client, { transactionalId: 'first' })
    await using late = new Producer(site.client, { transactionalId: 'late', transactionTimeoutMs: 300_000 })
    await first.transaction((ongoing) =>
      late.transaction(async (hidden) => {
        await ongoing.send('a', { partition: 1, value: 'ongoing' })
        site.faults.before(DescribeProducers, () => hidden.send('a', { partition: 1, value: 'late' }))
        site.faults.on(ListTransactions, async (_, send) => {
          const response = await send()
          return {
            ...response,
            transactionStates: response.transactionStates.filter((one) => one.transactionalId === 'first'),
          }
        })
        const { cut, damaged } = await cutOf(site)
        assert.deepEqual([cut.get('a-1')!.endOffset, damaged], [6, []])
      }),
    )
  }),
)

test(
  "a committed transaction is awaited until its marker is written, even if it has a partition's first record",
  withBackups(async (site) => {
    await createTopics(site.client, [{ name: 'a' }])
    await using producer = new Producer(site.client, { transactionalId: 'shop' })
    site.faults.on(ListTransactions, async (request, send) => {
      const response = await send()
      const transactionState = 'PrepareCommit'
      const isListed = request.stateFilters.length === 0 || request.stateFilters.includes(transactionState)
      const rows = response.transactionStates.map((row) => ({ ...row, transactionState }))
      return { ...response, transactionStates: isListed ? rows : [] }
    })
    let cutting!: ReturnType<typeof cutOf>
    await producer.transaction(async (transaction) => {
      await transaction.send('a', { value: 'committed' })
      cutting = cutOf(site)
      await site.time.sleep(2000)
    })
    assert.equal((await cutting).cut.get('a-0')!.endOffset, 2)
  }),
)

test(
  'a cut without an open transaction needs no coordinator of transactions',
  withBackups(async (site) => {
    await site.fill('a')
    site.faults.reject(ListTransactions)
    assert.equal((await cutOf(site)).cut.get('a-1')!.endOffset, 4)
  }),
)
