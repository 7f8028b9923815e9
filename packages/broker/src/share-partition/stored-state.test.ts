import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OffsetSet } from '@ottla/base'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { ShareFixture } from '../testing/share-fixture.ts'
import { STORED_STATES, type StateBatch } from './delivery-types.ts'
import { encodeDueIndex, type StoredDueIndex } from './due-index.ts'
import type { StoredSharePartition } from './share-persister.ts'
import type { ShareSettings } from './share-settings.ts'
import { readStoredState, type StoredStateOptions } from './stored-state.ts'

const ID = { groupId: 'g', topicId: 'id', partition: 2 }
const [STATE_EPOCH, LEADER_EPOCH, DELAY_MS] = [9, 7, 500]
const EPOCH_ENDS = new Map([
  [3, 40],
  [5, 50],
])

type Stored = Partial<StoredSharePartition>
interface Circumstances extends Partial<ShareSettings> {
  readonly logStartOffset?: number
  /** The result of a search by timestamp. */
  readonly found?: { offset: number } | null | Error
  readonly initialized?: () => Promise<void>
}

/**
 * The leader's log has the offsets 10 to 59, and the high watermark 55. Epoch 3 ends at offset 40, and epoch 5 at 50.
 * By default, the leader of epoch 3 has stored the start offset 20. `effects` lists the calls that matter, and the
 * warnings.
 */
function reading(stored: Stored, { logStartOffset = 10, found = null, initialized, ...settings }: Circumstances = {}) {
  const [clock, logger, effects] = [new FakeTime(), new MemoryLogger(), [] as string[]]
  const offsetForTimestamp = async (timestampMs: number) => {
    effects.push(`search ${clock.wallMs() - timestampMs} ms back`)
    if (found instanceof Error) throw found
    return found
  }
  const endOffsetFor = (epoch: number) => (EPOCH_ENDS.has(epoch) ? { endOffset: EPOCH_ENDS.get(epoch) } : null)
  const partition = {
    logStartOffset,
    highWatermark: 55,
    logEndOffset: 60,
    log: { leaderEpochs: { endOffsetFor } },
    storage: { timestamps: { offsetForTimestamp } },
    reads: { failed: ({ message }: Error) => effects.push(message) },
  }
  const persister = {
    read: async (...request: unknown[]) => {
      assert.deepEqual(request, [ID, LEADER_EPOCH])
      return { stateEpoch: STATE_EPOCH, startOffset: 20, writerEpoch: 3, batches: [], ...stored }
    },
    initialize: async (id: unknown, { stateEpoch, startOffset }: StoredSharePartition) => {
      assert.deepEqual([id, stateEpoch], [ID, STATE_EPOCH])
      effects.push(`initialize at ${startOffset}`)
      await initialized?.()
    },
  }
  const reached = new Set<string>()
  const probes = { reach: (name: string) => reached.add(name) }
  const options = {
    id: ID,
    partition,
    persister,
    clock,
    logger,
    probes,
    settings: () => settings,
    newestImage: async () => {},
  }
  const read = async () => {
    const request = { leaderEpoch: LEADER_EPOCH, delayMs: DELAY_MS }
    const { stateEpoch, records } = await readStoredState(options as unknown as StoredStateOptions, request)
    assert.equal(stateEpoch, STATE_EPOCH)
    effects.push(...logger.lines.map(({ fields }) => `${fields.event}`))
    return records
  }
  return { read, effects, reached }
}

const batchIn =
  (deliveryState: number) =>
  (firstOffset: number, lastOffset: number): StateBatch => ({
    firstOffset,
    lastOffset,
    deliveryState,
    deliveryCount: 2,
  })
const [released, acknowledged] = [batchIn(STORED_STATES.available), batchIn(STORED_STATES.acknowledged)]
function packed(first: number, last: number): OffsetSet {
  const set = new OffsetSet()
  set.add([{ first, last }])
  return set
}

