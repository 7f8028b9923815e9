/** DescribeProducers (61), DescribeTransactions (65) and ListTransactions (66): the APIs for operators. */

import type { VersionRange } from '@ottla/protocol'
import { DescribeProducers } from '@ottla/protocol/apis/61-describe-producers.ts'
import { DescribeTransactions } from '@ottla/protocol/apis/65-describe-transactions.ts'
import { ListTransactions } from '@ottla/protocol/apis/66-list-transactions.ts'
import { read } from '../requests-of-clients.ts'
import {
  abort,
  described,
  end,
  ended,
  init,
  listed,
  ONE_SEGMENT,
  producers,
  send,
} from '../requests-of-transactions.ts'
import { type Scenario, scenario } from '../scenario.ts'

const profile = 'transactions'
const a = { a: { partitions: 2, configs: ONE_SEGMENT } }
const STATES = ['Empty', 'Ongoing', 'PrepareCommit', 'PrepareAbort', 'CompleteCommit', 'CompleteAbort']
const OTHER_STATES = ['Dead', 'PrepareEpochFence', 'ongoing', 'NONSENSE', '']
const WITH_AGES: VersionRange = [1, 2]
const WITH_PATTERNS: VersionRange = [2, 2]

/** One transactional id in each non-transient state. */
const IN_ALL_STATES = [
  ...['@empty', '@ongoing', '@committed', '@aborted'].map((id) => init({ id })),
  ...[1, 2, 3].map((producer) => send({ id: ['', '@ongoing', '@committed', '@aborted'][producer]!, producer })),
  ...[end({ id: '@committed', producer: 2 }), abort({ id: '@aborted', producer: 3 })],
  ...[ended('@committed'), ended('@aborted')],
]
/** Ends the transactions, so that the topic can be deleted. */
const OVER = [abort({ id: '@ongoing', producer: 1 }), ended('@ongoing')]

export const DESCRIBE_PRODUCERS: readonly Scenario[] = [
  scenario(DescribeProducers, 'producers with and without a transaction', {
    covers: ['12.21'],
    profile,
    topics: a,
    steps: [
      ...[producers(), init(), send(), send({ sequence: 1 }), producers(), end(), ended(), producers()],
      ...[send({ epoch: 1 }), producers(), abort({ epoch: 1 }), ended(), producers()],
      ...[send({ producer: 5_000_000, transactional: false, sequence: 4 }), producers(), read()],
    ],
  }),
  scenario(DescribeProducers, 'partitions that are not there', {
    covers: ['12.21'],
    profile,
    topics: a,
    steps: [
      producers([
        ['@a', 0],
        ['@a', 5],
        ['@missing', 0],
        ['not a name', 0],
        ['', 0],
      ]),
      producers([]),
    ],
  }),
]

export const DESCRIBE_TRANSACTIONS: readonly Scenario[] = [
  scenario(DescribeTransactions, 'transactions in each state', {
    covers: ['12.21', '12.19'],
    profile,
    topics: a,
    steps: [...IN_ALL_STATES, described('@empty', '@ongoing', '@committed', '@aborted'), ...OVER],
  }),
  scenario(DescribeTransactions, 'ids that are not there', {
    covers: ['12.21'],
    profile,
    steps: [init(), described('@unknown', '@t', '', '@t')],
  }),
]

export const LIST_TRANSACTIONS: readonly Scenario[] = [
  scenario(ListTransactions, 'by state and by producer', {
    covers: ['12.21'],
    profile,
    topics: a,
    steps: [
      ...IN_ALL_STATES,
      listed(),
      ...[...STATES, ...OTHER_STATES].map((state) => listed({ stateFilters: [state] })),
      listed({ stateFilters: ['Empty', 'Ongoing', 'none', 'other'] }),
      listed({ producerIdFilters: [5_000_000] }),
      listed({ producerIdFilters: [-1] }),
      ...OVER,
    ],
  }),
  scenario(ListTransactions, 'by age', {
    covers: ['12.21'],
    profile,
    versions: WITH_AGES,
    topics: a,
    steps: [...IN_ALL_STATES, ...[-1, -5, 3_600_000].map((durationFilter) => listed({ durationFilter })), ...OVER],
  }),
  scenario(ListTransactions, 'by a pattern', {
    covers: ['12.21'],
    profile,
    versions: WITH_PATTERNS,
    topics: a,
    steps: [
      ...IN_ALL_STATES,
      ...[null, '', '.*', '.*-(empty|ongoing)', 'empty', '.*(', '[', '.*-ONGOING', '(?i).*-ONGOING'].map((pattern) =>
        listed({ transactionalIdPattern: pattern }),
      ),
      ...OVER,
    ],
  }),
]
