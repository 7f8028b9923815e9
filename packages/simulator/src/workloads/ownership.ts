/**
 * Who owns which partition of a group whose coordinator gives them out (KIP-848, KIP-1071), as its members were told by answers to their own
 * heartbeats. A member has a partition from such an answer until it sends a heartbeat without it. Pure.
 *
 * A coordinator may take a partition from a member that it has not heard for a session, and from no other, with one exception. A leave
 * request that failed may be in the uncommitted log of one replica. Another coordinator lets the member rejoin from the committed state,
 * without a write. If that replica is elected next, the leave takes effect, as in Kafka.
 */

/** From the first moment at which a session may end. */
export const SESSION_MS = 6_000

interface Owner {
  readonly partitions: Set<string>
  /** When it sent the last heartbeat that was answered: it was heard at that time or later. */
  readonly heardMs: number
  /** The broker that answered that heartbeat. */
  readonly coordinatorId: number
  /** A leave request of the member has an unknown outcome, and no later write has replaced it. */
  readonly isLeaveInDoubt: boolean
}

/** A response that a member receives. */
interface Response {
  readonly nowMs: number
  readonly coordinatorId: number
}

interface Assignment extends Response {
  readonly sentMs: number
  readonly isLeaveInDoubt: boolean
}

export class Ownership {
  readonly anomalies: string[] = []
  readonly #members = new Map<string, Owner>()

  /** How many partitions have an owner. */
  get ownedCount(): number {
    return new Set(this.#members.values().flatMap(({ partitions }) => partitions)).size
  }

  /** It has sent a heartbeat at `sentMs`, and is told now that it has these partitions, besides those that it is to give up. */
  told(member: string, partitions: readonly string[], response: Assignment): void {
    const { sentMs: heardMs, coordinatorId, isLeaveInDoubt } = response
    const owned = this.#members.get(member)?.partitions ?? new Set<string>()
    this.#members.set(member, { partitions: owned, heardMs, coordinatorId, isLeaveInDoubt })
    for (const partition of partitions) {
      if (owned.has(partition)) continue
      owned.add(partition)
      for (const [other, owner] of this.#members) {
        if (other === member || !owner.partitions.has(partition) || mayBeRemoved(owner, response)) continue
        this.anomalies.push(`two owners: ${member} was given ${partition}, which ${other} has and did not give up`)
      }
    }
  }

  gaveUp(member: string, partition: string): void {
    this.#members.get(member)?.partitions.delete(partition)
  }

  left(member: string): void {
    this.#members.delete(member)
  }

  /** The coordinator does not know it any more. */
  thrownOut(member: string, response: Response & { readonly error: string }): void {
    const { error, nowMs } = response
    const own = this.#members.get(member)
    this.#members.delete(member)
    if (own === undefined || mayBeRemoved(own, response)) return
    const spokeMs = Math.round(nowMs - own.heardMs)
    this.anomalies.push(`thrown out: ${member} was answered ${error}, ${spokeMs} ms after a heartbeat that was taken`)
  }
}

/** On the coordinator that accepted the rejoin, a delayed leave request is no excuse: the coordinator must reject it as stale. */
function mayBeRemoved(owner: Owner, { nowMs, coordinatorId }: Response): boolean {
  return nowMs - owner.heardMs >= SESSION_MS || (owner.isLeaveInDoubt && coordinatorId !== owner.coordinatorId)
}
