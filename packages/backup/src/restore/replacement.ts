/** Plans the replacement of a recreated topic, and saves its records. README.md has the invariant. */
import { listed } from '@ottla/base'
import { isCompacted } from '../cut.ts'
import type { PresentTopic } from './cluster.ts'
import { presentKeys } from './existing.ts'
import { fence, withoutFence, writersOf } from './fence.ts'
import { type NewKey, placementIn } from './partitioners.ts'
import { type Findings, type RestoreContext, readingOf } from './request.ts'
import type { SavedRecords } from './saved-records.ts'
import { type StagingOptions, savedRecordsOf } from './staging.ts'
import type { PlannedTopic } from './topic-plan.ts'

export function placementOptionsOf({ request }: RestoreContext, topic: PlannedTopic): Omit<StagingOptions, 'saved'> {
  const { name, stored, settings } = topic
  return { topic: name, isCompacted: isCompacted({ ...stored, settings }), partitioner: request.partitioner }
}

/** Adds to the plan what the replacement does. Rejects if a record has no place. */
export async function describeReplacement(
  context: RestoreContext,
  topic: PlannedTopic,
  findings: Findings,
): Promise<void> {
  const { name, logs } = topic
  const { present, saved } = topic.replacement!
  const reading = readingOf(context)
  const earlier = (await saved.read()).filter(({ topicId }) => topicId !== present?.topicId)
  async function* keys(): AsyncGenerator<NewKey> {
    yield* savedRecordsOf(earlier, reading)
    if (present !== null) yield* presentKeys(context, present)
  }
  const placement = await placementIn(logs, { ...reading, ...placementOptionsOf(context, topic), keys })
  let count = 0
  for await (const key of keys()) {
    placement.partitionOf(key)
    count++
  }
  const records = `${count} new record${count === 1 ? '' : 's'}`
  const what =
    present === null ? `An interrupted restore has saved its ${records}` : `It was created again, and has ${records}`
  const steps = present === null ? 'appends the records' : 'saves the records, replaces the topic, and appends them'
  findings.notes.push(`${name}: ${what}. The restore ${steps}, each in ${placement.description}`)
  if (present === null) return
  const settings = Object.entries(withoutFence(present.settings)).map((pair) => pair.join('='))
  if (settings.length > 0) findings.notes.push(`${name}: The backup's settings replace ${settings.join(', ')}`)
  const writers = (await writersOf(context, name)).map(({ text }) => text)
  if (writers.length > 0)
    findings.warnings.push(
      `Stop these producers of ${name} first, and start them after the restore: ${listed(writers)}`,
    )
}

/**
 * Fences the topic, and saves it. Resolves with true if all that it will ever have is saved, so that it may be deleted.
 * Resolves with false if it has been replaced meanwhile.
 */
export async function saveForDeletion(
  context: RestoreContext,
  present: PresentTopic,
  saved: SavedRecords,
): Promise<boolean> {
  const ends = await fence(context, present)
  if (ends === null) return false
  if (ends.every((offset) => offset === 0)) return true
  await saved.add(context.client)
  const copy = (await saved.read()).find(({ topicId }) => topicId === present.topicId)
  // A diskless topic may append a batch that it has accepted before the fence.
  const finalEnds = await fence(context, present)
  return copy?.logs.map(({ endOffset }) => endOffset).join() === finalEnds?.join() && finalEnds !== null
}
