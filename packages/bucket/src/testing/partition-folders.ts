/** Builds the objects of a partition from the notation of `segmentsOf`. */
import { bytesSource } from '@ottla/base/objects'
import { BatchBuilder } from '@ottla/protocol/records'
import { MANIFEST_NAME, type Manifest } from '@ottla/storage/remote'
import { plainName, segmentsOf } from '@ottla/storage/testing/segment-notation.ts'
import { manifestsIn } from '../access.ts'
import { type PartitionFolder, readPartition } from '../partition-folder.ts'
import { PartitionModel, TOPIC_PARTITION } from './partition-model.ts'

export const PREFIX = 'c/t/0/'

export interface FolderCase {
  /** The segments in the manifest, whose leader epoch is 5. Without them there is no manifest. */
  readonly listed?: string
  readonly manifest?: Partial<Manifest> | 'corrupt'
  /** The intact objects. Default: the listed ones. */
  readonly stored?: string
  /** The objects that are too short. */
  readonly corrupt?: string
  readonly quarantines?: readonly { readonly from: number; readonly by: number }[]
  /** Overrides what was read. */
  readonly folder?: Partial<PartitionFolder>
}

function batchAt(baseOffset: number, leaderEpoch: number): Buffer {
  const builder = new BatchBuilder()
  builder.append({ timestampMs: 7, key: null, value: null })
  return Buffer.from(builder.build({ baseOffset, leaderEpoch }))
}

/** Each object has one record, as after compaction. */
const SIZES = { log: batchAt(0, 0).length, offsetIndex: 0, timeIndex: 0, aborted: 0, producers: 0 }

export async function folderOf(given: FolderCase) {
  const { listed, manifest = {}, stored = listed ?? '', corrupt = '', quarantines = [] } = given
  const { access } = new PartitionModel(Infinity)
  const put = (name: string, content: Buffer) => access.store.put(PREFIX + name, bytesSource(content))
  const parse = (text: string) => segmentsOf(text, { sizes: SIZES })
  for (const { name, endOffset, epochs } of parse(stored)) await put(name, batchAt(endOffset - 1, epochs[0]!.epoch))
  for (const { name } of parse(corrupt)) await put(name, Buffer.alloc(1))
  for (const one of quarantines) await put(plainName('quarantine', one), Buffer.alloc(1))
  if (manifest === 'corrupt') await put(MANIFEST_NAME, Buffer.from('{\n'))
  else if (listed !== undefined) {
    const content = { write: 'w', leaderEpoch: 5, startOffset: 0, pages: [], segments: parse(listed), ...manifest }
    await manifestsIn(access, PREFIX).write(content, { onlyIfAbsent: true })
  }
  return { access, folder: { ...(await readPartition(access, TOPIC_PARTITION)), ...given.folder } }
}
