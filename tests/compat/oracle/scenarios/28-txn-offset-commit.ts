/** TxnOffsetCommit (28): offsets that are committed as part of a transaction. */

import type { VersionRange } from '@ottla/protocol'
import { TxnOffsetCommit } from '@ottla/protocol/apis/28-txn-offset-commit.ts'
import { DeleteGroups } from '@ottla/protocol/apis/42-delete-groups.ts'
import { OffsetDelete } from '@ottla/protocol/apis/47-offset-delete.ts'
import {
  commit,
  committed,
  described as describedGroup,
  fetchOffsets,
  listed as listedGroups,
  nextFully,
  settled,
} from '../requests-of-groups.ts'
import {
  abort,
  addOffsets,
  commitOffsets,
  described,
  ENDED_BY_NAME,
  end,
  ended,
  init,
  ONE_SEGMENT,
} from '../requests-of-transactions.ts'
import { call, type RequestStep, type Scenario, scenario } from '../scenario.ts'

const profile = 'transactions'
const a = { a: { partitions: 3, configs: ONE_SEGMENT } }
const WITH_MEMBERS: VersionRange = [3, 5]

const NEWEST: VersionRange = [5, 5]

const deleted = (): RequestStep => call(DeleteGroups, { groupsNames: ['@g'] })

const stable = fetchOffsets({ requireStable: true, partitions: [['@a', 0]] }, { version: 9 })

export const TXN_OFFSET_COMMIT: readonly Scenario[] = [
  scenario(TxnOffsetCommit, 'offsets count once the transaction is committed', {
    covers: ['12.16'],
    profile,
    topics: a,
    steps: [
      ...[commit({ offsets: [['@a', 0, 1]] }, { version: 9 }), init(), addOffsets(), commitOffsets()],
      ...[committed(), stable, end({}, ENDED_BY_NAME), ended(), committed(), stable],
    ],
  }),
  scenario(TxnOffsetCommit, 'offsets of an aborted transaction are dropped', {
    covers: ['12.16'],
    profile,
    topics: a,
    steps: [
      ...[init(), addOffsets(), commitOffsets(), committed(), stable],
      ...[abort({}, ENDED_BY_NAME), ended(), committed(), stable],
    ],
  }),
  scenario(TxnOffsetCommit, 'a later commit outside the transaction wins', {
    covers: ['12.16'],
    profile,
    topics: a,
    steps: [
      ...[init(), addOffsets(), commitOffsets(), commit({ offsets: [['@a', 0, 3]] }, { version: 9 })],
      ...[committed(), stable, end({}, ENDED_BY_NAME), ended(), committed(), stable],
    ],
  }),
  scenario(TxnOffsetCommit, 'a group that was not added', {
    covers: ['12.14', '12.16'],
    profile,
    topics: a,
    steps: [init(), commitOffsets(), described(), committed(), abort({}, ENDED_BY_NAME), ended()],
  }),
  scenario(TxnOffsetCommit, 'topics that are not there', {
    covers: ['12.16'],
    profile,
    topics: a,
    steps: [
      ...[init(), addOffsets()],
      commitOffsets({
        offsets: [
          ['@a', 0, 1],
          ['@a', 5, 1],
          ['@missing', 0, 1],
          ['@a', 1, 2, 'x'.repeat(5000)],
          ['@a', 2, -1, null],
        ],
      }),
      commitOffsets({ offsets: [['@missing', 0, 1]] }),
      commitOffsets({ offsets: [] }),
      ...[end({}, ENDED_BY_NAME), ended(), committed()],
    ],
  }),
  scenario(TxnOffsetCommit, 'producers that are unknown or fenced', {
    covers: ['12.16'],
    profile,
    topics: a,
    steps: [
      ...[
        init(),
        init(),
        commitOffsets(),
        commitOffsets({ epoch: 2 }),
        commitOffsets({ epoch: 1, producer: 5_000_000 }),
      ],
      ...[commitOffsets({ epoch: 1, id: '@unknown' }), commitOffsets({ epoch: 1, id: '' })],
      ...[
        commitOffsets({ epoch: 1, groupId: '' }),
        committed(),
        described(),
        abort({ epoch: 1 }, ENDED_BY_NAME),
        ended(),
      ],
    ],
  }),
  scenario(TxnOffsetCommit, 'a group that has nothing but offsets of an open transaction', {
    covers: ['12.16'],
    profile,
    versions: NEWEST,
    topics: a,
    steps: [
      ...[init(), commitOffsets(), describedGroup(), listedGroups(), deleted(), committed(), stable],
      ...[end(), ended(), describedGroup(), listedGroups(), committed(), deleted(), committed()],
    ],
  }),
  scenario(TxnOffsetCommit, 'offsets are deleted while a transaction is open', {
    covers: ['12.16'],
    profile,
    versions: NEWEST,
    topics: a,
    steps: [
      ...[commit({ offsets: [['@a', 1, 1]] }, { version: 9 }), init()],
      commitOffsets({
        offsets: [
          ['@a', 0, 5],
          ['@a', 1, 5],
          ['@a', 2, 5],
        ],
      }),
      call(OffsetDelete, {
        groupId: '@g',
        topics: [{ name: '@a', partitions: [{ partitionIndex: 0 }, { partitionIndex: 1 }] }],
      }),
      ...[committed(), end(), ended(), committed()],
    ],
  }),
  scenario(TxnOffsetCommit, 'members of a classic group', {
    covers: ['12.16'],
    profile,
    versions: WITH_MEMBERS,
    topics: a,
    steps: [
      ...[...settled(), init(), addOffsets()],
      commitOffsets(),
      commitOffsets({ generation: 1, memberId: '#0' }),
      commitOffsets({ generation: 0, memberId: '#0' }),
      commitOffsets({ generation: 2, memberId: '#0' }),
      commitOffsets({ generation: 1, memberId: 'stranger' }),
      commitOffsets({ generation: 1 }),
      commitOffsets({ memberId: '#0' }),
      commitOffsets({ generation: 1, memberId: '#0', groupInstanceId: 'instance' }),
      ...[end({}, ENDED_BY_NAME), ended(), committed()],
    ],
  }),
  scenario(TxnOffsetCommit, 'members of a consumer group', {
    covers: ['12.16'],
    profile,
    versions: WITH_MEMBERS,
    topics: a,
    steps: [
      ...[nextFully(), init(), addOffsets()],
      commitOffsets(),
      commitOffsets({ generation: 2, memberId: '@m' }),
      commitOffsets({ generation: 0, memberId: '@m' }),
      commitOffsets({ generation: 3, memberId: '@m' }),
      commitOffsets({ generation: 2, memberId: 'stranger' }),
      commitOffsets({ generation: 2 }),
      commitOffsets({ memberId: '@m' }),
      ...[end({}, ENDED_BY_NAME), ended(), committed()],
    ],
  }),
  scenario(TxnOffsetCommit, 'groups that are not there', {
    covers: ['12.16'],
    profile,
    versions: WITH_MEMBERS,
    topics: a,
    steps: [
      ...[init(), addOffsets()],
      commitOffsets({ generation: 1, memberId: 'member' }),
      commitOffsets({ memberId: 'member' }),
      commitOffsets({ generation: 0 }),
      ...[abort({}, ENDED_BY_NAME), ended(), committed()],
    ],
  }),
]
