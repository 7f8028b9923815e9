/**
 * Encodes a new record's key and value with the schemas that the caller has chosen, or else with the topic's. A schema
 * is read with the caller's permissions, as on the schema pages.
 */
import type { ProducerRecord } from '@ottla/client/producer'
import { contextPrefixOf, fetchSchema, subjectPath } from '@ottla/client/registry'
import type { Part } from '@ottla/insight/record-json'
import { EncodingError, PartEncoder, type Remedies, type SchemaResponse } from '@ottla/insight/records'
import { authorizeTopic, HttpError } from '@ottla/service'
import type { SchemaChoice } from '../api.ts'
import { type ApiContext, objectOf, textIn, wholeIn } from './api/route.ts'
import { isFiltered, readSubject, topicOf } from './subject-access.ts'

type Registry = NonNullable<ApiContext['registry']>
type Choice = { readonly [Name in keyof SchemaChoice]: SchemaChoice[Name] | undefined } & { readonly subject: string }

interface Encoding {
  readonly context: ApiContext
  /** The request's `NewRecord`. */
  readonly body: Readonly<Record<string, unknown>>
  readonly topic: string
}

const GUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i
const PARTS = ['key', 'value'] as const
const REMEDIES: Remedies = {
  protobufJson: '"Bytes are base64" (protobufJson)',
  message: '"message" in the choice of the schema',
  raw: 'choose the format Text or Hex (raw)',
  encode: 'choose a version of the schema',
  decode: 'ottla consume --decode',
}

/** Rejects with HttpError. */
export async function encodeRecord<Given extends ProducerRecord>(given: Given, encoding: Encoding): Promise<Given> {
  const { context, body, topic } = encoding
  const [chosen, raw] = [partsIn(body, 'encode'), partsIn(body, 'raw')]
  let record = given
  for (const part of PARTS) {
    const isChosen = chosen.includes(part)
    if (body[`${part}Schema`] !== undefined && !isChosen)
      throw new HttpError(400, `"${part}Schema" needs "${part}" in "encode"`)
    if (isChosen && raw.includes(part)) throw new HttpError(400, `"${part}" cannot be in both "encode" and "raw"`)
    if (record[part] === null || raw.includes(part) || (!isChosen && context.registry === null)) continue
    const choice = choiceOf(body, { topic, part })
    record = await readSubject(context, choice.subject, async (registry) => {
      try {
        return (await (await encoderOf(registry, { ...encoding, part, choice, isChosen }))?.encoded(record)) ?? record
      } catch (cause) {
        throw cause instanceof EncodingError ? new HttpError(400, `Invalid record: ${cause.message}`, { cause }) : cause
      }
    })
  }
  return record
}

function partsIn(body: Encoding['body'], name: string): readonly unknown[] {
  const parts = body[name] ?? []
  if (Array.isArray(parts) && parts.every((part) => PARTS.includes(part))) return parts
  throw new HttpError(400, `"${name}" must be an array of "key" and "value"`)
}

async function encoderOf(
  registry: Registry,
  { context, body, topic, part, choice, isChosen }: Encoding & { part: Part; choice: Choice; isChosen: boolean },
): Promise<PartEncoder | null> {
  const { client, signal, isShared } = context
  const { subject, message } = choice
  const { protobufJson = false } = body
  if (typeof protobufJson !== 'boolean') throw new HttpError(400, '"protobufJson" must be true or false')
  const form = { topic, part, registry, message, protobufJson, optionNames: REMEDIES }
  const ownId = choice.id ?? choice.guid
  // The page names the topic's subject by default, so only a version shows that the user has chosen it.
  const isDefault = body[`${part}Schema`] !== undefined && subject === `${topic}-${part}`
  if (!isChosen || (isDefault && (ownId ?? choice.version) === undefined)) {
    const found = await PartEncoder.ofTopic({ ...form, client, isBuiltIn: !isShared, needsRead: !isChosen, signal })
    if (found !== null || !isChosen) return found
  }
  // With the console's credentials, an id reaches the schemas of all subjects, and an error names their fields. So it
  // needs the permissions of a resend: to read records, which are decoded with any id, and to write them.
  if (ownId !== undefined && isFiltered(context)) {
    await authorizeTopic(client, { topic: topicOf(subject)!, operation: 'read' })
    await authorizeTopic(client, { topic, operation: 'write' })
  }
  return await PartEncoder.of(await findSchema(registry, choice), form)
}

function choiceOf(body: Encoding['body'], { topic, part }: { topic: string; part: Part }): Choice {
  const given = objectOf(body[`${part}Schema`] ?? {})
  const text = (name: string) => (given[name] === undefined ? undefined : textIn(given, name))
  const which = { version: wholeIn(given, 'version'), id: wholeIn(given, 'id'), guid: text('guid') }
  if (Object.values(which).filter((one) => one !== undefined).length > 1)
    throw new HttpError(400, `"${part}Schema" may have only one of "version", "id" and "guid"`)
  if (which.guid !== undefined && !GUID.test(which.guid)) throw new HttpError(400, `"${which.guid}" is not a GUID`)
  return { ...which, subject: text('subject') ?? `${topic}-${part}`, message: text('message') }
}

/** Returns the registry's description of the schema, with its id. */
async function findSchema(registry: Registry, { subject, version, id, guid }: Choice): Promise<SchemaResponse> {
  if (id !== undefined) return { ...(await fetchSchema(registry, `ids/${id}`, subject)), id }
  if (guid === undefined)
    return await registry.requestObject({ path: `${subjectPath(subject)}/versions/${version ?? 'latest'}` })
  const ids = (await registry.requestJson({ path: `/schemas/guids/${guid}/ids` })) as { context: string; id: number }[]
  const context = contextPrefixOf(subject).slice(1, -1) || '.'
  const own = ids.find((one) => one.context === context)
  if (own === undefined) throw new HttpError(404, `The schema ${guid} has no id in the context of "${subject}"`)
  return await findSchema(registry, { subject, id: own.id })
}
