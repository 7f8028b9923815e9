import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withSite } from '../testing/restore-site.ts'
import { pollUntil, presentTopics } from './cluster.ts'

test(
  'a wait lasts as long as it makes progress, and fails a minute after the last progress',
  withSite(async (site) => {
    const startMs = site.time.monotonicMs()
    const seconds = () => Math.floor((site.time.monotonicMs() - startMs) / 1000)
    await pollUntil(site, async () => (seconds() < 100 ? { left: 2 - Math.floor(seconds() / 50), reason: '' } : null))
    await assert.rejects(
      pollUntil(site, async () => ({ left: seconds() < 110 ? 2 : 1, reason: 'Stuck' })),
      /Stuck/,
    )
    assert.equal(seconds(), 170)
    site.time.after(1000, () => site.time.jumpWall(3_600_000))
    await pollUntil(site, async () => (seconds() < 175 ? { left: 1, reason: 'The clock was set' } : null))
    const stop = new AbortController()
    site.time.after(1000, () => stop.abort(new Error('Interrupted')))
    const waiting = pollUntil({ ...site, signal: stop.signal }, async () => ({ left: 1, reason: 'Stuck' }))
    await assert.rejects(waiting, /Interrupted/)
  }),
)

test(
  'a topic that the user may not see does not count as absent',
  withSite(async (site) => {
    await site.fill('a', 'b')
    assert.deepEqual([...(await presentTopics(site, ['a', 'c'])).keys()], ['a'])
    await site.deny('all topic b')
    await assert.rejects(presentTopics(site, ['a', 'b']), { error: 'TOPIC_AUTHORIZATION_FAILED' })
  }),
)
