/**
 * Enumerates short sequences of events for one replica of a tiered partition. After each sequence, the replica must be
 * the leader and have every uploaded record.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ReplicaPair } from '../../testing/replica-pair.ts'

/** The running time grows sixfold with each additional event in a sequence. */
const DEPTH = 2

const EVENTS: { readonly [name: string]: (pair: ReplicaPair) => unknown } = {
  leads: (pair) => pair.elect(1),
  follows: (pair) => pair.elect(2),
  shrink: (pair) => pair.publish({ isr: [pair.image.leader] }),
  rejoin: (pair) => pair.rejoin(),
  /** Replica 1 stops receiving metadata images, or receives the newest image. */
  stale: (pair) => {
    pair.isStale = !pair.isStale
    pair.publish()
  },
  restart: (pair) => pair.restart({ fromBackup: false }),
  restore: (pair) => pair.restart({ fromBackup: true }),
  restoreCluster: (pair) => pair.restoreCluster(),
  read: async (pair) => {
    await pair.readManifest(1)
    pair.raiseEpoch()
  },
  append: (pair) => pair.append(1),
  upload: (pair) => pair.upload(),
  tier: (pair) => {
    pair.isTiered = true
    pair.publish()
  },
}

/** The search is breadth first. A sequence is extended only if no earlier sequence has reached the same state. */
async function explore(start: readonly string[], { isTiered }: { readonly isTiered: boolean }) {
  const seen = new Set<string>()
  const failures: string[] = []
  let level = [start]
  for (let length = 0; length < DEPTH; length++) {
    const sequences = level.flatMap((events) => Object.keys(EVENTS).map((name) => [...events, name]))
    level = []
    for (const events of sequences) {
      try {
        const pair = await ReplicaPair.open({ isTiered })
        let state = ''
        for (const name of events) {
          await EVENTS[name]!(pair)
          state = await pair.observe()
        }
        if (seen.has(state)) continue
        seen.add(state)
        await pair.check()
        level.push(events)
      } catch (error) {
        failures.push(`${events.join(' ')}: ${(error as Error).message}`)
      }
    }
  }
  return failures
}

const STARTS = [
  'follows upload',
  'stale follows upload',
  'read stale follows upload',
  'restart stale follows upload',
  'upload restoreCluster',
]

for (const start of STARTS) {
  test(`no uploaded record is lost in any event sequence that follows "${start}"`, async () => {
    assert.deepEqual(await explore(start.split(' '), { isTiered: true }), [])
  })
}

test('no uploaded record is lost in any event sequence if tiering was enabled while the replica missed metadata updates', async () => {
  assert.deepEqual(await explore(['stale', 'follows', 'tier', 'upload'], { isTiered: false }), [])
})

test('a follower does not truncate uploaded records for a restored leader', async () => {
  const pair = await ReplicaPair.open({ isTiered: true })
  pair.elect(1)
  pair.elect(2)
  assert.ok(await pair.upload())
  await pair.restoreCluster({ logs: [2] })
  // The manifest predates the restore, but has the current leader epoch.
  pair.elect(2)
  await pair.readManifest(1)
  await pair.rejoin()
  await pair.check()
})
