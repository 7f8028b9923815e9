import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimulatedDisk } from '../testing/simulated-backups.ts'
import { StoredLogs } from '../testing/stored-logs.ts'
import { type Move, Staging } from './staging.ts'
import { batchesFrom, recordsFrom, type StoredLog } from './stored-log.ts'
import { cutAt } from './time-cut.ts'

const disk = new SimulatedDisk()
const logs = new StoredLogs(disk)
const OPTIONS = { topic: 'a', isCompacted: false, partitioner: 'crc32' } as const
const savedOf = (...topics: string[][]) =>
  topics.map((partitions) => ({ topicId: '', groups: [], logs: partitions.map((text) => logs.of(text)) }))
const boundsOf = ({ segments, endOffset }: StoredLog) =>
  `${segments.map((one) => `${one.baseOffset}-${one.endOffset}`).join(' ')} to ${endOffset}`

test('the committed saved records follow the backup, the earliest topic first, and leave no file behind', async () => {
  let staged: StoredLog[]
  {
    await using staging = new Staging(logs)
    const saved = savedOf(['k=c@7 1:k=aborted 1- l=d', 'e'], ['l=@8 k=f'])
    staged = await staging.stage([logs.of('k=a'), logs.of('x | l=b'), logs.of('')], { ...OPTIONS, saved })
    const texts = await Array.fromAsync(staged, (log) => logs.text(log))
    assert.deepEqual(texts, ['0:a 1:c 2:f', '0:x 1:b 2:d 3:e 4:null', ''])
    assert.deepEqual(staged.map(boundsOf), ['0-1 1-3 to 3', '0-1 1-2 2-5 to 5', ' to 0'])
    const [first] = await Array.fromAsync(recordsFrom(staged[0]!, 1, logs))
    assert.deepEqual([`${first!.key}`, first!.timestamp], ['k', 7])
  }
  assert.deepEqual([disk.exists(staged[0]!.segments[1]!.path), disk.openFiles], [false, 0])
})

test('a shortened batch gets a segment that begins where the one before it ends', async () => {
  await using staging = new Staging(logs)
  const cut = async (text: string, startOffset = 0) => (await cutAt(logs.of(text, { startOffset }), 5, logs)).log
  const cuts = [await cut('a@1 . b@1,c@5'), await cut('a@1,b@1,c@5', 1), await cut('a,b,c@5', 2)]
  const staged = await staging.stage(cuts, { ...OPTIONS, saved: savedOf(['x', 'y', 'z']) })
  assert.deepEqual(await Array.fromAsync(staged, (log) => logs.text(log)), ['0:a 2:b 3:x', '1:b 2:y', '2:z'])
  assert.deepEqual(staged.map(boundsOf), ['0-1 1-4 to 4', '0-3 to 3', '2-3 to 3'])
})

test('many saved records fill several batches and segments', async () => {
  await using staging = new Staging(logs, { segmentBytesMax: 20_000 })
  const values = Array.from({ length: 5 }, (_, index) => `${index}`.padEnd(10_000, 'x'))
  const [log] = await staging.stage([logs.of('')], { ...OPTIONS, saved: savedOf([values.join(' ')]) })
  assert.equal(boundsOf(log!), '0-2 2-4 4-5 to 5')
  assert.equal(await logs.text(log!), values.map((value, offset) => `${offset}:${value}`).join(' '))
})

test('each saved record is reported with its old and its new place, also beyond the first batch', async () => {
  await using staging = new Staging(logs)
  const large = 'x'.repeat(200_000)
  const saved = savedOf([`a . ${large} b c`, 'd'])
  const moves: string[] = []
  const onMove = ({ from, to }: Move) => moves.push(`${from.partition}/${from.offset}>${to.partition}/${to.offset}`)
  const staged = await staging.stage([logs.of('x'), logs.of('y z')], { ...OPTIONS, saved, onMove })
  assert.deepEqual(moves, ['0/0>0/1', '0/2>0/2', '0/3>0/3', '0/4>0/4', '1/0>1/2'])
  assert.deepEqual(staged.map(boundsOf), ['0-1 1-5 to 5', '0-2 2-3 to 3'])
  assert.equal((await Array.fromAsync(batchesFrom(staged[0]!, 1, logs))).length, 3, 'Small records share a batch')
})

test('two restores at once do not share their files', async () => {
  await using first = new Staging(logs)
  const [log] = await first.stage([logs.of('')], { ...OPTIONS, saved: savedOf(['a']) })
  {
    await using second = new Staging(logs)
    await second.stage([logs.of('')], { ...OPTIONS, saved: savedOf(['b']) })
  }
  assert.equal(await logs.text(log!), '0:a')
})

test('a log that gets no records is not read', async () => {
  await using staging = new Staging(logs)
  const log = logs.of('k=a')
  disk.remove(log.segments[0]!.path)
  assert.deepEqual(await staging.stage([log], { ...OPTIONS, saved: [] }), [log])
})
