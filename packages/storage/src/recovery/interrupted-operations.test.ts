import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DIRECTORY } from '../testing/log-fixture.ts'
import { ProcessDisk } from '../testing/process-disk.ts'
import { batchesAt, type Files, namesOf, SegmentFiles } from '../testing/segment-files.ts'
import { finishInterruptedOperations, removeOrphans } from './interrupted-operations.ts'

const [OLD, NEW] = [Buffer.from('old'), Buffer.from('new')]
const BEFORE = { '0.log': batchesAt(0, 9), '0.index': OLD }
const AFTER = { '30.log': batchesAt(30), '30.index': OLD }
const SOURCES = { '10.log': batchesAt(10, 19), '10.index': OLD, '20.log': batchesAt(20, 29), '20.index': OLD }
const CLEANED = batchesAt(19, 29)
const SWAP = { '10.log.swap': CLEANED, '10.index.swap': NEW }
const SWAPPED = { '10.log': CLEANED, '10.index': NEW }

// Each directory also has the segments `BEFORE` and `AFTER`, which must stay.
// biome-ignore format: a table
const ROWS: [name: string, found: Files, expected: Files][] = [
  ['an intact directory is unchanged', { ...SOURCES, '25.snapshot': OLD, '10-at-5.damaged': OLD }, { ...SOURCES, '25.snapshot': OLD, '10-at-5.damaged': OLD }],
  ['a deletion is completed', { '10.log.deleted': OLD }, {}],
  ['an unfinished checkpoint is removed', { epochs: OLD, 'epochs.tmp': NEW }, { epochs: OLD }],
  ['the indexes of a removed segment are removed', { '10.index': OLD, '10.timeindex': OLD, '10.txnindex': OLD, '10.checksums': OLD }, {}],
  ['an unfinished compaction is rolled back', { ...SOURCES, '10.log.cleaned': CLEANED, '10.index.cleaned': NEW }, SOURCES],
  ['a compaction is rolled back while only its index is renamed', { ...SOURCES, '10.log.cleaned': CLEANED, '10.index.swap': NEW }, SOURCES],
  ['a finished compaction replaces its sources', { ...SOURCES, ...SWAP }, SWAPPED],
  ['a finished compaction replaces the sources that remain', { '20.log': batchesAt(20, 29), ...SWAP }, SWAPPED],
  ['a source that begins at the last cleaned offset is replaced', { '10.log': batchesAt(10, 19), '29.log': batchesAt(29), ...SWAP }, SWAPPED],
  ['an empty cleaned segment replaces only its own source', { ...SOURCES, '10.log.swap': batchesAt() }, { ...SOURCES, '10.log': batchesAt() }],
  ['an empty cleaned segment at offset 0 does not replace its successor', { '0.log.swap': batchesAt(), '1.log': batchesAt(1) }, { '0.log': batchesAt(), '1.log': batchesAt(1) }],
  ['an index that is renamed before its segment is retained', { '10.log': batchesAt(10, 29), '10.index': NEW, '10.log.swap': CLEANED }, SWAPPED],
  ['an index follows its renamed segment', { '10.log': CLEANED, '10.index.swap': NEW }, SWAPPED],
  ['an index follows its renamed segment despite a later compaction', { '10.log': CLEANED, '10.index.swap': NEW, '0.log.cleaned': NEW }, SWAPPED],
  ['an unfinished split is rolled back', { ...SOURCES, ...SWAP, '0.log.cleaned': NEW, '30.log.cleaned': NEW }, SOURCES],
  ['a split within one source is rolled back', { ...SOURCES, '10.log.cleaned': NEW, '15.log.swap': batchesAt(19) }, SOURCES],
  ['a split whose last offset begins a source is rolled back', { '10.log': batchesAt(10), '29.log': batchesAt(29), ...SWAP, '0.log.cleaned': NEW }, { '10.log': batchesAt(10), '29.log': batchesAt(29) }],
  ['a swap is completed if its sources are gone', { ...SWAP, '0.log.cleaned': NEW }, SWAPPED],
  ['a swap is completed if only later segments were being cleaned', { ...SOURCES, ...SWAP, '30.log.cleaned': NEW }, SWAPPED],
]

async function finish(fixture: SegmentFiles): Promise<readonly string[]> {
  const finished = await fixture.finished(finishInterruptedOperations(fixture.options, fixture.names))
  const names = removeOrphans(fixture.options, { names: finished, missing: [] })
  await fixture.time.run(1000)
  return names
}

for (const [name, found, expected] of ROWS) {
  test(name, async () => {
    const fixture = new SegmentFiles({ ...BEFORE, ...found, ...AFTER })
    const names = await finish(fixture)
    assert.deepEqual(fixture.files, { ...BEFORE, ...expected, ...AFTER })
    assert.deepEqual(
      names.filter((one) => !one.endsWith('.deleted')),
      fixture.names,
    )
  })
}

test('a swap is completed if no earlier segment exists', async () => {
  const fixture = new SegmentFiles({ ...SWAP, '10.index.cleaned': OLD, ...AFTER })
  await finish(fixture)
  assert.deepEqual(fixture.files, { ...SWAPPED, ...AFTER })
})

test('an intact directory returns the same list of names, so that recovery need not fsync it', async () => {
  for (const files of [SOURCES, { '10.log': CLEANED }]) {
    const { options, names } = new SegmentFiles(files)
    assert.equal(await finishInterruptedOperations(options, names), names)
  }
})

test('only a swap fsyncs the directory: before it removes the sources, and before it renames its files', async (t) => {
  for (const [found, fsyncs] of [
    [SWAP, ['.', '.']],
    [{ '10.log.cleaned': NEW }, []],
  ] as const) {
    const fixture = new SegmentFiles({ ...SOURCES, ...found })
    const disk = new ProcessDisk(fixture.disk)
    const open = t.mock.method(disk, 'open')
    await fixture.finished(finishInterruptedOperations({ ...fixture.options, disk }, fixture.names))
    const areReadOnly = open.mock.calls.every((call) => call.arguments[1]?.readOnly)
    assert.deepEqual([fixture.fsyncs, disk.openFiles, areReadOnly], [fsyncs, 0, true])
  }
})

test('a swapped segment is renamed after all its indexes', async () => {
  const fixture = new SegmentFiles({ ...SWAP, '10.txnindex.swap': NEW })
  fixture.disk.failNext({ operation: 'rename', code: 'EIO', path: `${DIRECTORY}/${namesOf('10.txnindex.swap')[0]}` })
  await assert.rejects(finish(fixture), { code: 'EIO' })
  assert.deepEqual(fixture.files, { '10.index': NEW, '10.log.swap': CLEANED, '10.txnindex.swap': NEW })
})

test('a power failure while a swap is completed leaves neither a source nor a hole', async () => {
  for (let seed = 0; seed < 120; seed++) {
    const fixture = new SegmentFiles({ ...SOURCES, ...SWAP }, seed)
    fixture.disk.crashAtOperation(fixture.disk.operations + 1 + (seed % 40))
    await finish(fixture).catch(() => {})
    fixture.disk.crash()
    const restarted = new SegmentFiles(fixture.files)
    await finish(restarted)
    // Recovery rebuilds the indexes.
    assert.deepEqual(
      Object.entries(restarted.files).filter(([name]) => name.includes('.log')),
      [['10.log', CLEANED]],
      `seed ${seed}`,
    )
  }
})
