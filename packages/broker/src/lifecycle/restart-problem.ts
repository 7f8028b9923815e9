/**
 * Decides whether a rolling restart may continue after this broker. A broker starts despite some mistakes that may also
 * be outages, such as an unreachable identity provider, so a failed start does not stop their rollout. Each such
 * tolerance needs a check here. `/in-sync` and `ottla cluster restart` both use the result.
 */
import { missingStoreProblem } from '../partition/remote/hosted-tiered-topic.ts'

interface Parts {
  readonly brokerId: number
  readonly image: () => Parameters<typeof missingStoreProblem>[0]
  readonly session: { readonly isLive: boolean }
  readonly remoteStorage: { readonly location: { readonly problem: string | null } } | null
  /** Why the advertised address may be wrong, or null. */
  readonly addressProblem: () => string | null
  readonly listeners: { readonly restartProblem: string | null }
}

/** Returns the reason to wait, or null. */
export function restartProblemOf(parts: Parts): string | null {
  const { brokerId, image, session, remoteStorage, addressProblem, listeners } = parts
  // Without a session, the image is outdated, and the other brokers may have removed this one from every ISR.
  if (!session.isLive) return 'this broker has no session. Check the metadata store, and the log'
  const ofStore = remoteStorage === null ? missingStoreProblem(image(), brokerId) : remoteStorage.location.problem
  return ofStore ?? addressProblem() ?? listeners.restartProblem
}
