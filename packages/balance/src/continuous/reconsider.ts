/**
 * Finds the balancer's moves in progress that cannot end, or are no longer needed. A move is cancelled if its copy is
 * of no use, and that weakens nothing. Otherwise it gets a new target, or continues until a broker is available. No
 * side effects.
 */
import { type ClusterState, keyOf } from '../cluster-state.ts'
import type { RunningMove } from '../moves.ts'
import { harmless, isInSync } from '../redundancy.ts'
import type { Snapshot } from '../snapshot.ts'
import { type IsLost, redirect } from './healing.ts'
import type { ReasonedMove } from './status.ts'

interface Circumstances {
  readonly snapshot: Snapshot
  /** The cluster as the balancer may use it. */
  readonly state: ClusterState
  readonly isLost: IsLost
  readonly isExcluded: (move: RunningMove) => boolean
  /** The keys of the partitions whose move was started to replace a lost replica. */
  readonly healing: ReadonlySet<string>
}

export interface Reconsidered {
  readonly cancel: readonly RunningMove[]
  readonly redirected: readonly ReasonedMove[]
  /** The cancelled copies whose disk has reached its reserve. */
  readonly overflows: readonly { readonly key: string; readonly broker: number; readonly bytes: number }[]
}

export function reconsider(own: readonly RunningMove[], circumstances: Circumstances): Reconsidered {
  const { snapshot, state, isExcluded, healing } = circumstances
  const partitions = new Map(own.length === 0 ? [] : state.partitions.map((one) => [keyOf(one), one]))
  const moves = own.filter((move) => partitions.has(keyOf(move)))
  const hasCopy = (move: RunningMove, id: number): boolean => isInSync(state, partitions.get(keyOf(move))!, id)
  // It is negative for a cordoned broker.
  const freeBytesOf = (id: number): number => snapshot.state.brokers.find((one) => one.id === id)?.freeBytes ?? 1
  const withoutRoom = new Map(
    moves.map((move) => [keyOf(move), move.adding.filter((id) => freeBytesOf(id) <= 0 && !hasCopy(move, id))]),
  )
  const isLost: IsLost = (one, id) =>
    circumstances.isLost(one, id) || withoutRoom.get(keyOf(one))?.includes(id) === true
  const hasRecovered = (move: RunningMove): boolean =>
    healing.has(keyOf(move)) && move.from.every((id) => hasCopy(move, id))
  const useless = moves.filter((move) => move.adding.some((id) => isLost(move, id)) || hasRecovered(move))
  const cancellations = useless.map((move) => ({ ...move, to: null, move }))
  const cancel = harmless(snapshot, cancellations).map(({ move }) => move)
  const stuck = moves.filter(
    (move) => !cancel.includes(move) && !isExcluded(move) && move.to.some((id) => isLost(move, id)),
  )
  const overflows = cancel.map(keyOf).flatMap((key) => {
    const full = withoutRoom.get(key)!.filter((id) => freeBytesOf(id) === 0)
    return full.map((broker) => ({ key, broker, bytes: partitions.get(key)!.bytes }))
  })
  return { cancel, redirected: redirect(state, stuck, isLost), overflows }
}
