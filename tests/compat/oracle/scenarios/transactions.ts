/** The effects of transactions on the general APIs. The transaction APIs have their own files. */
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { OffsetFetch } from '@ottla/protocol/apis/09-offset-fetch.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { InitProducerId } from '@ottla/protocol/apis/22-init-producer-id.ts'
import { batch, TIME_MS } from '../batches.ts'
import { offsetAt, read, write } from '../requests-of-clients.ts'
import { commit, fetchOffsets } from '../requests-of-groups.ts'
import {
  abort,
  add,
  BY_NAME,
  commitOffsets,
  described,
  ENDED_BY_NAME,
  end,
  ended,
  expired,
  init,
  initAtLast,
  ONE_SEGMENT,
  producers,
  send,
} from '../requests-of-transactions.ts'
import { call, type RequestStep, type Scenario, scenario } from '../scenario.ts'

const profile = 'transactions'
const a = { a: { partitions: 2, configs: ONE_SEGMENT } }
/** A producer id that no broker has assigned. */
const STRANGER = 5_000_000

const plain = (value: string): RequestStep => write(batch({ records: [value] }))

const COORDINATORS: readonly Scenario[] = [
  scenario(FindCoordinator, 'transactional ids', {
    covers: ['3.1', '3.2', '3.3'],
    profile,
    versions: [1, 6],
    steps: ['@t', '', ' ', 'x'.repeat(300), 'é:€'].map((key) =>
      call(FindCoordinator, ({ version }) => ({
        keyType: 1,
        ...(version < 4 ? { key } : { key: undefined as never, coordinatorKeys: [key] }),
      })),
    ),
  }),
  scenario(FindCoordinator, 'several transactional ids', {
    covers: ['3.1', '3.3'],
    profile,
    versions: [4, 6],
    steps: [call(FindCoordinator, { keyType: 1, coordinatorKeys: ['@t', '', '@u', '@t'] })],
  }),
]

const PRODUCER_IDS: readonly Scenario[] = [
  scenario(InitProducerId, 'each start of a producer raises its epoch', {
    covers: ['12.5'],
    profile,
    steps: [init(), init(), init({ id: '@u' }), init({ timeoutMs: 900_000 }), described()],
  }),
  scenario(InitProducerId, 'a producer that says who it was', {
    covers: ['12.4'],
    profile,
    versions: [3, 5],
    steps: [
      ...[init(), init({ isKnown: true }), init({ isKnown: true }), init({ isKnown: true, epoch: 7 })],
      ...[init({ isKnown: true, epoch: 1 }), init({ isKnown: true, epoch: 0 }), init({ isKnown: true, epoch: 1 })],
      ...[init({ isKnown: true, epoch: 2, producer: STRANGER }), init({ isKnown: true, epoch: 3 }), described()],
      ...[init({ id: '@u', isKnown: true, epoch: 9, producer: STRANGER }), described('@u')],
    ],
  }),
  scenario(InitProducerId, 'the next producer aborts the transaction of the one before', {
    covers: ['12.6'],
    profile,
    topics: a,
    steps: [
      ...[init(), send(), init(), initAtLast(), described(), producers()],
      ...[send(), send({ sequence: 1 }), end(), end({}, ENDED_BY_NAME), end({ epoch: 1 }), abort({ epoch: 1 })],
      ...[send({ epoch: 2 }), end({ epoch: 2 }), ended(), read({ isolationLevel: 1 })],
    ],
  }),
  scenario(InitProducerId, 'an open transaction meets a producer that says who it was', {
    covers: ['12.4', '12.6'],
    profile,
    versions: [3, 5],
    topics: a,
    steps: [
      ...[init(), send(), init({ isKnown: true, producer: STRANGER }), described()],
      ...[init({ isKnown: true, epoch: 0 }), ended(), init({ isKnown: true, epoch: 0 }), described()],
    ],
  }),
  scenario(InitProducerId, 'a transaction is open for too long', {
    covers: ['12.20'],
    profile,
    topics: a,
    steps: [
      ...[init({ timeoutMs: 100 }), send(), ended(), send({ sequence: 1 }), end({}, ENDED_BY_NAME), end()],
      ...[abort(), described(), init(), described(), read({ isolationLevel: 1 })],
    ],
  }),
  scenario(InitProducerId, 'a transactional id is forgotten', {
    covers: ['12.20'],
    profile: 'impatient',
    topics: a,
    steps: [init(), init(), expired(), add({ epoch: 1 }, BY_NAME), end({ epoch: 1 }), init()],
  }),
]

