/** Implements `ottla bucket rebuild`. If one partition fails, the other partitions are still rebuilt. */

import { printable } from '@ottla/base'
import { hasFailed } from '@ottla/base/objects'
import { type BucketAccess, needsRebuild, readPartition, rebuildManifest, recoverPartition } from '@ottla/bucket'
import {
  lossText,
  offsetsText,
  openBucket,
  partitionsOf,
  partitionText,
  type SelectedPartition,
  type SelectionOptions,
  selectTopics,
} from '../bucket/selection.ts'
import { type CommandContext, print } from '../context.ts'
import { CommandError, throwFirst } from '../exit-codes.ts'
import { countOf, json } from '../output.ts'

export interface RebuildOptions extends SelectionOptions {
  readonly skipLost?: boolean
  readonly dryRun?: boolean
}

export async function rebuild(context: CommandContext, store: string, options: RebuildOptions): Promise<void> {
  await using access = await openBucket(context, store)
  const rebuilt = []
  const errors: Error[] = []
  for await (const place of partitionsOf(access, { topics: await selectTopics(access, options), options })) {
    try {
      const result = await rebuildPartition(access, place, options)
      if (result === null) continue
      rebuilt.push(result)
      const skipped = result.lost.map((range) => `; consumers skip ${offsetsText(range)}`).join('')
      const what = `${partitionText(place)}: ${countOf(result.segments, 'segment')}, ${offsetsText(result)}${skipped}`
      if (options.json !== true)
        await print(context, `${options.dryRun ? 'Would rebuild' : 'Rebuilt'} ${printable(what)}\n`)
    } catch (error) {
      context.signal.throwIfAborted()
      const reason = hasFailed(error, 'precondition-failed')
        ? 'the leader modified the manifest concurrently. Retry'
        : (error as Error).message
      errors.push(new CommandError(`Cannot rebuild ${partitionText(place)}: ${reason}`, { cause: error }))
    }
  }
  if (options.json === true) await print(context, json(rebuilt))
  else if (rebuilt.length + errors.length === 0) await print(context, 'No manifest needs to be rebuilt\n')
  throwFirst(errors)
}

/** Returns null if the partition's manifest is correct. */
async function rebuildPartition(access: BucketAccess, place: SelectedPartition, { skipLost, dryRun }: RebuildOptions) {
  const recovered = await recoverPartition(access, await readPartition(access, place))
  const loss = lossText(recovered)
  if (loss !== null && skipLost !== true)
    throw new CommandError(`${loss}. Restore the objects, or accept the loss with --skip-lost`)
  if (!needsRebuild(recovered)) return null
  if (dryRun !== true) await rebuildManifest(access, recovered)
  const { startOffset, endOffset, lost, segments } = recovered
  return { ...place, startOffset, endOffset, segments: segments.length, lost }
}
