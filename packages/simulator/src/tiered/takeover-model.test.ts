import assert from 'node:assert/strict'
import { test } from 'node:test'
import { explore, type ModelEvent, stateAfter, type TopicKind } from './takeover-model.ts'

/** Returns the number of records that the last leader serves, and the errors in the log. */
async function outcome(kind: TopicKind, events: readonly ModelEvent[]): Promise<[number, string[]]> {
  const { violation, served, errors } = await stateAfter(kind, events)
  assert.equal(violation, null)
  return [served.length, [...new Set(errors)]]
}

/**
 * The backup ends inside a merged segment whose last leader epoch is not in the backup, and the shared objects are
 * deleted.
 */
const MERGED = ['unmerged', 'backup', 'unmerged', 'unmerged', 'unmerged', 'local-retention', 'restore'] as const

for (const fault of ['stale-manifest', 'lose-manifest'] as const) {
  for (const loss of ['restore', 'restore-disk', 'lose-disk'] as const) {
    test(`a log continues after the uploaded records once the manifest is rebuilt (${loss}, ${fault})`, async () => {
      // The newest record of a tiered topic is in the active segment, and is lost with the disk.
      const events = ['backup', 'produce', 'produce', loss, fault, 'produce'] as const
      assert.deepEqual(await outcome('tiered', events), [7, ['tiering.stopped']])
      assert.deepEqual(await outcome('diskless', events), [8, ['tiering.stopped']])
    })
  }

  test(`a diskless log that ends within a merged segment of several leader epochs loses nothing (${fault})`, async () => {
    const { errors, served } = await stateAfter('diskless', [...MERGED, fault, 'leader-change'])
    assert.deepEqual([served.length, [...new Set(errors)]], [10, ['tiering.stopped']])
  })
}

for (const kind of ['tiered', 'diskless'] as const) {
  test(`no two events after a restore or the loss of a disk lose or mix the records of a ${kind} topic`, async () => {
    const violations: string[] = []
    for (const loss of ['restore', 'restore-disk', 'lose-disk'] as const) {
      for await (const { events, violation } of explore(await stateAfter(kind, ['backup', 'produce', loss]), 2)) {
        if (violation !== null) violations.push(`${events.join(' ')}: ${violation}`)
      }
    }
    assert.deepEqual(violations, [])
  })
}
