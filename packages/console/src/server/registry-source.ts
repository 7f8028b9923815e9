/**
 * Chooses the schema registry for each caller. This is the configured registry if there is one, and otherwise the
 * built-in registry, which is accessed with the caller's own permissions.
 */
import { systemClock, systemTimers } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { describeTopics } from '@ottla/client/admin'
import { type RegistryAddress, RegistryConnection } from '@ottla/client/registry'
import { onTopic } from '@ottla/insight/access'
import type { Access, ClusterMemory } from '@ottla/insight/cluster'
import { type Masks, NoRegistryError, RecordReader, Schemas, type SchemasTime } from '@ottla/insight/records'
import type { Caller, ServiceSettings } from '@ottla/service'

export interface CallerRegistry {
  /**
   * The registry client, or null if there is no registry. Requests to the built-in registry reject with NoRegistryError
   * if the cluster does not use that registry.
   */
  readonly registry: Pick<RegistryConnection, 'requestObject' | 'requestJson'> | null
  /** Like `registry`, but a request starts the built-in registry if the cluster has not used it yet. */
  readonly connection: RegistryConnection | null
  /** Whether requests carry the console's credentials instead of the caller's. */
  readonly isShared: boolean
  readonly reader: RecordReader
}

export type RegistrySource = (client: Client, caller: Caller, memory: ClusterMemory) => CallerRegistry

/** The host name is a placeholder, because `callService` ignores it. */
const BUILT_IN = { urls: ['http://listener/registry'], login: null }
/**
 * The timeout for the built-in registry. It allows for the first request, which starts the registry's thread and waits
 * until all schemas are loaded.
 */
const BUILT_IN_WAIT_MS_MAX = 5_000

export function registrySource(
  settings: ServiceSettings,
  {
    masks,
    time = { clock: systemClock, timers: systemTimers },
  }: { masks: Masks | null; time: SchemasTime | undefined },
): RegistrySource {
  const address = configuredAddress(settings)
  const registry = address && new RegistryConnection(address)
  const shared = {
    registry,
    connection: registry,
    isShared: true,
    reader: new RecordReader(new Schemas(registry, time), masks),
  }
  // Each user has a separate client, so no user gets a schema that was cached for another.
  const known = new WeakMap<Client, CallerRegistry>()
  return (client, { callService }, memory) => {
    if (registry !== null || callService === null) return shared
    if (!known.has(client)) {
      const connection = new RegistryConnection(BUILT_IN, callService)
      const own = ifUsed(connection, { client, memory })
      const schemas = new Schemas(own, { ...time, waitMsMax: BUILT_IN_WAIT_MS_MAX })
      known.set(client, {
        registry: own,
        connection,
        isShared: false,
        reader: new RecordReader(schemas, masks),
      })
    }
    return known.get(client)!
  }
}

function configuredAddress(settings: ServiceSettings): RegistryAddress | null {
  const url = settings.text('schema.registry.url') ?? ''
  if (url === '') return null
  return {
    urls: url.split(',').map((one) => one.trim()),
    login: settings.text('schema.registry.user.info'),
    token: settings.text('schema.registry.token'),
  }
}

/**
 * Wraps the connection to skip requests while the `_schemas` topic does not exist, because any request would start the
 * registry's thread.
 */
function ifUsed(connection: RegistryConnection, { client, memory }: Access): NonNullable<CallerRegistry['registry']> {
  let isUsed = false
  const requireUse = async (): Promise<void> => {
    if (!isUsed) {
      // If the brokers do not respond, or the caller may not describe the topic, send the request to the registry
      // anyway.
      const names = await memory.permissions.filter(client, ['_schemas'], (name) => onTopic('describe', name))
      const [topic] = names.length === 0 ? [] : await describeTopics(client, names).catch(() => [])
      isUsed = topic?.error?.error !== 'UNKNOWN_TOPIC_OR_PARTITION'
    }
    if (!isUsed) throw new NoRegistryError('The registry has no schemas')
  }
  return {
    requestObject: (query) => requireUse().then(() => connection.requestObject(query)),
    requestJson: (query) => requireUse().then(() => connection.requestJson(query)),
  }
}