const PRODUCED: readonly Scenario[] = [
  scenario(Produce, 'records of a transaction', {
    covers: ['4.9', '12.14'],
    profile,
    topics: a,
    steps: [
      ...[init(), add({}, BY_NAME), send(), send({ sequence: 1 }), send({ sequence: 1 }), send({ sequence: 3 })],
      ...[end({}, ENDED_BY_NAME), ended(), read()],
    ],
  }),
  scenario(Produce, 'records of a transaction that the partition was not added to', {
    covers: ['4.9', '12.13', '12.14', '12.15'],
    profile,
    topics: a,
    steps: [
      ...[init(), send(), described(), add({}, BY_NAME), send({ index: 1 }), described(), send()],
      ...[abort({}, ENDED_BY_NAME), ended(), send({ sequence: 1 }), described(), read()],
      ...[initAtLast(), described()],
    ],
  }),
  scenario(Produce, 'a transaction that begins with a sequence above 0', {
    covers: ['12.15'],
    profile,
    topics: a,
    steps: [
      ...[plain('first'), init(), add({}, BY_NAME), send({ sequence: 3 }), send({ sequence: 4 })],
      ...[abort({}, ENDED_BY_NAME), ended()],
    ],
  }),
  scenario(Produce, 'records outside of the open transaction', {
    covers: ['4.23'],
    profile,
    topics: a,
    steps: [
      ...[init(), add({}, BY_NAME), send(), send({ sequence: 1, transactional: false }), send({ sequence: 1 })],
      ...[end({}, ENDED_BY_NAME), ended(), send({ sequence: 2, transactional: false }), read()],
    ],
  }),
  scenario(Produce, 'transactional producers that are unknown or fenced', {
    covers: ['4.9', '12.15'],
    profile,
    topics: a,
    steps: [
      ...[init(), init(), add({ epoch: 1 }, BY_NAME), send({ epoch: 0 }), send({ epoch: 2 })],
      ...[send({ epoch: 1, producer: STRANGER }), send({ epoch: 1, id: '@unknown' }), send({ epoch: 1, id: '' })],
      ...[
        send({ epoch: 1, transactionalId: null }),
        send({ epoch: 1, topic: '@missing' }),
        send({ epoch: 1, index: 5 }),
      ],
      ...[send({ epoch: 1 }), send({ epoch: 0 }), send({ epoch: 1, sequence: 1, id: '@unknown' })],
      ...[abort({ epoch: 1 }, ENDED_BY_NAME), ended(), read()],
    ],
  }),
  scenario(Produce, 'an epoch that the producer does not have yet', {
    covers: ['12.15'],
    profile,
    topics: a,
    steps: [
      ...[init(), add({}, BY_NAME), send(), send({ epoch: 1 }), send({ sequence: 1 })],
      ...[abort({}, ENDED_BY_NAME), ended()],
    ],
  }),
]

/** Non-transactional records interleaved with the records of two transactions, one of which is aborted. */
const MIXED = [
  ...[plain('first'), init(), init({ id: '@u' }), send({}, { version: 12 }), plain('second')],
  ...[send({ id: '@u', producer: 1 }, { version: 12 }), send({ sequence: 1 }, { version: 12 }), plain('third')],
]
const MIXED_ENDS = [abort(), ended(), end({ id: '@u', producer: 1 }), ended('@u')]

