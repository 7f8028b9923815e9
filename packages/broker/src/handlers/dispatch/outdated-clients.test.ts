import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TaskHealth } from '@ottla/base/logging'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { OutdatedClients } from './outdated-clients.ts'

test('an old client is logged once a minute, and is a problem until it has stopped, whatever the number of ids', () => {
  let nowMs = 0
  const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs }
  const log = new MemoryLogger()
  const health = new TaskHealth(clock)
  const clients = new OutdatedClients({ clock, logger: health.observing(log) })
  const report = (id: string) => clients.report(id, { address: '10.0.0.1', api: 'Produce', remedy: 'Upgrade' })
  const failing = () =>
    health
      .failures()
      .map(({ subject }) => subject)
      .join('')
  assert.deepEqual([...'aba'].map(report), [false, false, true])
  for (const id of 'cdefgh') report(id)
  assert.deepEqual([failing(), log.lines.length], ['abcde', 5])
  for (; nowMs <= 20 * 60_000; nowMs += 10_000) report('a')
  assert.deepEqual([failing(), log.lines.length], ['a', 25])
  nowMs += 15 * 60_000
  assert.equal(failing(), '')
})
