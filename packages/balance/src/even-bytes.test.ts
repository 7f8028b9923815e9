import assert from 'node:assert/strict'
import { test } from 'node:test'
import { enforceBytesLimit, evenBytes } from './even-bytes.ts'
import { Placement } from './placement.ts'
import { changesBy, smallCluster } from './testing/small-clusters.ts'

type Case = readonly [rule: string, brokers: string, rows: string, changes: string, trigger?: number]

const FOR_THE_AIM: readonly Case[] = [
  ['nothing is copied within the trigger', '12', '27x 1, 23x 2', ''],
  ['after the first copy, the plan goes on to the aim', '12', '28x 1, 22x 2', '0:2 1:2'],
  ['the largest replica moves with which no broker crosses the mean', '12', '1 6GB, 1 4GB, 1 3GB, 1, 2 6GB', '1:2'],
  ['if none fits, the smallest moves that narrows the gap', '12', '1 83GB, 1 15GB, 1 14GB, 2x 2 44GB', '2:2'],
  ['brokers do not merely swap their bytes', '12', '2x 1 10GB, 2 9.6GB', ''],
  ['a small partition does not move', '12', '1 10GB, 1 0.1GB, 2 0GB', ''],
  ['a new broker first gets a part of each major topic', '12', '2x 1 a 4GB, 4x 1 b 2GB', '0:2 2:2 3:2'],
  ['no move overloads a broker', '12', '3x 1 1MB/s, 2 3MB/s', ''],
  ['brokers that lack a major topic get it first', '1234', '2x 4, 7x 12 a', '2:34 3:43 4:32 5:13'],
  ['a broker that has its share of a topic gets another topic first', '123', '4x 21 b, 23 b, 31 a, 1 a', '0:23 1:31'],
  ['the giver does not fall below the mean', '123', '6x 13 4GB, 3, 31 10GB', '0:23 1:23 5:23 6:2 7:21'],
  ['a pair without a move does not hold up the others', '1234', '3 10GB, 4 a, 42 a, 4 10GB', '1:1 2:12'],
  ['replicas that are too large to move are swapped', '12', '1, 2x 1 10GB, 2x 2 6GB', '0:2 1:2 3:1'],
  ['brokers within the aim swap nothing', '12', '2 6GB, 2 7GB, 2x 21 15GB, 4x 1 12GB, 2 5GB, 4x 2 12GB, 2 4GB', '1:1'],
  ['no swap breaks a higher goal', '1234', '4x 4 20GB, 3 20GB, 2 3GB, 4 20GB', '0:1 1:2'],
]

for (const [rule, brokers, rows, changes, trigger = 0.1] of FOR_THE_AIM)
  test(rule, () =>
    assert.equal(
      changesBy((placement) => evenBytes(placement, trigger), smallCluster(brokers, rows)),
      changes,
    ),
  )

const FOR_THE_LIMIT: readonly Case[] = [
  ['a move may overload a broker', '12', '3x 1 1MB/s, 2 3MB/s', '0:2'],
  ['nothing is copied within the limit', '12', '27x 1, 23x 2', ''],
  ['nothing is copied within a higher trigger', '12', '3x 1, 2', '', 0.6],
  ['after the first copy, the plan goes on to the limit', '12', '19x 1 1MB/s, 11x 2 2MB/s', '0:2 1:2 2:2', 0.25],
  ['a topic is spread from a difference of two replicas', '1234', '3x 42 a, 4 10GB', '0:32 1:13 2:12'],
  ['a topic that differs by one replica is not preferred', '1234', '32 10GB, 3 b, 2x 1 b, 1 b 2GB', '1:4 4:4'],
  [
    'a topic of which the giver has only its share is not preferred',
    '123',
    '3x 3 b 20GB, 2x 2 b, 4x 1 b 5GB',
    '0:2 2:1 5:2 6:3',
  ],
]

for (const [rule, brokers, rows, changes, trigger = 0.05] of FOR_THE_LIMIT)
  test(`as the last resort, ${rule}`, () =>
    assert.equal(
      changesBy((placement) => enforceBytesLimit(placement, trigger), smallCluster(brokers, rows)),
      changes,
    ))

test('each move says that it is for the bytes, and whether it only makes room', () => {
  const purposesOf = (rows: string) => {
    const placement = new Placement(smallCluster('12', rows))
    evenBytes(placement, 0.1)
    return [0, 1, 2, 3].flatMap((index) => placement.purposeOf(index) ?? [])
  }
  const goal = 'bytes'
  assert.deepEqual(purposesOf('1, 2x 1 10GB, 2x 2 6GB'), [{ goal }, { goal }, { goal, makesRoom: true }])
  assert.deepEqual(purposesOf('1 83GB, 1 15GB, 1 14GB, 2x 2 44GB'), [{ goal }])
})

test('after the first large copy, the trigger makes no difference', () => {
  for (const [step, trigger, rows] of [
    [evenBytes, 0.1, '9x 2, 11x 43 10GB, 4x 41 0GB, 23 6GB, 5x 14 8GB'],
    [enforceBytesLimit, 0.2, '4x 4 10GB moving, 4x 431 b 4GB'],
  ] as const) {
    const changesWith = (second: number) =>
      changesBy(
        (placement) => {
          evenBytes(placement, 0.1)
          step(placement, second)
        },
        smallCluster('1234', rows),
      )
    assert.equal(changesWith(trigger), changesWith(Number.POSITIVE_INFINITY))
  }
})
