/**
 * Decides whether a rolling restart may continue after this broker. A broker starts despite some mistakes that may also
 * be outages, such as an unreachable identity provider, so a failed start does not stop their rollout. Each such
 * tolerance needs a check here. `/in-sync` and `ottla cluster restart` both use the result.
 */
import type { MetadataImage } from '@ottla/metadata'
import { firstOfPod } from '../cluster/controller/broker-hosts.ts'
import { missingStoreProblem } from '../partition/remote/hosted-tiered-topic.ts'

interface Parts {
  readonly brokerId: number
  readonly image: () => MetadataImage
  readonly session: { readonly isLive: boolean }
  readonly remoteStorage: { readonly location: { readonly problem: string | null } } | null
  /** Why this broker and the others may be unable to connect to each other, or null. */
  readonly addressProblem: () => string | null
  readonly listeners: { readonly restartProblem: string | null }
}

/**
 * Returns the reason to wait, or null. On Kubernetes, a pod that fails the probe gets no new clients, not even those
 * with a password. So the probe does not wait for the OAuth keys in the pod that has run longest. A rollout cannot
 * continue from there, because its latest pod is the youngest, and one pod suffices for clients to find all others.
 */
export function restartProblemOf(parts: Parts, { isProbe }: { readonly isProbe: boolean }): string | null {
  const { brokerId, image, session, remoteStorage, addressProblem, listeners } = parts
  // Without a session, the image is outdated, and the other brokers may have removed this one from every ISR.
  if (!session.isLive) return 'this broker has no session. Check the metadata store, and the log'
  const ofStore = remoteStorage === null ? missingStoreProblem(image(), brokerId) : remoteStorage.location.problem
  const ofKeys = isProbe && isInOldestPod(image(), brokerId) ? null : listeners.restartProblem
  return ofStore ?? addressProblem() ?? ofKeys
}

/** A broker's epoch is the revision at which its process has registered. Only brokers with a session count. */
function isInOldestPod(image: MetadataImage, brokerId: number): boolean {
  const live = [...image.brokers.values()].filter(({ id }) => image.sessions.has(id))
  const [oldest] = live.sort((a, b) => a.epoch - b.epoch)
  return oldest !== undefined && firstOfPod(image, oldest.id) === firstOfPod(image, brokerId)
}
