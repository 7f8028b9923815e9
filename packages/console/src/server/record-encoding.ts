/**
 * Encodes the JSON of a new record's key or value with the schema that the caller has chosen. The schema is read with
 * the caller's permissions, as on the schema pages.
 */
import { errorMessageOf } from '@ottla/base'
import { SchemaRegistryError } from '@ottla/client/errors'
import { contextPrefixOf, fetchSchema, schemaOf, subjectPath } from '@ottla/client/registry'
import { type JsonEncoder, jsonEncoder, protobufJsonConversion } from '@ottla/insight/records'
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
  readonly place: Parameters<JsonEncoder>[1]
}

const GUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i

/** Rejects with HttpError. */
export async function encodeJson(json: string, { context, body, place }: Encoding): Promise<Buffer> {
  const choice = choiceOf(body, place)
  const { subject, message } = choice
  const { protobufJson = false } = body
  if (typeof protobufJson !== 'boolean') throw new HttpError(400, '"protobufJson" must be true or false')
  const ownId = choice.id ?? choice.guid
  return await readSubject(context, subject, async (registry) => {
    // With the console's credentials, an id reaches the schemas of all subjects, and an error names their fields. So it
    // needs the permissions of a resend: to read records, which are decoded with any id, and to write them.
    if (ownId !== undefined && isFiltered(context)) {
      await authorizeTopic(context.client, { topic: topicOf(subject)!, operation: 'read' })
      await authorizeTopic(context.client, { topic: place.topic, operation: 'write' })
    }
    const found = await findSchema(registry, choice)
    const { id, schemaType: type } = found
    if (message !== undefined && type !== 'PROTOBUF')
      throw new HttpError(400, `The ${place.part} schema is not Protobuf, so it has no message "${message}"`)
    try {
      const isBase64 = protobufJson && type === 'PROTOBUF'
      const convert = isBase64
        ? await protobufJsonConversion(await schemaOf(registry, found), message ?? null)
        : undefined
      return await jsonEncoder(context.formats!, { id: Number(id), type, subject, message, convert })(json, place)
    } catch (cause) {
      if (cause instanceof SchemaRegistryError) throw cause
      const problem =
        cause instanceof SyntaxError ? 'is not JSON' : `does not match the schema ${ownId ?? `"${subject}"`}`
      throw new HttpError(400, `The ${place.part} ${problem}: ${errorMessageOf(cause)}`, { cause })
    }
  })
}

function choiceOf(body: Encoding['body'], { topic, part }: Encoding['place']): Choice {
  const given = objectOf(body[`${part}Schema`] ?? {})
  const text = (name: string) => (given[name] === undefined ? undefined : textIn(given, name))
  const which = { version: wholeIn(given, 'version'), id: wholeIn(given, 'id'), guid: text('guid') }
  if (Object.values(which).filter((one) => one !== undefined).length > 1)
    throw new HttpError(400, `"${part}Schema" may have only one of "version", "id" and "guid"`)
  if (which.guid !== undefined && !GUID.test(which.guid)) throw new HttpError(400, `"${which.guid}" is not a GUID`)
  return { ...which, subject: text('subject') ?? `${topic}-${part}`, message: text('message') }
}

/** Returns the registry's description of the schema, with its id. */
async function findSchema(
  registry: Registry,
  { subject, version, id, guid }: Choice,
): ReturnType<Registry['requestObject']> {
  if (id !== undefined) return { ...(await fetchSchema(registry, `ids/${id}`, subject)), id }
  if (guid === undefined)
    return await registry.requestObject({ path: `${subjectPath(subject)}/versions/${version ?? 'latest'}` })
  const ids = (await registry.requestJson({ path: `/schemas/guids/${guid}/ids` })) as { context: string; id: number }[]
  const context = contextPrefixOf(subject).slice(1, -1) || '.'
  const own = ids.find((one) => one.context === context)
  if (own === undefined) throw new HttpError(404, `The schema ${guid} has no id in the context of "${subject}"`)
  return await findSchema(registry, { subject, id: own.id })
}
