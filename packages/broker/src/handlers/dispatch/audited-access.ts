/**
 * Records who reads and writes the topics of `audit.access.topics`. It looks at the responses to Produce, Fetch and
 * ShareFetch, which every client and service must use. A fetch counts only if it returns records.
 *
 * The first access of a principal is recorded at once, and stands for all others with the same topic and direction
 * until the interval has passed. With 10 minutes, a consumer that reads from 9:03 to 9:20 leaves events at 9:03 and
 * 9:13.
 */
import { BoundedMap } from '@ottla/base'
import type { Clock } from '@ottla/base/time'
import type { MetadataImage } from '@ottla/metadata'
import { type AnyApi, errorName, type RequestOf, type ResponseInputOf } from '@ottla/protocol'
import type { Produce } from '@ottla/protocol/apis/00-produce.ts'
import type { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import type { ShareFetch } from '@ottla/protocol/apis/78-share-fetch.ts'
import { type Action, type Outcome, outcomeOf, SUCCESS } from '../../audit/events.ts'
import type { RequestContext } from '../request/handler.ts'

/** The accesses that are remembered. Beyond that, the oldest is recorded again before its interval has passed. */
const ACCESSES_MAX = 100_000
const CLOSED: Outcome = { status: 'unknown', code: 'CONNECTION_CLOSED' }

export interface AuditedAccessOptions {
  /** Names, and prefixes that end in `*`. */
  readonly topics: readonly string[]
  readonly intervalMs: number
  readonly image: () => MetadataImage
  readonly clock: Clock
  readonly record: (context: RequestContext, action: Action) => void
}

export interface Answered {
  readonly context: RequestContext
  readonly request: RequestOf<AnyApi>
}

type Access = Pick<Action, 'operation' | 'activity'> & { readonly topic: string; readonly outcome: Outcome }

export class AuditedAccess {
  readonly #options: AuditedAccessOptions
  readonly #names: ReadonlySet<string>
  readonly #prefixes: readonly string[]
  readonly #recorded = new BoundedMap<string, { readonly untilMs: number; readonly isSuccess: boolean }>(ACCESSES_MAX)

  constructor(options: AuditedAccessOptions) {
    this.#options = options
    this.#names = new Set(options.topics)
    this.#prefixes = options.topics.filter((one) => one.endsWith('*')).map((one) => one.slice(0, -1))
  }

  /** The response is null for a Produce request with acks=0 that has succeeded. */
  answered(api: string, { context, request }: Answered, reply: ResponseInputOf<AnyApi> | null): void {
    if (context.brokerId !== null) return
    if (api === 'Fetch' || api === 'ShareFetch') this.#read(api, context, reply as Fetched)
    else if (api !== 'Produce') return
    else if (reply === null) this.#writtenUnacknowledged({ context, request }, SUCCESS)
    else this.#written(context, reply as ResponseInputOf<typeof Produce>)
  }

  /** With acks=0, an error in one partition closes the connection, but the other batches have been appended. */
  closed(api: string, call: Answered): void {
    if (api === 'Produce' && call.context.brokerId === null) this.#writtenUnacknowledged(call, CLOSED)
  }

  #read(operation: string, context: RequestContext, { responses }: Fetched): void {
    for (const one of responses) {
      if (!one.partitions.some(hasRecords)) continue
      const topic = this.#auditedName('topic' in one ? one.topic : undefined, one.topicId)
      if (topic !== null) this.#note(context, { operation, activity: 'read', topic, outcome: SUCCESS })
    }
  }

  #written(context: RequestContext, { responses }: ResponseInputOf<typeof Produce>): void {
    for (const { name, topicId, partitionResponses } of responses) {
      const topic = this.#auditedName(name, topicId)
      if (topic === null) continue
      const outcome = partitionResponses.some(({ errorCode }) => errorCode === 0)
        ? SUCCESS
        : partitionResponses.map(({ errorCode }) => outcomeOf(errorName(errorCode))).find(isUnknown)
      if (outcome !== undefined) this.#note(context, { operation: 'Produce', activity: 'write', topic, outcome })
    }
  }

  #writtenUnacknowledged({ context, request }: Answered, outcome: Outcome): void {
    for (const { name, topicId } of (request as RequestOf<typeof Produce>).topicData) {
      const topic = this.#auditedName(name, topicId)
      if (topic !== null && this.#options.image().topicsByName.has(topic) && context.authorize('write', 'topic', topic))
        this.#note(context, { operation: 'Produce', activity: 'write', topic, outcome })
    }
  }

  /** Returns null unless the topic is audited. Newer versions of the APIs have only the topic's id. */
  #auditedName(given: string | undefined, id = ''): string | null {
    const name = given || this.#options.image().topicsById.get(id)?.name
    if (name === undefined) return null
    return this.#names.has(name) || this.#prefixes.some((prefix) => name.startsWith(prefix)) ? name : null
  }

  #note(context: RequestContext, { operation, activity, topic, outcome }: Access): void {
    const { clock, intervalMs, record } = this.#options
    // A topic's name has no space, so the key is unambiguous.
    const key = `${activity} ${topic} ${context.principal}`
    const nowMs = clock.monotonicMs()
    const isSuccess = outcome.status === 'success'
    const known = this.#recorded.get(key)
    // A write with an unknown outcome does not stand for one that has succeeded.
    if (known !== undefined && nowMs < known.untilMs && (known.isSuccess || !isSuccess)) return
    this.#recorded.set(key, { untilMs: nowMs + intervalMs, isSuccess })
    record(context, { operation, activity, resource: { type: 'topic', name: topic }, ...outcome })
  }
}

type Fetched = ResponseInputOf<typeof Fetch> | ResponseInputOf<typeof ShareFetch>

/** The records are a buffer, or a list of buffers and ranges of files. */
function hasRecords({ records }: Fetched['responses'][number]['partitions'][number]): boolean {
  return records != null && records.length > 0
}

function isUnknown({ status }: Outcome): boolean {
  return status === 'unknown'
}
