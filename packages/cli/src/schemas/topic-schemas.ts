/** Finds out whether the registry has schemas for a topic, which `ottla produce` then uses without being asked. */
import { errorMessageOf } from '@ottla/base'
import type { Client } from '@ottla/client'
import { describeTopics } from '@ottla/client/admin'
import { SchemaRegistryError } from '@ottla/client/errors'
import { isOttla } from '@ottla/insight/restart'
import type { CommandContext } from '../context.ts'
import { UnavailableError } from '../exit-codes.ts'
import { REGISTRY_ADVICE, type RegistryOptions, registryOf } from './registry-access.ts'
import { versionPath } from './subjects.ts'

export type Part = 'key' | 'value'

export interface SchemaSearch {
  readonly topic: string
  /** The parts for which no option chooses a schema. */
  readonly parts: readonly Part[]
  readonly options: RegistryOptions
}

const SCHEMAS_TOPIC = '_schemas'
const WAIT_MS_MAX = 10_000
/** The registry's codes for a missing subject or version. Any other 404 may come from a wrong URL. */
const ABSENT_CODES: readonly unknown[] = [40_401, 40_402]

/**
 * Returns the parts that have a subject. A registry that cannot be read is an error, unless it is the built-in
 * one and the cluster shows that it has no schemas.
 */
export async function registeredParts(
  context: CommandContext,
  client: Client,
  { topic, parts, options }: SchemaSearch,
): Promise<Part[]> {
  const { signal } = context
  const registry = await registryOf(context, options)
  // Apache Kafka has no registry, and would log an error for an HTTP request.
  if (registry.isAssumed && !(await isOttla(client, { signal, timeoutMs: WAIT_MS_MAX }))) return []
  try {
    const paths = parts.map((part) => versionPath({ subject: `${topic}-${part}`, version: 'latest' }))
    const found = await Promise.all(paths.map((path) => registry.requestObject({ path }).catch(nullIfAbsent)))
    return parts.filter((_, i) => found[i] !== null)
  } catch (cause) {
    signal.throwIfAborted()
    // This broker serves no registry.
    if (registry.isAssumed && cause instanceof SchemaRegistryError && cause.status === 404) return []
    const errorOf = async (name: string) => (await describeTopics(client, [name], { signal }))[0]?.error?.error
    if (registry.isAssumed && (await errorOf(SCHEMAS_TOPIC)) === 'UNKNOWN_TOPIC_OR_PARTITION') return []
    // This user can store nothing, and the producer's error has the remedy.
    if ((await errorOf(topic)) === 'TOPIC_AUTHORIZATION_FAILED') return []
    throw new UnavailableError(
      `Cannot find out whether "${topic}" has a schema: ${errorMessageOf(cause)}\n${REGISTRY_ADVICE}. To send records without a schema, add --schema none`,
      { cause },
    )
  }
}

function nullIfAbsent(error: unknown): null {
  if (error instanceof SchemaRegistryError && ABSENT_CODES.includes(error.errorCode)) return null
  throw error
}
