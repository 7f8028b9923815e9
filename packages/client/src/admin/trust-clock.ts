/** Tells an Ottla broker that its machine's clock is right. */
import { TrustClock } from '@ottla/protocol/apis/10013-trust-clock.ts'
import type { Client } from '../client.ts'
import { type AdminOptions, adminRequest, errorOf } from './call.ts'

/**
 * Resolves to the machine's time, and to whether the broker follows it now. It does not while other brokers contradict
 * it.
 */
export async function trustClock(
  client: Client,
  { nodeId, ...options }: AdminOptions & { readonly nodeId: number },
): Promise<{ readonly nodeId: number; readonly timeMs: number; readonly isTrusted: boolean }> {
  const call = { api: TrustClock, request: {}, reads: false, nodeId }
  const { errorCode, timeMs, isTrusted } = await adminRequest(client, call, options)
  const error = errorOf(`trust the clock of broker ${nodeId}`, errorCode)
  if (error !== null) throw error
  return { nodeId, timeMs, isTrusted }
}
