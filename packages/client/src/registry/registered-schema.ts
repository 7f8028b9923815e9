/** Loads registered schemas together with all schemas that they refer to. */

import type { ReferencedSchema, RegisteredSchema } from '@ottla/schemas'
import { SchemaRegistryError } from '../errors.ts'
import type { RegistryConnection } from './registry-connection.ts'

/** A reference to another schema. `name` is the type or file name that the referring schema uses. */
export interface SchemaReference {
  readonly name: string
  readonly subject: string
  readonly version: number
}

type Asks = Pick<RegistryConnection, 'ask'>

const REFERENCES_MAX = 200

/** Returns the schema in a registry response, with its references. */
export async function schemaOf(
  registry: Asks,
  answer: Readonly<Record<string, unknown>>,
): Promise<RegisteredSchema & { readonly id: number; readonly guid: string | null }> {
  const { schema: text, schemaType: type = 'AVRO', references = [], id, guid = null } = answer
  if (typeof text !== 'string') throw new SchemaRegistryError("The registry's response contains no schema", 'refused')
  const found = await referencedSchemas(registry, references as readonly SchemaReference[])
  return { type: String(type), text, references: found, id: Number(id), guid: guid === null ? null : String(guid) }
}

/** Returns all schemas that these references lead to, including soft-deleted schemas, which remain available to readers. */
export async function referencedSchemas(
  registry: Asks,
  references: readonly SchemaReference[],
): Promise<ReferencedSchema[]> {
  const found = new Map<string, string>()
  const asked = new Set<string>()
  const collect = async (some: readonly SchemaReference[]): Promise<void> => {
    for (const { name, subject, version } of some) {
      if (asked.has(name)) continue
      if (asked.size >= REFERENCES_MAX) throw new Error(`The schema refers to more than ${REFERENCES_MAX} others`)
      asked.add(name)
      const path = `/subjects/${encodeURIComponent(subject)}/versions/${version}?deleted=true`
      const { schema, references: own = [] } = await registry.ask({ path })
      await collect(own as readonly SchemaReference[])
      found.set(name, String(schema))
    }
  }
  await collect(references)
  return Array.from(found, ([name, text]) => ({ name, text }))
}
