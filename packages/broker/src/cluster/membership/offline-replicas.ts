/**
 * Publishes which replicas of this broker are offline, so that every broker lists them to clients. Kafka derives that
 * from the directory of each replica (KIP-858), but here a single log can fail, and be repaired while the broker runs.
 *
 * The document also lists the replicas on impaired disks, which controller/demotions.ts passes over. It is attached to
 * the broker's lease and names its epoch, so it never describes another process.
 */
import { getOrInsert } from '@ottla/base'
import type { Logger } from '@ottla/base/logging'
import {
  encodeOfflineReplicas,
  type MetadataImage,
  type MetadataStore,
  offlineReplicasKey,
  type Uuid,
} from '@ottla/metadata'
import type { LeasedSession } from './broker-session.ts'

/** Keeps the document within one commit, even if each replica belongs to another topic. */
export const PUBLISHED_REPLICAS_MAX = 10_000

/** See `OfflineReplicasImage`. */
export type Impairment = 'offline' | 'damaged' | 'failing' | 'slow'
export type ImpairedReplica = readonly [topicId: Uuid, index: number, impairment: Impairment]

export interface OfflineReplicasOptions {
  readonly brokerId: number
  readonly store: Pick<MetadataStore, 'commit'>
  readonly image: () => MetadataImage
  readonly session: Pick<LeasedSession, 'epoch' | 'lease'>
  /** Returns the replicas in a stable order, the offline ones first. */
  readonly impaired: () => readonly ImpairedReplica[]
  readonly logger: Logger
}

export class OfflineReplicas {
  readonly #options: OfflineReplicasOptions
  #isWriting = false

  constructor(options: OfflineReplicasOptions) {
    this.#options = options
  }

  /**
   * Makes one attempt to correct the document. The caller repeats the call periodically, which also retries. Never
   * rejects.
   */
  async publish(): Promise<void> {
    const { brokerId, store, image, session, logger } = this.#options
    const { brokers, offlineReplicas, revision } = image()
    const { epoch, lease } = session
    const mayWrite = brokers.get(brokerId)?.epoch === epoch
    if (this.#isWriting || !mayWrite || lease?.isLive() !== true) return
    const impaired = this.#options.impaired()
    const stored = offlineReplicas.get(brokerId)
    const value =
      impaired.length === 0 ? undefined : documentOf(impaired, { epoch, since: stored?.slow?.since ?? revision })
    if (value === (stored && encodeOfflineReplicas(stored))) return
    if (impaired.length > PUBLISHED_REPLICAS_MAX)
      logger.warn(
        'Too many replicas are offline or on impaired disks, so other brokers know only some of them. Check the disks',
        {
          event: 'log.offline-list-truncated',
          count: impaired.length,
          limit: PUBLISHED_REPLICAS_MAX,
        },
      )
    const key = offlineReplicasKey(brokerId)
    const change = value === undefined ? { puts: [], deletes: [key] } : { puts: [{ key, value }], deletes: [], lease }
    this.#isWriting = true
    try {
      await store.commit({ ifRevision: [{ key, revision: stored?.revision ?? 0 }], ...change })
    } catch (error) {
      // An embedded store may be on the disk that has failed.
      logger.debug('Cannot publish the offline replicas; retrying', { event: 'log.offline-list-failed', error })
    } finally {
      this.#isWriting = false
    }
  }
}

function documentOf(impaired: readonly ImpairedReplica[], { epoch, since }: { epoch: number; since: number }): string {
  const lists: Record<Impairment, Map<Uuid, Set<number>>> = {
    offline: new Map(),
    damaged: new Map(),
    failing: new Map(),
    slow: new Map(),
  }
  for (const [topicId, index, impairment] of impaired.slice(0, PUBLISHED_REPLICAS_MAX))
    getOrInsert(lists[impairment], topicId, () => new Set<number>()).add(index)
  const { offline, damaged, failing, slow } = lists
  return encodeOfflineReplicas({
    epoch,
    replicas: offline,
    ...(damaged.size > 0 && { damaged }),
    ...(failing.size > 0 && { failing }),
    ...(slow.size > 0 && { slow: { since, replicas: slow } }),
  })
}
