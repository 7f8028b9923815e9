/**
 * Revokes the session of a leader that does not respond to its followers. Such a leader can still reach the store, so
 * its session does not expire, but none of its partitions can be replicated. Each follower that receives no response
 * writes a report to the store. Once more than half of the followers, and at least two, have reported the leader, one
 * of them revokes its session, and the controller elects other leaders.
 *
 * A single report is not enough, because the follower itself may be partitioned from the network. The former leader
 * starts a new session immediately, and rejoins without its leaderships. The commit that revokes the session also
 * removes the reports. A report is attached to its writer's lease, so the reports of a dead broker disappear.
 *
 * Votes are counted by failure domain (broker-hosts.ts), or an isolated host with many brokers would outvote the
 * others.
 *
 * A broker that cannot reach another one also ends the controller's term, but not its session, if a better connected
 * broker can take over (link-cuts.ts).
 */
import type { Logger } from '@ottla/base/logging'
import {
  CONTROLLER_KEY,
  type CommitRequest,
  encodeUnresponsiveReport,
  isEligible,
  type Lease,
  type MetadataImage,
  type MetadataStore,
  type MetadataWatcher,
  unresponsiveReportKey,
} from '@ottla/metadata'
import { domainCount } from '../controller/broker-hosts.ts'
import { LinkCuts } from '../controller/link-cuts.ts'
import { planRevocation } from './session-revocation.ts'

/**
 * The minimum number of reports. If two brokers cannot reach each other, one report does not show which of them is
 * isolated.
 */
const VOTES_MIN = 2

export interface UnresponsiveLeadersOptions {
  readonly brokerId: number
  readonly store: Pick<MetadataStore, 'commit'>
  readonly watcher: Pick<MetadataWatcher, 'image'>
  readonly logger: Logger
  /** The lease of this broker's own session; null before the first session. */
  readonly lease: () => Lease | null
}

export class UnresponsiveLeaders {
  readonly #options: UnresponsiveLeadersOptions
  /** The leaders that currently do not respond to this broker. */
  readonly #unresponsive = new Set<number>()
  /** The leaders for which a report is being written or removed. */
  readonly #inFlight = new Set<number>()
  /** The revision of the session key that this broker last tried to revoke, keyed by leader id. */
  readonly #revoked = new Map<number, number>()
  /** The controller epoch that this broker last tried to revoke. */
  #deposedEpoch: number | null = null

  constructor(options: UnresponsiveLeadersOptions) {
    this.#options = options
  }

