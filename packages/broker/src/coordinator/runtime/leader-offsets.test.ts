import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MetadataImage } from '@ottla/metadata'
import type { RequestInputOf } from '@ottla/protocol'
import type { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { LeaderOffsets, type LeaderOffsetsOptions } from './leader-offsets.ts'

test('end offset requests include the leader epoch, because a stale leader may have a shorter log', async () => {
  const partitions = [
    { index: 0, leader: 2, leaderEpoch: 7 },
    { index: 1, leader: 2, leaderEpoch: 9 },
  ]
  const topicsById = new Map([['id', { id: 'id', name: 't', partitions }]])
  const requests: RequestInputOf<typeof ListOffsets>[] = []
  const send = async (_: number, __: unknown, request: RequestInputOf<typeof ListOffsets>) => {
    requests.push(request)
    return {
      topics: [
        {
          partitions: [
            { partitionIndex: 0, errorCode: 0, offset: 5 },
            { partitionIndex: 1, errorCode: 75, offset: -1 },
          ],
        },
      ],
    }
  }
  const offsets = new LeaderOffsets({
    brokerId: 1,
    partitions: { find: () => undefined },
    lines: { send } as unknown as LeaderOffsetsOptions['lines'],
    image: () => ({ topicsById }) as unknown as MetadataImage,
  })
  const of = await offsets.of(new Map([['id', [0, 1]]]), 'log end')
  assert.deepEqual([of('id', 0), of('id', 1)], [5, 'UNKNOWN_LEADER_EPOCH'])
  const epochs = requests[0]!.topics!.flatMap(({ partitions }) => partitions!.map((one) => one.currentLeaderEpoch))
  assert.deepEqual(epochs, [7, 9])
})
