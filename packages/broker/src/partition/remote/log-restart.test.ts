import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskError } from '@ottla/base/disk'
import { bytesSource, ObjectStoreError } from '@ottla/base/objects'
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { CorruptLogError } from '@ottla/storage'
import { NOW_MS } from '@ottla/storage/testing/log-fixture.ts'
import { segmentsOf } from '@ottla/storage/testing/segment-notation.ts'
import { leader, PREFIX, RULES } from '../../testing/tiered-leader.ts'
import { restartLog } from './log-restart.ts'
import type { TieredPartition } from './remote-records.ts'

interface Case {
  /** The manifest lists the offsets from here to 20. Null if it lists none. */
  readonly listedFrom?: number | null
  readonly sharedEndOffset?: number
  readonly logStartOffset?: number
  readonly rules?: Partial<TieredPartition['rules']>
  readonly producersWaiting?: number
  readonly readError?: Error
  readonly saveError?: Error
  readonly deposedDuring?: 'read' | 'save' | 'restart'
}

/**
 * Returns the effects in their order. The log has the offsets 0 to 5, and those from 4 on are newer than the first
 * uploaded segment.
 */
async function restart(given: Case) {
  const { listedFrom = 1, sharedEndOffset = 3, logStartOffset = 0, producersWaiting = 0 } = given
  const objects = new MemoryObjectStore()
  const { fixture, remote } = await leader(objects, { leaderEpoch: 7, segments: 3, segmentBytes: 1000 })
  const { partition } = remote
  for (const laterMs of [1, 2]) fixture.append(partition.log, { leaderEpoch: 1, timestampsMs: [NOW_MS + laterMs] })
  await fixture.finished(partition.log.whenSynced())
  partition.log.changes.advanceLogStartOffset(logStartOffset)
  const listed = listedFrom === null ? '' : `${listedFrom}-10 by 2, 10-15 by 3, 15-20 by 3`
  const segments = segmentsOf(listed).map((segment, index) => ({ ...segment, maxTimestamp: NOW_MS + 10 * index }))
  for (const { name } of segments.slice(-1)) await objects.put(PREFIX + name, bytesSource(Buffer.alloc(160)))
  const steps: string[] = []
  const during = async (step: Case['deposedDuring'], error?: Error): Promise<void> => {
    await fixture.time.sleep(1)
    if (step === given.deposedDuring) Object.assign(partition, { leaderEpoch: 8 })
    if (error !== undefined) throw error
  }
  const get = objects.get.bind(objects)
  objects.get = (...request) => during('read', given.readError).then(() => get(...request))
  Object.assign(partition, {
    rules: { ...RULES, ...given.rules },
    leaderRole: producersWaiting === 0 ? null : { producersWaiting, lowWatermark: -1 },
    truncatedRecords: {
      save: async (_, { offset, reason, isWanted }) => {
        await during('save', given.saveError)
        steps.push(isWanted() ? `save from ${offset} as ${reason}` : 'abandon the copy')
        return '/saved'
      },
    },
  } satisfies Partial<TieredPartition>)
  Object.assign(partition.tiering.recovery, {
    begin: () => void steps.push('recover'),
    restartAfter: async ({ startOffset, epochs, producers }) => {
      await during('restart')
      steps.push(`restart at ${startOffset}, epochs [${epochs.map(({ epoch }) => epoch)}], ${producers?.length ?? 0} B`)
    },
  } satisfies Partial<TieredPartition['tiering']['recovery']>)
  const restarting = restartLog(remote, { segments, offset: 20, sharedEndOffset }, 7)
  await fixture.finished(restarting).catch((error: Error) => steps.push(PROBLEM.exec(error.message)![0]))
  assert.equal(steps.shift(), 'recover')
  return { steps, lines: fixture.logger.lines.filter(({ fields }) => fields['event'] === 'tiering.log-restarted') }
}

const PROBLEM = /no longer the leader|is missing|until its leader has backed up|producers are waiting|Timed out|Bug/
const RESTART = 'restart at 20, epochs [2,3], 40 B'
const saved = (offset: number) => `save from ${offset} as possibly-committed`
const [UNCLEAN, NO_SPACE] = [{ mayLoseRecords: true }, new DiskError('No space', 'full')]

const CASES: [rule: string, Case, expected: string[]][] = [
  ['saves the divergent records first', {}, [saved(3), RESTART]],
  ['expects a loss after an unclean election', { rules: UNCLEAN }, ['save from 3 as unclean-election', RESTART]],
  ['saves nothing if the log is only behind', { sharedEndOffset: 6 }, [RESTART]],
  ['saves a single divergent record', { sharedEndOffset: 5 }, [saved(5), RESTART]],
  ['saves no deleted records', { logStartOffset: 4 }, [saved(4), RESTART]],
  ['saves newer records below the manifest', { listedFrom: 8, sharedEndOffset: 8 }, [saved(4), RESTART]],
  ['saves older records only if they diverge', { listedFrom: 3 }, [saved(3), RESTART]],
  [
    'does not search by time in references',
    { listedFrom: 8, sharedEndOffset: 8, rules: { isDiskless: true } },
    [RESTART],
  ],
  ['has no history without segments', { listedFrom: null, sharedEndOffset: 6 }, ['restart at 20, epochs [], 0 B']],
  ['needs the producer state', { readError: new ObjectStoreError('No such key', 'absent') }, ['is missing']],
  [
    'does not call an unreadable object missing',
    { readError: new ObjectStoreError('Timed out', 'unavailable') },
    ['Timed out'],
  ],
  ['waits for disk space for the copy', { saveError: NO_SPACE }, ['until its leader has backed up']],
  ['waits if the records are corrupt', { saveError: new CorruptLogError('CRC') }, ['until its leader has backed up']],
  ['needs no copy if the topic prefers availability', { saveError: NO_SPACE, rules: UNCLEAN }, [RESTART]],
  ['ends at any other error of the copy', { saveError: new Error('Bug'), rules: UNCLEAN }, ['Bug']],
  ['waits for unacknowledged producers', { producersWaiting: 1 }, [saved(3), 'producers are waiting']],
  ['ends if the leader is deposed during the read', { deposedDuring: 'read' }, ['no longer the leader']],
  [
    'ends if the leader is deposed during the copy',
    { deposedDuring: 'save' },
    ['abandon the copy', 'no longer the leader'],
  ],
  [
    'fails if the leader is deposed at its end',
    { deposedDuring: 'restart' },
    [saved(3), RESTART, 'no longer the leader'],
  ],
]

for (const [rule, given, expected] of CASES) {
  test(`a log restart ${rule}`, async () => assert.deepEqual((await restart(given)).steps, expected))
}

test('a restart is logged as an error only if it discards records that may have been committed', async () => {
  const logged: unknown[] = []
  for (const given of [{}, { rules: UNCLEAN }, { sharedEndOffset: 6 }])
    for (const { level, fields } of (await restart(given)).lines) logged.push(`${level} ${fields['savedTo']}`)
  assert.deepEqual(logged, ['error /saved', 'warn /saved', 'warn undefined'])
})
