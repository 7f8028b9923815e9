/**
 * Revokes the session, and any controller term, of another broker whose address refuses connections. The controller
 * then elects new leaders immediately, instead of waiting for the session to expire. The commit is conditional on the
 * revision of the session key, so it never revokes the session of a later incarnation. If the broker is in fact alive,
 * it starts a new session, and loses its leaderships but no data.
 *
 * Each incarnation is revoked at most once. If the broker acquires a new session, it is alive and only the network path
 * to it is broken. A revocation with an unknown outcome is not retried, because the session of a dead broker expires
 * anyway.
 */
import type { Logger } from '@ottla/base/logging'
import {
  type ChangeSet,
  CONTROLLER_KEY,
  type MetadataImage,
  type MetadataStore,
  type MetadataWatcher,
  sessionKey,
  type Uuid,
} from '@ottla/metadata'

export interface SessionRevocationOptions {
  readonly store: Pick<MetadataStore, 'commit'>
  readonly watcher: MetadataWatcher
  readonly logger: Logger
  /** Whether this broker is stopping. If so, the other brokers are usually stopping too. */
  readonly isStopping: () => boolean
}

export class SessionRevocation {
  readonly #options: SessionRevocationOptions
  /** The last incarnation whose session was revoked, keyed by broker id. */
  readonly #revoked = new Map<number, Uuid>()

  constructor(options: SessionRevocationOptions) {
    this.#options = options
  }

  /** Called when the broker has refused a connection from this broker. Never rejects. */
  async connectionRefused(brokerId: number): Promise<void> {
    const { store, watcher, logger, isStopping } = this.#options
    const session = watcher.image.sessions.get(brokerId)
    if (session === undefined || this.#revoked.get(brokerId) === session.incarnation) return
    this.#revoked.set(brokerId, session.incarnation)
    const isExpected = session.stopping || isStopping()
    const advertised = watcher.image.brokers.get(brokerId)?.listeners.map(({ host, port }) => `${host}:${port}`)
    logger[isExpected ? 'debug' : 'warn'](
      'A broker is refusing connections; failing over its partitions to other brokers. Restart the broker unless it was stopped intentionally. If it is running, check its advertised.listeners',
      { event: 'session.revoked', brokerId, advertised },
    )
    try {
      await store.commit(planRevocation(watcher.image, brokerId, session.revision))
    } catch (error) {
      logger[isExpected ? 'debug' : 'warn'](
        'Cannot revoke the session of a broker that is refusing connections; its partitions will fail over when the session expires',
        { event: 'session.revocation-failed', brokerId, error },
      )
    }
  }
}

/** Removes the session key if it still has this revision, and ends the broker's term as controller. */
export function planRevocation(image: MetadataImage, brokerId: number, revision: number): ChangeSet {
  const isController = image.controllerId === brokerId
  return {
    ifRevision: [
      { key: sessionKey(brokerId), revision },
      ...(isController ? [{ key: CONTROLLER_KEY, revision: image.controllerEpoch }] : []),
    ],
    puts: [],
    deletes: [sessionKey(brokerId), ...(isController ? [CONTROLLER_KEY] : [])],
  }
}