/** `rewritten` is what the leader's first write contains. */
// biome-ignore format: a table
const STATES: [rule: string, Stored, start: number, end: number, rewritten: StateBatch[], effects: string[]][] = [
  ['a start offset of 0 is a stored state', { startOffset: 0 }, 0, 0, [], []],
  ['a start offset at the end of the common log is kept', { startOffset: 40 }, 40, 40, [], []],
  ['a start offset beyond the common log moves back', { startOffset: 41 }, 40, 40, [], ['initialize at 40']],
  ['a later writer has more in common with the log', { startOffset: 51, writerEpoch: 5 }, 50, 50, [], ['initialize at 50']],
  ['the state of an unknown writer is kept up to the log end', { startOffset: 60, writerEpoch: -1 }, 60, 60, [], []],
  ['the state of an unknown writer is truncated at the log end', { startOffset: 61, writerEpoch: -1 }, 60, 60, [], ['initialize at 60']],
  ['batches within the common log are kept', { batches: [released(22, 24), released(30, 39)] }, 20, 40, [], []],
  ['a batch that crosses the end is shortened', { batches: [released(22, 24), released(30, 40)] }, 20, 40, [released(22, 24), released(30, 39)], ['initialize at 20']],
  ['a batch that begins at the last common offset keeps it', { batches: [acknowledged(39, 45)] }, 20, 40, [acknowledged(39, 39)], ['initialize at 20']],
  ['the acknowledgement of lost records is dropped', { batches: [acknowledged(40, 45)] }, 20, 20, [], ['initialize at 20']],
  ['a packed set within the common log is kept', { finished: packed(30, 39) }, 20, 40, [], []],
  ['a packed set with a lost record is dropped whole', { finished: packed(30, 40) }, 20, 20, [], ['initialize at 20']],
]
for (const [rule, stored, ...expected] of STATES) {
  test(rule, async () => {
    const { read, effects } = reading(stored)
    const records = await read()
    assert.deepEqual([records.startOffset, records.endOffset, records.beginWrite().batches, effects], expected)
  })
}

test('a truncated state is not used unless the coordinator has stored it', async () => {
  const { read } = reading({ startOffset: 41 }, { initialized: () => Promise.reject(new RangeError()) })
  await assert.rejects(read(), RangeError)
})

const INDEXES: [rule: string, Partial<StoredDueIndex>, end: number][] = [
  ['is used if it ends within the log of its own writer', {}, 50],
  ['is dropped if it covers a lost record', { endOffset: 51 }, 20],
  ['is dropped if the delivery delay has changed', { delayMs: DELAY_MS + 1 }, 20],
]
for (const [rule, fields, end] of INDEXES) {
  test(`a stored index ${rule}`, async () => {
    const ranges = [{ first: 20, last: 29, dueMs: 8_000 }]
    const dueIndex = encodeDueIndex({
      leaderEpoch: 5,
      delayMs: DELAY_MS,
      endOffset: 50,
      rangeSize: 64,
      ranges,
      ...fields,
    })
    const { read, effects, reached } = reading({ dueIndex })
    assert.deepEqual([(await read()).endOffset, effects, reached.has('share.index-loaded')], [end, [], end === 50])
  })
}

const [WARNING, SEARCH] = ['share-partition.unread-records-deleted', 'search 3000 ms back']
// biome-ignore format: a table
const STARTS: [rule: string, Circumstances, start: number, effects: string[]][] = [
  ['at the high watermark', { offsetReset: 'latest' }, 55, []],
  ['at the log start offset, with a warning about deleted records', { offsetReset: 'earliest' }, 10, [WARNING]],
  ['without a warning if nothing was deleted', { offsetReset: 'earliest', logStartOffset: 0 }, 0, []],
  ['at 0 if deleted records get dead letters', { offsetReset: 'earliest', hasDeadLetters: true }, 0, []],
  ['at the first record within the duration', { offsetReset: 3_000, found: { offset: 33 } }, 33, [SEARCH]],
  ['at the high watermark if that record is not committed', { offsetReset: 3_000, found: { offset: 57 } }, 55, [SEARCH]],
  ['at the high watermark if all records are older', { offsetReset: 3_000 }, 55, [SEARCH]],
]
for (const [rule, circumstances, start, expected] of STARTS) {
  test(`a new group starts ${rule}`, async () => {
    const { read, effects } = reading({ startOffset: -1 }, circumstances)
    const { startOffset, isUnsaved } = await read()
    assert.deepEqual([startOffset, isUnsaved, effects], [start, true, expected])
  })
}

test('a new group gets no start offset if the search by timestamp fails', async () => {
  const { read, effects } = reading({ startOffset: -1 }, { offsetReset: 3_000, found: new Error('EIO') })
  await assert.rejects(read(), { error: 'KAFKA_STORAGE_ERROR' })
  assert.deepEqual(effects, [SEARCH, 'EIO'])
})

test('a leader with stale metadata waits for a new group’s configuration before it initializes the start offset', async () => {
  const fixture = await ShareFixture.open()
  await fixture.produce({ count: 3 })
  fixture.catchUp = async () => {
    await fixture.time.sleep(400)
    fixture.configureGroup({ 'share.auto.offset.reset': 'earliest' })
  }
  assert.deepEqual((await fixture.consumer('a').fetch({ maxWaitMs: 1_000 })).acquired, ['0-2 x1'])
})

test('a group starting at the latest offset receives records produced while the leader was catching up on metadata', async () => {
  const fixture = await ShareFixture.open()
  await fixture.produce({ count: 3 })
  fixture.catchUp = () => fixture.time.sleep(5_000)
  const a = fixture.consumer('a')
  await a.fetch()
  await fixture.produce({ count: 2 })
  assert.deepEqual((await a.fetch({ maxWaitMs: 6_000 })).acquired, ['3-4 x1'])
})
