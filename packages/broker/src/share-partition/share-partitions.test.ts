import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ShareFixture } from '../testing/share-fixture.ts'

test('a share partition is found only by its group, topic and partition together', async () => {
  const { shares, source } = await ShareFixture.open()
  const { topicId, index } = source.partition
  const opened = shares.partitions.open('g', source.partition)
  assert.equal(shares.partitions.find('g', topicId, index), opened)
  assert.equal(shares.partitions.find('h', topicId, index), undefined)
  assert.equal(shares.partitions.find('g', 'other', index), undefined)
  assert.equal(shares.partitions.find('g', topicId, index + 1), undefined)
})
