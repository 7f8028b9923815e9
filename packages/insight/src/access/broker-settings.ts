/** Reads static settings of the brokers, which may differ between them. */
import type { Client } from '@ottla/client'
import { describeCluster, describeConfigs } from '@ottla/client/admin'
import { RESPONSE_MS_MAX } from '../cluster/log-directories.ts'
import { KnownPermissions } from './known-permissions.ts'

/** A setting that the broker does not have is absent, and one whose value it conceals is null. */
export type Settings = ReadonlyMap<string, string | null>

/**
 * Returns the settings by broker id. They are null for a broker that does not respond, or does not disclose them to
 * this user.
 */
export async function brokerSettings(client: Client, names: readonly string[]): Promise<Map<number, Settings | null>> {
  const { brokers } = await describeCluster(client, { timeoutMs: RESPONSE_MS_MAX })
  if (!(await new KnownPermissions().allowsOnCluster(client, 'describeConfigs')))
    return new Map(brokers.map(({ nodeId }) => [nodeId, null]))
  const requests = brokers.map(async ({ nodeId }): Promise<[number, Settings | null]> => {
    const resource = { type: 'broker', name: String(nodeId) } as const
    const [found] = await describeConfigs(client, [resource], { names, timeoutMs: RESPONSE_MS_MAX }).catch(() => [])
    if (found?.error !== null) return [nodeId, null]
    return [nodeId, new Map(found.entries.map(({ name, value }) => [name, value?.trim() ?? null]))]
  })
  return new Map(await Promise.all(requests))
}

/** The value of a flag that is false by default, or null if it is unknown. */
export function flagIn(settings: Settings | null, name: string): boolean | null {
  const value = settings === null ? null : settings.get(name)
  return value === null ? null : value?.toLowerCase() === 'true'
}
