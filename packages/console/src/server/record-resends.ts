/**
 * Resends the matches of a query, or one edited record, through the replay that `ottla group replay-dead-letters` uses.
 *
 * A request is one short step, and returns a cursor for the next. So a resend stops when its page stops asking, whatever
 * lies between them. The cursor only saves reading: what was sent is known from the cluster alone.
 */
import { originalOf, withOwnMemory } from '@ottla/client/consumer'
import type { ProducerRecord } from '@ottla/client/producer'
import { copyIdOf, RejectedRecordError, Replay, replayIdOf } from '@ottla/client/resend'
import { LetterRoutes, OtherReadersError } from '@ottla/insight/changes'
import { cursorOf, MASK_TEXT, type Match, matchesOf, type ReadRecord } from '@ottla/insight/records'
import { HttpError, httpErrorOf } from '@ottla/service'
import type { RecordPlace, Resend, ResendStep } from '../api.ts'
import { auditResend } from './api/record-audit.ts'
import { type ApiCall, type ApiContext, objectOf, textIn } from './api/route.ts'
import { partitionsOf, recordQueryOf, wholeRanges } from './record-query.ts'

const STEP_RECORDS_MAX = 500
const STEP_MS_MAX = 1_000
const ORIGIN_NAMES = /^kafka_dlt-original-(topic|consumer-group)$/

/**
 * Returns the replay that remembers the record, and its copy. A dead letter returns as its original, unless `to` names
 * another topic. Null if the record has nowhere to go.
 */
function routeOf(record: ReadRecord, to: string | undefined) {
  const original = originalOf(record)
  if (original !== null && (to ?? original.topic) === original.topic) {
    const id = original.group === null ? copyIdOf(record.topic, original.topic) : replayIdOf(original.group)
    return { id, topic: original.topic, record: original.record, original }
  }
  if (to === undefined) return null
  const { partition, key, value, headers } = record
  return {
    id: copyIdOf(record.topic, to),
    topic: to,
    record: { partition, key, value, headers },
    original: null,
  }
}

export async function resendStep(
  call: ApiCall,
  context: ApiContext & { readonly dryRun: boolean },
): Promise<ResendStep> {
  const { client, clock, reader, signal, dryRun } = context
  const body = objectOf(call.body)
  const [to, cursor] = ['to', 'cursor'].map((name) => (body[name] === undefined ? undefined : textIn(body, name)))
  const { again = false, reach } = body
  if (reach !== undefined && reach !== 'group' && reach !== 'all')
    throw new HttpError(400, '"reach" must be "group" or "all"')
  if (typeof again !== 'boolean') throw new HttpError(400, '"again" must be true or false')
  const query = await recordQueryOf(call, context)
  const { topic, partitionCount } = query
  const keepsPartition = to === undefined || (await partitionsOf(client, to)).length === partitionCount
  const ranges = await wholeRanges(query, cursor)
  const partitions = ranges.map(({ partition }) => partition)
  return await context.resends.inTurn(topic, async () => {
    await using step = new Step({ ...context, topic, partitions, to, again, reach, keepsPartition })
    const endMs = clock.monotonicMs() + STEP_MS_MAX
    let left: typeof ranges = []
    const send = async (): Promise<void> => {
      for await (const match of matchesOf(client, { ...query, ranges, reader, signal })) {
        await step.take(match)
        const isFull = !dryRun && step.counts.sent >= STEP_RECORDS_MAX
        if (!isFull && clock.monotonicMs() < endMs) continue
        const [own, ...later] = ranges.filter(({ partition }) => partition >= match.partition)
        left = [{ ...own!, start: match.end }, ...later]
        break
      }
      await step.commit()
    }
    const sending = dryRun ? send() : auditResend(send(), { ...context, topics: step.targets })
    await sending.catch((error: Error) => failure(error, step))
    return {
      ...step.counts,
      targets: Array.from(step.targets, ([name, records]) => ({ topic: step.shown(name), records })),
      groups: [...step.groups].filter((group) => step.shown(group) === group),
      start: cursorOf({ newestFirst: false, ranges }),
      cursor: cursorOf({ newestFirst: false, ranges: left }),
    }
  })
}

interface StepOptions extends Pick<ApiContext, 'client' | 'memory' | 'reader' | 'signal'> {
  readonly topic: string
  readonly partitions: readonly number[]
  readonly to: string | undefined
  readonly again: boolean
  readonly reach: Resend['reach']
  readonly keepsPartition: boolean
  readonly dryRun: boolean
}

class Step implements AsyncDisposable {
  readonly counts = { sent: 0, alreadySent: 0, withoutOrigin: 0, withoutTarget: 0, leftOut: 0 }
  /** The number of records for each topic. */
  readonly targets = new Map<string, number>()
  readonly groups = new Set<string>()
  /** The names in dead letters' headers that the masks hide. */
  readonly #hidden = new Set<string>()
  readonly #replays = new Map<string, Replay>()
  readonly #routes: LetterRoutes
  readonly #options: StepOptions

