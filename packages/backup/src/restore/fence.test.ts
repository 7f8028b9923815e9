import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Producer } from '@ottla/client/producer'
import { setError } from '@ottla/client/testing/intercepts.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { type RestoreSite, withSite } from '../testing/restore-site.ts'
import { presentTopics } from './cluster.ts'
import { checkQuiet, fence, liftFence, withoutFence, writersOf } from './fence.ts'

async function filled(site: RestoreSite) {
  await site.fill('a')
  return (await presentTopics(site, ['a'])).get('a')!
}

test('only the fence itself is no setting of the topic', () => {
  assert.deepEqual(withoutFence({ 'max.message.bytes': '0', 'retention.ms': '0' }), { 'retention.ms': '0' })
})

test(
  'a fence gives the ends of all partitions, and an error of a leader is not taken for one',
  withSite(async (site) => {
    const topic = await filled(site)
    await site.send('a', [{ partition: 1, value: 'x' }])
    assert.deepEqual(await fence(site, topic), [4, 5])
    site.faults.once(ListOffsets, async (_, send) => {
      const response = await send()
      setError(response.topics[0]!.partitions[0], 'TOPIC_AUTHORIZATION_FAILED')
      return response
    })
    await assert.rejects(fence(site, topic), /find the end of "a-0"/)
    await site.stopSecond()
    await assert.rejects(fence(site, topic), /Cannot stop the writes to a/)
  }),
)

test(
  'a topic that was replaced has no final ends, and its successor is not changed by a lift',
  withSite(async (site) => {
    const topic = await filled(site)
    await site.recreate('a')
    assert.equal(await fence(site, topic), null)
    const second = (await presentTopics(site, ['a'])).get('a')!
    site.faults.once(ListOffsets, async (_, send) => {
      const response = await send()
      site.faults.on(Metadata, async (request, next) => {
        if (request.topics?.[0]?.name !== 'a') return await next()
        site.faults.clear()
        await site.deleteTopic('a')
        return await next()
      })
      // The leader has a record that consumers cannot read yet, so the fence looks again.
      Object.assign(response.topics[0]!.partitions[0]!, { offset: 5 })
      return response
    })
    assert.equal(await fence(site, second), null)
    assert.equal(await liftFence(site, topic), false)
    await site.createTopic('a', { configs: { 'max.message.bytes': '900' } })
    assert.deepEqual([await liftFence(site, topic), await site.settings('a')], [false, { 'max.message.bytes': '900' }])
  }),
)

test(
  'only a connected producer is a writer, and it is waited for until its last write is old enough',
  withSite(async (site) => {
    await site.send('a', [{ value: 'x' }])
    await site.join('g', 'a')
    await site.rows('a')
    assert.deepEqual(await writersOf(site, 'a'), [])
    const topic = (await presentTopics(site, ['a'])).get('a')!
    await site.fill('b')
    const waitedMs = async (name: string) => {
      const startMs = site.time.monotonicMs()
      await checkQuiet(site, name === 'a' ? topic : (await presentTopics(site, [name])).get(name)!, 5000)
      return Math.round((site.time.monotonicMs() - startMs) / 1000) * 1000
    }
    await site.time.sleep(2000)
    assert.deepEqual([await waitedMs('a'), await waitedMs('b'), await waitedMs('b')], [0, 3000, 0])
    await using client = await site.application()
    await using producer = new Producer(client)
    await producer.send('b', { value: 'x' })
    assert.equal(await waitedMs('b'), 5000)
    await producer.send('b', { value: 'y' })
    const stop = new AbortController()
    site.time.after(1000, () => stop.abort(new Error('Interrupted')))
    const startMs = site.time.monotonicMs()
    const other = (await presentTopics(site, ['b'])).get('b')!
    await assert.rejects(checkQuiet({ ...site, signal: stop.signal }, other, 5000), /Interrupted/)
    assert.equal(site.time.monotonicMs() - startMs, 1000)
  }),
)

test(
  'a broker with the id 0 applies a fence, and a lift brings back the limit that the topic had',
  withSite(async (site) => {
    const other = await site.otherCluster({ 'node.id': '0' })
    await other.createTopic('a', { configs: { 'max.message.bytes': '900' } })
    const cluster = { ...site, client: other.client }
    const topic = (await presentTopics(cluster, ['a'])).get('a')!
    assert.deepEqual([await fence(cluster, topic), await liftFence(cluster, topic)], [[0, 0], true])
    assert.deepEqual(await other.settings('a'), { 'max.message.bytes': '900' })
  }),
)
