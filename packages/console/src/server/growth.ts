/** The requests that plan and execute the growth of a topic. */
import { executeGrowth, GrowthError, needsGrowth, planGrowth } from '@ottla/insight/changes'
import { HttpError } from '@ottla/service'
import type { GrowthPlan } from '../api.ts'
import { type ApiContext, objectOf, wholeIn } from './api/route.ts'
import { failureOf } from './change-results.ts'

/** Proxies end a silent request after a minute. The page waits for a backlog by polling the plan. */
const WAIT_MS_MAX = 30_000
const WORDS = { keep: '"order": "keep"', ignore: '"order": "ignore"' }

export async function previewGrowth(context: ApiContext, size: { topic: string; total: number }): Promise<GrowthPlan> {
  const plan = await planGrowth(context, { ...size, signal: context.signal })
  const { topic, partitions, verdict, groups, unchecked, backlogs, recipe } = plan
  return { topic, partitions, verdict, groups, unchecked, backlogs, recipe }
}

/** A caller who disconnects during the wait cancels the change. */
export async function carryOutGrowth(context: ApiContext, topic: string, body: unknown): Promise<void> {
  const given = objectOf(body)
  const total = wholeIn(given, 'total')
  const { order } = given
  if (total === undefined) throw new HttpError(400, '"total" is missing')
  if (order !== undefined && order !== 'keep' && order !== 'ignore')
    throw new HttpError(400, '"order" must be "keep" or "ignore"')
  const growth = { topic, total, order, words: WORDS, timeoutMs: WAIT_MS_MAX, signal: context.signal } as const
  if (!(await needsGrowth(context.client, growth))) return
  await executeGrowth(context, await planGrowth(context, growth), growth).catch((cause: Error) => {
    if (!(cause instanceof GrowthError)) throw failureOf([cause])
    throw new HttpError(cause.code === 'GROWTH_DENIED' ? 403 : 409, cause.message, { code: cause.code, cause })
  })
}