  constructor(options: StepOptions) {
    this.#options = options
    this.#routes = new LetterRoutes(options, options)
  }

  async take({ record: found, ...source }: Match): Promise<void> {
    if (found === null) return
    const { client, topic, to, again, keepsPartition } = this.#options
    // A queued record must not hold on to its whole fetch.
    const route = routeOf(withOwnMemory(found), to)
    if (route === null) return void this.counts.withoutOrigin++
    const { original } = route
    const isHome = original !== null || route.topic === topic
    if (found.transaction !== undefined || (!isHome && (await this.#isMasked(found)))) return void this.counts.leftOut++
    if (original !== null) await this.#noteHidden(found)
    const replay = this.#replays.get(route.id) ?? (await Replay.open(client, { ...this.#options, id: route.id }))
    this.#replays.set(route.id, replay)
    if (replay.has(found)) {
      this.counts.alreadySent++
      if (!again) return
    }
    if (original !== null && !(await this.#routes.hasTarget(original))) return void this.counts.withoutTarget++
    const { partition: _, ...byKey } = route.record
    const copy =
      original === null
        ? { topic: route.topic, record: keepsPartition ? route.record : byKey }
        : await this.#routes.copyOf(original, { replay })
    this.counts.sent++
    if (original?.group != null) this.groups.add(original.group)
    this.targets.set(route.topic, (this.targets.get(route.topic) ?? 0) + 1)
    await replay.send(source, copy)
  }

  async commit(): Promise<void> {
    for (const replay of this.#replays.values()) await replay.commit()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#replays.values().map((replay) => replay[Symbol.asyncDispose]()))
  }

  shown(name: string): string {
    return this.#hidden.has(name) ? MASK_TEXT : name
  }

  reveals(text: string): boolean {
    return this.#hidden.values().some((name) => text.includes(name))
  }

  async #noteHidden(letter: ReadRecord): Promise<void> {
    const { reader } = this.#options
    if (reader.masks === null) return
    const { topic, group } = originalOf(letter)!
    const headers = letter.headers.filter(({ key }) => ORIGIN_NAMES.test(key))
    const row = await reader.rowOf({ ...letter, key: null, value: null, headers }, { isWhole: true })
    for (const { name, value } of row.headers)
      if (value.masked) this.#hidden.add(name.endsWith('topic') ? topic : group!)
  }

  /** A copy in a topic of the user's choice would carry the masked values to whoever may read that topic. */
  async #isMasked(record: ReadRecord): Promise<boolean> {
    const { reader } = this.#options
    if (reader.masks === null) return false
    const { key, value, headers, moreHeaders } = await reader.rowOf(record, { isWhole: true })
    return moreHeaders !== undefined || [key, value, ...headers.map((one) => one.value)].some((one) => one.masked)
  }
}

/** Sends `record` in place of `source`, which no later resend to that topic then sends. */
export async function resendEdited(
  { client, memory, signal, resends }: ApiContext,
  { source, ...copy }: { readonly source: ReadRecord; readonly topic: string; readonly record: ProducerRecord },
): Promise<RecordPlace> {
  const { topic, partition, offset } = source
  const { id, original } = routeOf(source, copy.topic)!
  return await resends.inTurn(topic, async () => {
    await using replay = await Replay.open(client, { id, topic, partitions: [partition], dryRun: false, signal })
    if (replay.has(source))
      throw new HttpError(409, 'This record was already resent, or skipped', { code: 'ALREADY_RESENT' })
    const routes = new LetterRoutes({ client, memory }, { dryRun: false, signal })
    const routed =
      original === null ? copy : await routes.copyOf(original, { replay, record: copy.record }).catch(refusedRepair)
    const sent = await replay.send({ partition, start: offset, end: offset + 1 }, routed).catch((error: Error) => {
      throw error instanceof RejectedRecordError ? error.cause : error
    })
    return {
      partition: sent!.partition,
      offset: sent!.offset,
      ...(routed.topic !== copy.topic && { topic: routed.topic }),
    }
  })
}

/** Rethrows the error, with a status of its own if a repair would reach other readers. */
export function refusedRepair(cause: Error): never {
  throw cause instanceof OtherReadersError ? new HttpError(409, cause.message, { code: 'OTHER_READERS', cause }) : cause
}

function failure(error: Error, step: Step): never {
  const isRejected = error instanceof RejectedRecordError
  const isMasked = step.reveals(error.message)
  if (error instanceof OtherReadersError)
    refusedRepair(
      isMasked
        ? new OtherReadersError('A dead letter cannot return to its masked origin, which has other readers')
        : error,
    )
  if (!isRejected && !isMasked) throw error
  const { status, code } = httpErrorOf(isRejected ? error.cause : error)
  const reason = isMasked ? `A dead letter cannot return to its masked origin: ${code ?? status}` : error.message
  // A page that translates the code keeps the second line.
  const place = isRejected ? `\nThe resend stops at partition ${error.partition}, offset ${error.offset}` : ''
  const message = `${reason}.${place}`
  throw new HttpError(status, message, { cause: error, ...(code !== null && { code }) })
}