const FETCHED: readonly Scenario[] = [
  scenario(Fetch, 'committed records end where the oldest open transaction begins', {
    covers: ['12.18'],
    profile,
    topics: a,
    steps: [
      ...MIXED,
      ...[0, 1, 2, 5, 6, 7].map((offset) => read({ offset, isolationLevel: 1 })),
      ...[read({ isolationLevel: 0 }), ...MIXED_ENDS.slice(0, 2), read({ isolationLevel: 1 })],
      ...[read({ isolationLevel: 1, offset: 3 }), ...MIXED_ENDS.slice(2), read({ isolationLevel: 1 })],
    ],
  }),
  scenario(Fetch, 'aborted transactions are told to readers of committed records', {
    covers: ['12.18'],
    profile,
    topics: a,
    steps: [
      ...[...MIXED, ...MIXED_ENDS, send({ epoch: 1 }, { version: 12 }), abort({ epoch: 1 }), ended()],
      ...[0, 1, 2, 4, 5, 6, 7, 8, 9, 10].map((offset) => read({ offset, isolationLevel: 1 })),
      ...[read({ isolationLevel: 0 }), read({ isolationLevel: 1, partitionMaxBytes: 100 })],
    ],
  }),
  scenario(Fetch, 'the beginning of an open transaction is deleted', {
    covers: ['12.18', '7.2'],
    profile,
    topics: a,
    steps: [
      ...MIXED,
      call(DeleteRecords, {
        topics: [{ name: '@a', partitions: [{ partitionIndex: 0, offset: 2 }] }],
        timeoutMs: 5000,
      }),
      ...[producers(), read({ offset: 2, isolationLevel: 1 }), offsetAt(-1, { isolationLevel: 1 })],
      call(DeleteRecords, {
        topics: [{ name: '@a', partitions: [{ partitionIndex: 0, offset: -1 }] }],
        timeoutMs: 5000,
      }),
      ...[producers(), read({ offset: 6, isolationLevel: 1 }), ...MIXED_ENDS, read({ offset: 6, isolationLevel: 1 })],
    ],
  }),
]

const LISTED: readonly Scenario[] = [
  scenario(ListOffsets, 'offsets as readers of committed records see them', {
    covers: ['6.3', '12.18'],
    profile,
    topics: a,
    steps: [
      ...MIXED,
      ...[0, 1].flatMap((isolationLevel) =>
        [-1, -2, -3, TIME_MS, TIME_MS + 1].map((t) => offsetAt(t, { isolationLevel })),
      ),
      ...[...MIXED_ENDS, offsetAt(-1, { isolationLevel: 1 }), offsetAt(-1)],
    ],
  }),
]

const FETCHED_OFFSETS: readonly Scenario[] = [
  scenario(OffsetFetch, 'offsets of an open transaction', {
    covers: ['8.33', '12.16'],
    profile,
    topics: a,
    steps: [
      ...[commit({ offsets: [['@a', 1, 1]] }, { version: 9 }), init(), commitOffsets()],
      ...[false, true].flatMap((requireStable) => [
        fetchOffsets({
          requireStable,
          partitions: [
            ['@a', 0],
            ['@a', 1],
          ],
        }),
        fetchOffsets({ requireStable, partitions: [['@a', 1]] }),
      ]),
      ...[abort(), ended(), fetchOffsets({ requireStable: true, partitions: [['@a', 0]] })],
    ],
  }),
  scenario(OffsetFetch, 'all offsets of a group with an open transaction', {
    covers: ['8.33', '12.16'],
    profile,
    versions: [2, 10],
    topics: a,
    steps: [
      ...[commit({ offsets: [['@a', 1, 1]] }, { version: 9 }), init(), commitOffsets()],
      ...[fetchOffsets(), fetchOffsets({ requireStable: true })],
      ...[end(), ended(), fetchOffsets({ requireStable: true })],
    ],
  }),
]

export const TRANSACTIONS: readonly Scenario[] = [
  ...[COORDINATORS, PRODUCER_IDS, PRODUCED, FETCHED, LISTED, FETCHED_OFFSETS],
].flat()
