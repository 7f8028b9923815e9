/**
 * Chooses between the consumer protocol (KIP-848) and the classic protocol, depending on what the group coordinator
 * supports.
 */
import { ConsumerGroupHeartbeat } from '@ottla/protocol/apis/68-consumer-group-heartbeat.ts'
import type { Client } from '../../client.ts'
import type { Coordinator } from '../../coordinator.ts'
import { UnsupportedVersionError } from '../../errors.ts'
import { retryRequest } from '../../retry.ts'

/** The timeout for each request to the coordinator that precedes the join, in ms. */
export const JOIN_TIMEOUT_MS = 60_000

/**
 * Returns the protocol to use. Also finds the coordinator, so that group errors are reported before the member joins.
 */
export async function groupProtocol(
  client: Client,
  coordinator: Coordinator,
  options: { requested: 'consumer' | 'classic' | 'auto'; signal?: AbortSignal },
): Promise<'consumer' | 'classic'> {
  const { requested, ...abort } = options
  const connection = await retryRequest(client, async () => await coordinator.connection('main', abort), {
    timeoutMs: JOIN_TIMEOUT_MS,
    ...abort,
  })
  if (requested !== 'auto') return requested
  try {
    connection.versionOf(ConsumerGroupHeartbeat)
    return connection.featureLevel('group.version') >= 1 ? 'consumer' : 'classic'
  } catch (error) {
    if (error instanceof UnsupportedVersionError) return 'classic'
    throw error
  }
}
