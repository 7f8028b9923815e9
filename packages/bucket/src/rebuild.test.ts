import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesSource, ObjectStoreError } from '@ottla/base/objects'
import { MANIFEST_NAME, parseObjectName } from '@ottla/storage/remote'
import { textOf } from '@ottla/storage/testing/segment-notation.ts'
import { type BucketAccess, BucketError } from './access.ts'
import { readPartition } from './partition-folder.ts'
import { discardFrom, needsRebuild, rebuildManifest } from './rebuild.ts'
import { recoverPartition } from './recovery.ts'
import { type FolderCase, folderOf, PREFIX } from './testing/partition-folders.ts'
import { TOPIC_PARTITION } from './testing/partition-model.ts'

const [A, B] = ['10-20 by 3', '20-30 by 5']
const BOTH = `${A}, ${B}`
/** Recovery rejects the unlisted upload, but a leader stops at it. */
const rejected = (upload: string): FolderCase => ({ listed: BOTH, corrupt: upload })

/** Describes the manifest and the objects that are no segments. */
async function stateOf(access: BucketAccess): Promise<string[]> {
  const { manifest, objects } = await readPartition(access, TOPIC_PARTITION)
  const { write, leaderEpoch, segments, startOffset } = manifest!
  const others = [...objects.keys()].flatMap((name) => {
    const parts = parseObjectName(name)
    if (parts?.kind === 'quarantine') return `quarantine from ${parts.firstOffset} by ${parts.leaderEpoch}`
    return name.endsWith('.damaged') ? `${objects.get(name)!.size} damaged bytes` : []
  })
  return [`${write.split('.')[0]} in epoch ${leaderEpoch}: ${textOf(segments) || startOffset}`, ...others]
}

for (const [rule, given, expected] of [
  ['the folder is empty', {}, false],
  ['the manifest lists all objects', { listed: BOTH }, false],
  ['an unlisted object has only deleted records', { listed: B, stored: BOTH }, false],
  ['the manifest is lost, and no object is intact', { corrupt: A }, true],
  ['the manifest is corrupt', { manifest: 'corrupt' }, true],
  ['an upload is not listed', { listed: A, stored: `${A}, 20-30 by 4` }, true],
  [
    'a later leader has replaced one entry',
    { listed: BOTH, stored: `${BOTH}, 20-30 by 6`, folder: { hasChanged: true } },
    true,
  ],
  ['the manifest has a gap', { listed: `${A}, 25-30 by 5` }, true],
  ['a leader would find it outdated', rejected('30-40 by 6'), true],
  ['a leader would find an unfinished upload', rejected('30-40 by 5'), true],
  ['a running leader has just written it', { ...rejected('30-40 by 5'), folder: { hasChanged: true } }, false],
] satisfies [string, FolderCase, boolean][]) {
  test(`a rebuild is ${expected ? '' : 'not '}needed if ${rule}`, async () => {
    const { access, folder } = await folderOf(given)
    assert.equal(needsRebuild(await recoverPartition(access, folder)), expected)
  })
}

for (const [rule, given, expected] of [
  ['lists the objects', { stored: BOTH }, [`rebuild in epoch 5: ${BOTH}`]],
  [
    'keeps a copy of a corrupt manifest',
    { stored: A, manifest: 'corrupt' },
    [`rebuild in epoch 3: ${A}`, '2 damaged bytes'],
  ],
  [
    'needs no copy of a corrupt manifest that is gone',
    { stored: A, folder: { corruption: 'x' } },
    [`rebuild in epoch 3: ${A}`],
  ],
  ['fills a gap', { listed: BOTH, stored: B }, [`rebuild in epoch 5: ${BOTH}`]],
  ['keeps the start offset', { listed: '', manifest: { startOffset: 25 } }, ['rebuild in epoch 5: 25']],
  ['takes the epoch of the latest object that it has judged', rejected('30-40 by 8'), [`rebuild in epoch 8: ${BOTH}`]],
] satisfies [string, FolderCase, string[]][]) {
  test(`a rebuild ${rule}`, async () => {
    const { access, folder } = await folderOf(given)
    await rebuildManifest(access, await recoverPartition(access, folder))
    assert.deepEqual(await stateOf(access), expected)
  })
}

for (const [rule, given, offset, expected] of [
  ['the last record', { listed: BOTH }, 29, [`rebuild in epoch 6: ${A}, 20-29 by 5`, 'quarantine from 29 by 6']],
  ['all records', { listed: BOTH }, 0, ['rebuild in epoch 6: 0', 'quarantine from 10 by 6']],
  [
    'in an epoch above all objects',
    rejected('30-40 by 8'),
    20,
    [`rebuild in epoch 9: ${A}`, 'quarantine from 20 by 9'],
  ],
  [
    'the start offset of an empty manifest',
    { listed: '', manifest: { startOffset: 25 } },
    20,
    ['rebuild in epoch 6: 0'],
  ],
] satisfies [string, FolderCase, number, string[]][]) {
  test(`discards ${rule}, except in a dry run`, async () => {
    const { access, folder } = await folderOf(given)
    const before = await stateOf(access)
    const planned = await discardFrom(access, { folder, offset, isDryRun: true })
    assert.deepEqual(await stateOf(access), before)
    assert.deepEqual(await discardFrom(access, { folder, offset, isDryRun: false }), planned)
    assert.deepEqual(await stateOf(access), expected)
  })
}

test('discards nothing from a missing or damaged manifest, or from its end', async () => {
  for (const [given, offset] of [
    [{ stored: BOTH }, 20],
    [{ listed: BOTH, folder: { corruption: 'page' } }, 20],
    [{ listed: BOTH }, 30],
  ] as const) {
    const { access, folder } = await folderOf(given)
    await assert.rejects(discardFrom(access, { folder, offset, isDryRun: false }), BucketError)
  }
})

test('no command replaces a manifest that a leader has written since it was read', async () => {
  for (const given of [{ stored: BOTH }, { listed: BOTH }]) {
    const { access, folder } = await folderOf(given)
    await access.store.put(PREFIX + MANIFEST_NAME, bytesSource(Buffer.from('newer')))
    const refusal = { failure: 'precondition-failed' }
    await assert.rejects(rebuildManifest(access, await recoverPartition(access, folder)), refusal)
    if (folder.manifest) await assert.rejects(discardFrom(access, { folder, offset: 20, isDryRun: false }), refusal)
  }
})

for (const [object, given, offset] of [
  ['the quarantine object', { listed: BOTH }, 20],
  ['the copy of a corrupt manifest', { stored: A, manifest: 'corrupt' }, null],
  ['the filler of a gap', { listed: BOTH, stored: B }, null],
] satisfies [string, FolderCase, number | null][]) {
  test(`the manifest is not written if ${object} cannot be stored`, async (t) => {
    const { access, folder } = await folderOf(given)
    const partition = await recoverPartition(access, folder)
    const failure = new ObjectStoreError('There is no space', 'full')
    const put = t.mock.method(access.store, 'put', () => Promise.reject(failure))
    const command =
      offset === null ? rebuildManifest(access, partition) : discardFrom(access, { folder, offset, isDryRun: false })
    await assert.rejects(command, failure)
    const isManifest = put.mock.calls.map(({ arguments: [key] }) => key === PREFIX + MANIFEST_NAME)
    assert.deepEqual(isManifest, [false])
  })
}