  /** Reports that the leader does not respond to this broker. May be called repeatedly. */
  report(leaderId: number): void {
    this.#unresponsive.add(leaderId)
    const { brokerId, watcher } = this.#options
    const { image } = watcher
    const lease = this.#options.lease()
    const session = image.sessions.get(leaderId)
    if (session === undefined || lease?.isLive() !== true) return
    const key = unresponsiveReportKey(leaderId, brokerId)
    if (image.silentReports.get(key)?.sessionRevision === session.revision) return
    const puts = [{ key, value: encodeUnresponsiveReport(session.revision) }]
    // The leader may have responded meanwhile, and the image may contain the report before the commit resolves.
    const check = (): void => {
      if (!this.#unresponsive.has(leaderId)) this.withdraw(leaderId)
    }
    void this.#write(leaderId, { ifRevision: [], puts, deletes: [], lease }).then(check)
  }

  /** Called when the leader responds again, or this broker no longer follows it. */
  withdraw(leaderId: number): void {
    this.#unresponsive.delete(leaderId)
    const key = unresponsiveReportKey(leaderId, this.#options.brokerId)
    if (this.#options.watcher.image.silentReports.has(key)) {
      void this.#write(leaderId, { ifRevision: [], puts: [], deletes: [key] })
    }
  }

  /** Called with each new image. Counts the reports about every leader that this broker has reported. */
  publish(image: MetadataImage): void {
    if (image.sessions.get(this.#options.brokerId)?.unreachable !== undefined) this.#depose(image)
    if (image.silentReports.size === 0) return
    for (const [leaderId, session] of image.sessions) {
      if (!image.silentReports.has(unresponsiveReportKey(leaderId, this.#options.brokerId))) continue
      // The report was written after the leader had recovered. Remove it, because it would otherwise be counted
      // together with later reports.
      if (!this.#unresponsive.has(leaderId)) {
        this.withdraw(leaderId)
        continue
      }
      if (this.#revoked.get(leaderId) === session.revision) continue
      const ends = planUnresponsiveLeader(image, leaderId)
      if (ends === null) continue
      this.#revoked.set(leaderId, session.revision)
      this.#options.logger.warn(
        "A leader is not responding to its followers; failing over its partitions to other brokers. Check that broker's disk, load and network",
        {
          event: 'leader.unresponsive',
          brokerId: leaderId,
        },
      )
      // The commit fails if a report was removed concurrently. The reports are then counted again in the next image.
      void this.#commit(leaderId, ends).then((isDone) => isDone || this.#revoked.delete(leaderId))
    }
  }

  #depose(image: MetadataImage): void {
    const { controllerId, controllerEpoch } = image
    if (this.#deposedEpoch === controllerEpoch || !LinkCuts.of(image)?.isPassedOverAsController(controllerId)) return
    this.#deposedEpoch = controllerEpoch
    this.#options.logger.warn(
      "The controller and another broker cannot reach each other; electing another controller. Check the network, and that broker's load",
      {
        event: 'controller.unreachable',
        brokerId: controllerId,
      },
    )
    const ifRevision = [{ key: CONTROLLER_KEY, revision: controllerEpoch }]
    void this.#commit(controllerId, { ifRevision, puts: [], deletes: [CONTROLLER_KEY] }).then((isDone) => {
      if (!isDone) this.#deposedEpoch = null
    })
  }

  /**
   * Allows only one write in flight per leader. Otherwise each call would add another write while the store is slow.
   */
  async #write(leaderId: number, request: CommitRequest): Promise<void> {
    if (this.#inFlight.has(leaderId)) return
    this.#inFlight.add(leaderId)
    await this.#commit(leaderId, request)
    this.#inFlight.delete(leaderId)
  }

  /**
   * Returns false if the commit failed or its outcome is unknown. The next call or image retries it if it is still
   * needed.
   */
  async #commit(leaderId: number, request: CommitRequest): Promise<boolean> {
    const { store, logger } = this.#options
    try {
      return (await store.commit(request)).type === 'committed'
    } catch (error) {
      logger.warn('Failed to report an unresponsive leader to the metadata store; retrying until the leader responds', {
        event: 'leader.report-failed',
        brokerId: leaderId,
        error,
      })
      return false
    }
  }
}

/**
 * Plans the revocation of the leader's session; null if too few of its followers have reported it. The commit is
 * conditional on their reports, and removes them.
 */
export function planUnresponsiveLeader(image: MetadataImage, leaderId: number): CommitRequest | null {
  const sessionRevision = image.sessions.get(leaderId)?.revision
  if (sessionRevision === undefined) return null
  const ends = planRevocation(image, leaderId, sessionRevision)
  const voters = followersOf(image, leaderId)
  const votes = [...voters].flatMap((id) => {
    const key = unresponsiveReportKey(leaderId, id)
    const report = image.silentReports.get(key)
    return report !== undefined && report.sessionRevision === sessionRevision
      ? [{ id, key, revision: report.revision }]
      : []
  })
  const count = domainCount(
    image,
    votes.map(({ id }) => id),
  )
  if (count < VOTES_MIN || count * 2 <= domainCount(image, [...voters])) return null
  return {
    ...ends,
    ifRevision: [...ends.ifRevision, ...votes.map(({ key, revision }) => ({ key, revision }))],
    deletes: [...ends.deletes, ...votes.map(({ key }) => key)],
  }
}

/**
 * Returns the live brokers that are in the ISR of any partition of this leader. Only these brokers can take over. If
 * there are none, a revocation would only make the partitions unavailable.
 */
function followersOf(image: MetadataImage, leaderId: number): ReadonlySet<number> {
  const followers = new Set<number>()
  for (const { partitions } of image.topicsById.values()) {
    for (const { leader, isr } of partitions) if (leader === leaderId) for (const id of isr) followers.add(id)
  }
  followers.delete(leaderId)
  for (const id of followers) if (!isEligible(image, id)) followers.delete(id)
  return followers
}
