import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ByteBudget } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { LARGE_BLOCK_BYTES, OpenSegments } from '../segment/open-segments.ts'
import { RemoteBlocks } from './remote-blocks.ts'

test('the number of reads that wait for memory is bounded', async () => {
  const blocks = new RemoteBlocks(new OpenSegments({ replyBytes: new ByteBudget('replies', 4 * LARGE_BLOCK_BYTES) }))
  let waiting = 2000
  const ended = () => waiting--
  for (let count = 0; count < 2000; count++) blocks.takeBlock(LARGE_BLOCK_BYTES, 'wait').then(ended, ended)
  await new FakeTime().settle()
  assert.equal(waiting, 1000)
})

test('a read that may be skipped does not wait behind reads that wait for the response budget', async () => {
  const pool = new OpenSegments({ replyBytes: new ByteBudget('replies', 4 * LARGE_BLOCK_BYTES) })
  const blocks = new RemoteBlocks(pool)
  pool.takeBlock(4 * LARGE_BLOCK_BYTES, 'exceed')
  void blocks.takeBlock(3 * LARGE_BLOCK_BYTES, 'wait')
  assert.equal(await blocks.takeBlock(LARGE_BLOCK_BYTES, 'skip'), null)
})
