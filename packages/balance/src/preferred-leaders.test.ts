import assert from 'node:assert/strict'
import { test } from 'node:test'
import { evenLeaders } from './preferred-leaders.ts'
import { changesBy, smallCluster } from './testing/small-clusters.ts'

type Case = readonly [rule: string, brokers: string, rows: string, changes: string]

const CASES: readonly Case[] = [
  ['a broker with too many leaders gives some', '123', '3x 123, 2, 3', '0:213'],
  ['a broker with too few leaders gets some', '123', '2x 13, 2x 23', '0:31'],
  ['the neighbors of the mean are even', '12', '3x 12, 2x 21', ''],
  ['a chain passes through a broker that has its share', '123', '2x 12, 23', '0:21 2:32'],
  ['the replica that leads the fewest takes over', '123', '123, 4x 1, 2', '0:321'],
  ['a moving partition keeps its leader', '12', '12 moving, 12', '1:21'],
  ['a stopped broker gets no leadership', '12', '89 a, 19 a, 12 a', '2:21'],
  ['the least even topic gives the leader', '12', '12 a, 2 a, 2x 12 b', '2:21'],
  ['no transfer overloads a broker', '12', '3x 12 1MB/s, 2 3MB/s', ''],
  ['the leaders of major topics are exchanged', '12', '2x 12 a, 2x 21 b', '0:21 2:12'],
  ['the leaders of minor topics are not', '12', '2x 12 a 0GB, 2x 21 b 0GB, 1, 2', ''],
  ['a topic within half and twice its share stays', '12', '3x 12 a, 21 a, 12 b, 3x 21 b', ''],
  ['a topic with two leaders on one broker gives before one with a single leader', '12', '21, 2x 21 a', '1:12'],
  ['a topic that differs by one between two brokers stays', '123', '3, 3x 23 b, 2', '1:32'],
  ['of equal brokers, the lowest id takes over', '1234', '3x 3241', '0:1243 1:2341'],
  ['a broker that takes a leader for its topic gives one of another back', '12', '2x 21 b, 2x 12', '0:12 2:21'],
  ['a topic is not spread at the cost of the traffic', '12', '21 3MB/s, 5x 12 c 1MB/s', '1:21'],
  ['a topic skips an overloaded replica for the next', '123', '3x 123 a 1MB/s, 3x 2 2MB/s, 3x 31', '0:321 6:13'],
  ['moving partitions keep their leaders although their topic is uneven', '1234', '2x 31 c moving', ''],
  [
    'a broker above its share of a topic gives to one that has its share',
    '1234',
    '5x 14, 5x 34 b',
    '0:41 1:41 5:43 6:43',
  ],
  ['brokers within the aim for a topic do not trade', '1234', '21x 12 a, 19x 2 a, 40x 3 a, 19x 1, 21x 2, 40x 4', ''],
  ['a topic with a single leader may give it to make room', '12', '3x 12, 6x 21 b', '0:21 3:12 4:12 5:12'],
  [
    'another topic becomes less even only while a broker is short',
    '12',
    '4x 12 a, 4x 12 b, 4x 21 b, 4x 2',
    '0:21 8:12',
  ],
  ['a topic skips a replica whose broker can give nothing back', '1234', '2x 4132 b, 6x 1', '0:3142'],
  ['a broker with too few leaders gets as many as it lacks', '12345', '3x 15, 3x 25, 3x 35, 3x 45', '0:51 3:52'],
  ['making room crowds no other topic', '1234', '2x 1, 4x 42, 3x 1342 c', '2:24 6:2341 7:3142 8:3142'],
  ['making room leaves no broker short of a topic', '12', '3x 1, 5x 21 a', '3:12'],
  ['a transfer for a topic has one taker', '123', '12, 4x 321 b, 2x 23', '1:123 2:231'],
  ['a later pass uses the room that an earlier one has made', '123', '7x 13, 6x 2, 6x 32 a, 13', '0:31 13:23'],
  [
    'the replica with the fewest leaders of the topic takes over',
    '123',
    '8x 21, 321 a, 12 a, 10x 3 a, 13x 12, 32',
    '8:123 9:21 20:21 21:21',
  ],
  [
    'beyond the limit, a light load holds up no transfer',
    '1234',
    '3x 1423 1MB/s, 3x 41 0GB 0.05MB/s',
    '0:2413 1:3421 3:14',
  ],
]

for (const [rule, brokers, rows, changes] of CASES)
  test(rule, () => assert.equal(changesBy(evenLeaders, smallCluster(brokers, rows)), changes))
