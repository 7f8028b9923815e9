import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogFixture } from '@ottla/storage/testing/log-fixture.ts'
import type { LossReason } from '../storage/truncated-records.ts'
import { lossOf, saveLostRecords, type TruncatingReplica, type Truncation } from './lost-records.ts'

type State = Partial<TruncatingReplica['rules']> & { readonly highWatermark?: number }

/** The log has the offsets 10 to 29 in epoch 3, and 30 to 39 in epoch 5. The high watermark is 20. */
async function replicaOf(
  { highWatermark = 20, ...rules }: State,
  save: TruncatingReplica['truncatedRecords']['save'] = async () => null,
) {
  const parts = new LogFixture()
  const log = await parts.finished(parts.open())
  for (const leaderEpoch of [1, 3, 3, 5]) parts.append(log, { count: 10, leaderEpoch })
  log.changes.advanceLogStartOffset(10)
  const allRules = { compacted: false, isMirror: false, mayLoseRecords: false, ...rules }
  const name = { topicId: 'T', topicName: 't', index: 2 }
  return { ...name, log, highWatermark, rules: allRules, truncatedRecords: { save }, logger: parts.logger }
}

const CASES: [what: string, State, Truncation, LossReason | null][] = [
  ['the last committed record', {}, { offset: 19, recoveredEpoch: -1 }, 'committed'],
  ['only uncommitted records', {}, { offset: 20, recoveredEpoch: -1 }, null],
  ['committed records of a recovered leader', {}, { offset: 19, recoveredEpoch: 6 }, 'committed'],
  ['records from before the recovered epoch', {}, { offset: 29, recoveredEpoch: 5 }, 'possibly-committed'],
  ['records of the recovered epoch itself', {}, { offset: 30, recoveredEpoch: 5 }, null],
  ['the last record, from before the recovered epoch', {}, { offset: 39, recoveredEpoch: 6 }, 'possibly-committed'],
  ['no record', {}, { offset: 40, recoveredEpoch: 6 }, null],
  ['committed records that the leader also has', {}, { offset: 10, lackedOffset: 20, recoveredEpoch: 3 }, null],
  ['below the log start offset', { highWatermark: 10 }, { offset: 4, recoveredEpoch: -1 }, 'committed'],
  ["a mirror's records with the epochs of its source", { isMirror: true }, { offset: 20, recoveredEpoch: 6 }, null],
  ["a mirror's committed records", { isMirror: true }, { offset: 19, recoveredEpoch: 6 }, 'committed'],
  [
    'committed records, with unclean elections',
    { mayLoseRecords: true },
    { offset: 19, recoveredEpoch: -1 },
    'unclean-election',
  ],
  ['uncommitted records, with unclean elections', { mayLoseRecords: true }, { offset: 20, recoveredEpoch: 3 }, null],
]

for (const [what, state, truncation, expected] of CASES) {
  test(`truncating ${what} needs ${expected === null ? 'no backup' : `a backup as "${expected}"`}`, async () => {
    assert.equal(lossOf(await replicaOf(state), truncation), expected)
  })
}

for (const [reason, offset, path, savedFrom, levels] of [
  ['committed', 15, '/saved', 15, ['error']],
  ['possibly-committed', 4, '/saved', 10, ['error']],
  ['unclean-election', 15, '/saved', 15, ['warn']],
  ['committed', 16, null, 16, []],
] as const) {
  test(`a truncation to ${offset} saves the records from ${savedFrom} as "${reason}", and logs the file if there is one`, async () => {
    const saved: unknown[] = []
    const replica = await replicaOf({}, async (_log, options) => {
      saved.push(options)
      return path
    })
    const isWanted = () => true
    await saveLostRecords(replica, { offset, reason, isWanted })
    assert.deepEqual(saved, [{ topicId: 'T', topicName: 't', index: 2, offset: savedFrom, reason, isWanted }])
    const lines = replica.logger.lines.map(({ level, message, fields }) => [
      level,
      message.startsWith('Backed up'),
      fields.event,
      fields.offset,
    ])
    assert.deepEqual(
      lines,
      levels.map((level) => [level, true, 'replica.truncated-records-saved', savedFrom]),
    )
  })
}

test('a failed backup prevents the truncation', async () => {
  const cause = new Error('No space')
  const replica = await replicaOf({}, () => Promise.reject(cause))
  const saving = saveLostRecords(replica, { offset: 15, reason: 'committed', isWanted: () => true })
  await assert.rejects(saving, { message: /^Cannot truncate "t-2" to offset 15: .*No space$/, cause })
})
