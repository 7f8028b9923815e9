/** AddPartitionsToTxn (24) and AddOffsetsToTxn (25). */

import type { VersionRange } from '@ottla/protocol'
import { AddPartitionsToTxn } from '@ottla/protocol/apis/24-add-partitions-to-txn.ts'
import { AddOffsetsToTxn } from '@ottla/protocol/apis/25-add-offsets-to-txn.ts'
import {
  abort,
  add,
  addAll,
  addOffsets,
  BY_NAME,
  described,
  ENDED_BY_NAME,
  end,
  ended,
  init,
  ONE_SEGMENT,
  type ProducerText,
  send,
  WRITTEN_BY_NAME,
} from '../requests-of-transactions.ts'
import type { Step } from '../scenario.ts'
import { type Scenario, scenario } from '../scenario.ts'

const profile = 'transactions'
const a = { a: { partitions: 3, configs: ONE_SEGMENT } }
/** The versions that brokers use, which batch several transactions in one request. */
const OF_BROKERS: VersionRange = [4, 5]

/** Requests from unknown or fenced producers. */
const strangers = (request: (text: ProducerText) => Step): Step[] => [
  init(),
  init(),
  request({ epoch: 0 }),
  request({ epoch: 2 }),
  request({ epoch: -1 }),
  request({ epoch: 1, producer: 5_000_000 }),
  request({ epoch: 1, id: '@unknown' }),
  request({ epoch: 1, id: '' }),
  request({ epoch: 1 }),
  abort({ epoch: 1 }, ENDED_BY_NAME),
  ended(),
]

export const ADD_PARTITIONS_TO_TXN: readonly Scenario[] = [
  scenario(AddPartitionsToTxn, 'partitions of a transaction', {
    covers: ['12.9', '12.19'],
    profile,
    topics: a,
    steps: [
      init(),
      add(),
      add(),
      described(),
      add({
        partitions: [
          ['@a', 0],
          ['@a', 2],
        ],
      }),
      described(),
      send({}, WRITTEN_BY_NAME),
      end({}, ENDED_BY_NAME),
      ended(),
      add({ partitions: [['@a', 1]] }),
      described(),
      abort({}, ENDED_BY_NAME),
      ended(),
    ],
  }),
  scenario(AddPartitionsToTxn, 'producers that are unknown or fenced', {
    covers: ['12.9'],
    profile,
    topics: a,
    steps: strangers(add),
  }),
  scenario(AddPartitionsToTxn, 'one partition that cannot be added keeps the others out', {
    covers: ['12.9'],
    profile,
    topics: a,
    steps: [
      init(),
      ...(
        [
          ['@a', 3],
          ['@a', -1],
          ['@missing', 0],
          ['not a name', 0],
          ['__consumer_offsets', 0],
        ] as const
      ).map((bad) => add({ partitions: [['@a', 0], bad, ['@a', 1]] })),
      described(),
      abort({}, ENDED_BY_NAME),
      ended(),
    ],
  }),
  scenario(AddPartitionsToTxn, 'no partitions, and one twice', {
    covers: ['12.9'],
    profile,
    topics: a,
    steps: [
      init(),
      add({ partitions: [] }),
      described(),
      add({
        partitions: [
          ['@a', 0],
          ['@a', 0],
        ],
      }),
      add({ partitions: [] }),
      described(),
      abort({}, ENDED_BY_NAME),
      ended(),
    ],
  }),
  scenario(AddPartitionsToTxn, 'several transactions in one request', {
    covers: ['12.9'],
    profile,
    versions: OF_BROKERS,
    topics: a,
    steps: [
      init(),
      init({ id: '@u' }),
      addAll([{}, { id: '@u', producer: 1, partitions: [['@a', 1]] }]),
      addAll([{ epoch: 5 }, { id: '@u', producer: 1, partitions: [['@a', 2]] }, { id: '@unknown' }]),
      addAll([{ partitions: [['@missing', 0]] }, { id: '@u', producer: 1 }]),
      described('@t', '@u'),
      abort({}, ENDED_BY_NAME),
      abort({ id: '@u', producer: 1 }, ENDED_BY_NAME),
      ended(),
      ended('@u'),
    ],
  }),
  scenario(AddPartitionsToTxn, 'no transactions in a request', {
    covers: ['12.9'],
    profile,
    versions: OF_BROKERS,
    steps: [addAll([])],
  }),
  scenario(AddPartitionsToTxn, 'questions whether a partition takes part', {
    covers: ['12.9', '12.14'],
    profile,
    versions: OF_BROKERS,
    topics: a,
    steps: [
      init(),
      add({ verifyOnly: true }),
      add({ partitions: [['@a', 1]] }),
      add({
        verifyOnly: true,
        partitions: [
          ['@a', 0],
          ['@a', 1],
          ['@a', 7],
        ],
      }),
      add({
        verifyOnly: true,
        partitions: [
          ['@a', 0],
          ['@a', 1],
        ],
      }),
      add({ verifyOnly: true, epoch: 1 }),
      add({ verifyOnly: true, producer: 5_000_000 }),
      add({ verifyOnly: true, id: '@unknown' }),
      add({ verifyOnly: true, id: '' }),
      addAll([{ verifyOnly: true, partitions: [['@a', 1]] }, { id: '@unknown' }]),
      end({}, ENDED_BY_NAME),
      ended(),
      add({ verifyOnly: true, partitions: [['@a', 1]] }),
    ],
  }),
]

export const ADD_OFFSETS_TO_TXN: readonly Scenario[] = [
  scenario(AddOffsetsToTxn, 'the offsets of a group take part', {
    covers: ['12.10'],
    profile,
    topics: a,
    steps: [
      init(),
      addOffsets(),
      described(),
      addOffsets(),
      addOffsets({ groupId: '@h' }),
      add({}, BY_NAME),
      described(),
      end({}, ENDED_BY_NAME),
      ended(),
      addOffsets({ groupId: '' }),
      described(),
      abort({}, ENDED_BY_NAME),
      ended(),
    ],
  }),
  scenario(AddOffsetsToTxn, 'producers that are unknown or fenced', {
    covers: ['12.10'],
    profile,
    steps: strangers(addOffsets),
  }),
]
