/**
 * Writes one log line for each request that was refused in whole or in part, so that an operator sees what a client does
 * wrong.
 */

import { shortened } from '@ottla/base'
import type { LogFields, Logger } from '@ottla/base/logging'
import type { Clock } from '@ottla/base/time'
import { errorName } from '@ottla/protocol'
import { ANONYMOUS, type ClientIdentity } from '../request/client-identity.ts'
import { LimitedLines } from './limited-lines.ts'

/** A client may ask for thousands of topics. So the search ends after this many errors, or after this many parts of the reply. */
const REFUSALS_MAX = 100
const PARTS_MAX = 10_000
/** The length of a name of the client's. Kafka's names of topics are not longer. */
const NAME_LENGTH_MAX = 249
/** How deep errors are searched in a reply: topics, their partitions, and one level of fields below. */
const DEPTH_MAX = 4
/** The fields that say what an error is about, in the order of preference. */
const SUBJECT_FIELDS = ['name', 'topic', 'resourceName', 'topicId', 'key', 'groupId'] as const
const INDEX_FIELDS = ['index', 'partitionIndex', 'partition'] as const
const MESSAGE_FIELDS = ['errorMessage', 'message'] as const

export interface Refusal {
  /** Empty where the request as a whole was refused. */
  readonly subject: string
  readonly code: number
  readonly message: string | null
}

/** Null if no topic has this id. */
export type TopicNameOf = (topicId: string) => string | null

export class RefusalLog {
  readonly #lines: LimitedLines
  readonly #topicName: TopicNameOf

  constructor({ topicName, ...ports }: { logger: Logger; clock: Clock; topicName?: TopicNameOf }) {
    this.#lines = new LimitedLines(ports, 'refused requests')
    this.#topicName = topicName ?? (() => null)
  }

  note(api: string, client: ClientIdentity, reply: object): void {
    const refusals = refusalsIn(reply, this.#topicName)
    if (refusals.length === 0) return
    const [{ subject, code, message }] = refusals as [Refusal]
    const about = subject === '' ? api : `${api} of "${shortened(subject, NAME_LENGTH_MAX)}"`
    const others = refusals.length > 1 ? { others: refusals.length - 1 } : {}
    const why = message === null ? '' : `: ${message}`
    this.#lines.info(`Refused ${about}: ${errorName(code)}${why}`, { ...fieldsOf(client), ...others })
  }
}

/** The client of a request, for a line of the log. */
export function fieldsOf({ address, principal, clientId }: ClientIdentity): LogFields {
  return {
    client: address,
    ...(principal === ANONYMOUS ? {} : { principal }),
    clientId: shortened(clientId, NAME_LENGTH_MAX),
  }
}

/** The first errors in a reply, with what they are about. */
export function refusalsIn(reply: object, topicName: TopicNameOf = () => null): Refusal[] {
  const walk: Walk = { refusals: [], parts: 0, topicName }
  collect(walk, reply as Readonly<Record<string, unknown>>, { above: '', depth: 0 })
  return walk.refusals
}

interface Walk {
  readonly refusals: Refusal[]
  /** How many objects of the reply were looked at. */
  parts: number
  /** Replies to newer clients have only the ids of topics. */
  readonly topicName: TopicNameOf
}

function collect(walk: Walk, node: Readonly<Record<string, unknown>>, at: { above: string; depth: number }): void {
  walk.parts++
  const code = node['errorCode']
  const isRefused = typeof code === 'number' && code !== 0
  if (isRefused)
    walk.refusals.push({ subject: subjectOf(walk, node, at.above), code, message: textAt(node, MESSAGE_FIELDS) })
  if (at.depth === DEPTH_MAX) return
  for (const name in node) {
    const value = node[name]
    if (!Array.isArray(value) || value.length === 0) continue
    const below = { above: subjectOf(walk, node, at.above), depth: at.depth + 1 }
    for (const item of value) {
      // The other elements of the array are numbers or texts, too.
      if (typeof item !== 'object' || item === null || ArrayBuffer.isView(item)) break
      if (walk.refusals.length >= REFUSALS_MAX || walk.parts >= PARTS_MAX) return
      collect(walk, item, below)
    }
  }
}

function subjectOf({ topicName }: Walk, node: Readonly<Record<string, unknown>>, above: string): string {
  const index = INDEX_FIELDS.map((field) => node[field]).find((value) => typeof value === 'number')
  if (index !== undefined && above !== '') return `${above}-${index}`
  const id = node['topicId']
  const subject = textAt(node, SUBJECT_FIELDS)
  return (subject !== null && subject === id ? topicName(subject) : null) ?? subject ?? above
}

function textAt(node: Readonly<Record<string, unknown>>, fields: readonly string[]): string | null {
  for (const field of fields) {
    const value = node[field]
    if (typeof value === 'string' && value !== '') return value
  }
  return null
}
