/** The requests that preview and execute a reset of a group's offsets. */

import type { Client } from '@ottla/client'
import { describeTopics, listGroupOffsets } from '@ottla/client/admin'
import { executeOffsetReset, planOffsetReset, type ResetTarget } from '@ottla/insight/changes'
import { HttpError, orThrow } from '@ottla/service'
import type { OffsetPlan } from '../api.ts'
import { flagOf, objectOf, textIn, wholeIn } from './api/route.ts'
import { requireComplete } from './change-results.ts'

/** With a topic or with `uncommitted`, the plan also covers the partitions that have no committed offset. */
export async function previewMove(client: Client, group: string, body: unknown): Promise<OffsetPlan> {
  const move = objectOf(body)
  const target = targetOf(objectOf(move['to']))
  const only = wholeIn(move, 'partition')
  const name = move['topic'] === undefined ? null : textIn(move, 'topic')
  if (only !== undefined && name === null) throw new HttpError(400, '"partition" requires "topic"')
  const committed = await listGroupOffsets(client, group)
  const topics = name === null ? [...new Set(committed.map(({ topic }) => topic))] : [name]
  const isWhole = flagOf({ uncommitted: false, ...move }, 'uncommitted') || name !== null
  const resets = (isWhole ? await partitionsOf(client, topics) : committed)
    .filter(({ partition }) => only === undefined || partition === only)
    .map(({ topic, partition }) => ({ topic, partition, target }))
  if (resets.length === 0) throw new HttpError(404, `Group "${group}" has no matching offsets to reset`)
  const plan = await planOffsetReset(client, resets, { committed })
  return plan.map(({ topic, partition, old, new: next, end, wanted }) => {
    return { topic, partition, old, new: next, ...((wanted === null || wanted > end) && { isBeyond: true }) }
  })
}

/** The body has either a previewed plan, or a reset that is planned now. */
export async function carryOutMove(client: Client, group: string, body: unknown): Promise<OffsetPlan> {
  const { plan: given } = objectOf(body)
  const isPreviewed = given !== undefined
  if (isPreviewed && !Array.isArray(given)) throw new HttpError(400, '"plan" must be an array')
  const plan = Array.isArray(given) ? given.map(rowOf) : await previewMove(client, group, body)
  const reset = executeOffsetReset(client, group, { plan, isPreviewed })
  return await requireComplete(reset, ({ topic, partition }) => `${topic}-${partition}`)
}

function targetOf(to: Readonly<Record<string, unknown>>): ResetTarget {
  const [timeMs, offset] = [wholeIn(to, 'timeMs'), wholeIn(to, 'offset')]
  if (timeMs !== undefined) return { kind: 'time', timeMs }
  if (offset !== undefined) return { kind: 'offset', offset }
  if (to['at'] === 'start') return { kind: 'beginning' }
  if (to['at'] === 'end') return { kind: 'end' }
  throw new HttpError(400, '"to" must be { "at": "start" }, { "at": "end" }, { "timeMs": N } or { "offset": N }')
}

function rowOf(value: unknown): OffsetPlan[number] {
  const row = objectOf(value)
  const [partition, next] = [wholeIn(row, 'partition'), wholeIn(row, 'new')]
  const old = row['old'] === null ? null : wholeIn(row, 'old')
  if (partition === undefined || next === undefined || old === undefined || next < 0)
    throw new HttpError(400, 'Each row of a plan must contain "topic", "partition", "old" and "new"')
  return { topic: textIn(row, 'topic'), partition, old, new: next }
}

async function partitionsOf(client: Client, names: readonly string[]): Promise<{ topic: string; partition: number }[]> {
  return (await describeTopics(client, names)).flatMap((described) => {
    orThrow(described)
    return described.partitions.map(({ partition }) => ({ topic: described.name, partition }))
  })
}
