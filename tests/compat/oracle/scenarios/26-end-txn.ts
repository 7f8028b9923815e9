/** EndTxn (26) and WriteTxnMarkers (27): how transactions end. */

import type { VersionRange } from '@ottla/protocol'
import { EndTxn } from '@ottla/protocol/apis/26-end-txn.ts'
import { WriteTxnMarkers } from '@ottla/protocol/apis/27-write-txn-markers.ts'
import { offsetAt, read } from '../requests-of-clients.ts'
import {
  abort,
  add,
  BY_NAME,
  described,
  ENDED_BY_NAME,
  end,
  ended,
  init,
  mark,
  ONE_SEGMENT,
  producers,
  send,
  WRITTEN_BY_NAME,
} from '../requests-of-transactions.ts'
import { type Scenario, type Step, scenario } from '../scenario.ts'

const profile = 'transactions'
const a = { a: { partitions: 2, configs: ONE_SEGMENT } }
/** The versions that retain the producer epoch, and the versions that bump it after each transaction (KIP-890). */
const SAME_EPOCH: VersionRange = [0, 4]
const NEXT_EPOCH: VersionRange = [5, 5]

const READ = [read(), read({ isolationLevel: 1 }), offsetAt(-1, { isolationLevel: 1 })]

/** Adds a partition with one record to the transaction, as a client of either protocol does. */
const written = (sequence = 0): Step[] => [add({}, BY_NAME), send({ sequence }, WRITTEN_BY_NAME)]

export const END_TXN: readonly Scenario[] = [
  scenario(EndTxn, 'a transaction is committed, and the next one aborted', {
    covers: ['12.11', '12.18', '12.19'],
    profile,
    versions: SAME_EPOCH,
    topics: a,
    steps: [
      ...[init(), ...written(), end(), ended(), end(), abort(), ...READ],
      ...[...written(1), abort(), ended(), abort(), end(), ...READ, described()],
    ],
  }),
  scenario(EndTxn, 'an end raises the epoch', {
    covers: ['12.12', '12.13', '12.18'],
    profile,
    versions: NEXT_EPOCH,
    topics: a,
    steps: [
      ...[init(), send(), end(), ended(), end(), abort(), ...READ],
      ...[end({ epoch: 1 }), send({ epoch: 1 }), end({ epoch: 0 }), abort({ epoch: 0 }), abort({ epoch: 1 }), ended()],
      ...[abort({ epoch: 1 }), end({ epoch: 1 }), end({ epoch: 2 }), ...READ, described()],
    ],
  }),
  scenario(EndTxn, 'an abort of nothing raises the epoch', {
    covers: ['12.12'],
    profile,
    versions: NEXT_EPOCH,
    steps: [
      ...[init(), end(), described(), abort(), ended(), abort({ epoch: 1 }), ended(), abort({ epoch: 1 })],
      ...[abort({ epoch: 0 }), end({ epoch: 2 }), described()],
    ],
  }),
  scenario(EndTxn, 'a transaction without anything in it', {
    covers: ['12.11'],
    profile,
    versions: SAME_EPOCH,
    steps: [init(), end(), abort(), described()],
  }),
  scenario(EndTxn, 'producers that are unknown or fenced', {
    covers: ['12.11', '12.12'],
    profile,
    topics: a,
    steps: [
      ...[init(), init(), add({ epoch: 1 }, BY_NAME)],
      ...[true, false].flatMap((committed) => [
        end({ committed, epoch: 0 }),
        end({ committed, epoch: 2 }),
        end({ committed, epoch: 1, producer: 5_000_000 }),
        end({ committed, epoch: 1, id: '@unknown' }),
        end({ committed, epoch: 1, id: '' }),
      ]),
      ...[described(), end({ epoch: 1 }), ended()],
    ],
  }),
]

export const WRITE_TXN_MARKERS: readonly Scenario[] = [
  scenario(WriteTxnMarkers, 'an operator ends what hangs', {
    covers: ['12.17', '12.18'],
    profile,
    topics: a,
    steps: [
      ...[init(), ...written(), producers(), offsetAt(-1, { isolationLevel: 1 })],
      ...[mark([{ committed: false }]), producers(), ...READ],
      ...[abort({}, ENDED_BY_NAME), ended(), producers(), ...READ],
    ],
  }),
  scenario(WriteTxnMarkers, 'a producer without a transaction', {
    covers: ['12.17', '12.18'],
    profile,
    topics: a,
    steps: [mark([{ producer: 5_000_000, epoch: 3 }]), producers(), ...READ],
  }),
  scenario(WriteTxnMarkers, 'epochs of producers and of coordinators', {
    covers: ['12.17'],
    profile,
    topics: a,
    steps: [
      mark([{ producer: 5_000_000, epoch: 3, coordinatorEpoch: 2 }]),
      mark([{ producer: 5_000_000, epoch: 2, coordinatorEpoch: 2 }]),
      mark([{ producer: 5_000_000, epoch: 3, coordinatorEpoch: 1 }]),
      mark([{ producer: 5_000_000, epoch: 3, coordinatorEpoch: 2 }]),
      mark([{ producer: 5_000_000, epoch: 3, coordinatorEpoch: 2, transactionVersion: 2 }]),
      mark([{ producer: 5_000_000, epoch: 4, coordinatorEpoch: 3, transactionVersion: 2 }]),
      mark([{ producer: 5_000_000, epoch: 4, coordinatorEpoch: -1, transactionVersion: 2 }]),
      mark([{ producer: 5_000_000, epoch: -1, coordinatorEpoch: 3 }]),
      producers(),
      read(),
    ],
  }),
  scenario(WriteTxnMarkers, 'markers of an open transaction need its epoch, or the next', {
    covers: ['12.17'],
    profile,
    topics: a,
    steps: [
      ...[init(), send()],
      ...[mark([{ transactionVersion: 2 }]), producers(), send({ sequence: 1 })],
      ...[mark([{ transactionVersion: 2, epoch: 1 }]), producers(), send({ sequence: 2 })],
      ...[abort(), ended(), ...READ],
    ],
  }),
  scenario(WriteTxnMarkers, 'several markers, and partitions that are not there', {
    covers: ['12.17'],
    profile,
    topics: a,
    steps: [
      mark([
        {
          producer: 5_000_000,
          partitions: [
            ['@a', 0],
            ['@a', 1],
            ['@a', 7],
            ['@missing', 0],
            ['not a name', 0],
          ],
        },
        { producer: 6_000_000, committed: false },
      ]),
      mark([{ producer: 5_000_000, partitions: [['__consumer_offsets', 0]] }]),
      mark([{ producer: 5_000_000, partitions: [] }]),
      mark([]),
      producers([
        ['@a', 0],
        ['@a', 1],
      ]),
    ],
  }),
]
