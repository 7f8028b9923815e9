/** Warns if a load writes plain keys or values to a topic that has a schema for them. */
import { withTimeout } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { RegistryConnection } from '@ottla/client/registry'
import { isOttla } from '@ottla/insight/restart'
import type { CommandContext } from '../context.ts'
import { type RegistryOptions, registryOf } from './registry-access.ts'
import { versionPath } from './subjects.ts'

export interface PlainParts {
  readonly topic: string
  /** The parts that the load writes without a schema. */
  readonly parts: readonly ('key' | 'value')[]
  readonly options: RegistryOptions
}

const WAIT_MS_MAX = 2_000

/** The load does not need the registry, so one that is absent, slow or denies access causes no error and no warning. */
export async function warnOfForgottenSchemas(context: CommandContext, client: Client, load: PlainParts): Promise<void> {
  const finding = () => registeredParts(context, client, load).catch(() => [])
  const found = await withTimeout(finding, { timers: client.ports.timers, timeoutMs: WAIT_MS_MAX })
  for (const part of found ?? []) {
    const option = part === 'key' ? '--key-schema' : '--schema'
    context.streams.writeError(
      `Warning: The ${part}s are sent without the schema "${load.topic}-${part}", so consumers that expect it will fail. To use it, add ${option} latest\n`,
    )
  }
}

async function registeredParts(
  context: CommandContext,
  client: Client,
  { topic, parts, options }: PlainParts,
): Promise<PlainParts['parts']> {
  const { address, isAssumed } = await registryOf(context, options)
  // Apache Kafka would log an error for an HTTP request.
  if (isAssumed && !(await isOttla(client, { signal: context.signal, timeoutMs: WAIT_MS_MAX }))) return []
  const registry = new RegistryConnection(address)
  const paths = parts.map((part) => versionPath({ subject: `${topic}-${part}`, version: 'latest' }))
  const outcomes = await Promise.allSettled(paths.map((path) => registry.requestObject({ path })))
  return parts.filter((_, i) => outcomes[i]!.status === 'fulfilled')
}
