/** Measures what plans cost, and how uneven they leave their clusters. Lower is better for each figure. */
import type { BalancedPartition, ClusterState } from '../cluster-state.ts'
import type { Move } from '../plan.ts'
import { afterMoves } from './generated-clusters.ts'

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)

/** The sum of the brokers' squared distances from the mean, in percent of it. */
function distance({ brokers }: ClusterState, amountOn: (id: number) => number): number {
  const amounts = brokers.map(({ id }) => amountOn(id))
  const mean = sum(amounts) / amounts.length
  return mean === 0 ? 0 : sum(amounts.map((amount) => (100 * (amount / mean - 1)) ** 2))
}

function figuresOf(before: ClusterState, moves: readonly Move[]): Record<string, number> {
  const state = afterMoves(before, moves)
  const ofAll = (partitions: readonly BalancedPartition[], amount: (one: BalancedPartition, id: number) => number) =>
    distance(state, (id) => sum(partitions.map((one) => amount(one, id))))
  const holds = ({ replicas }: BalancedPartition, id: number) => Number(replicas.includes(id))
  const leads = ({ leader }: BalancedPartition, id: number) => Number(leader === id)
  const topics = [...Map.groupBy(state.partitions, ({ topic }) => topic).values()]
  return {
    moves: moves.length,
    copiedMb: sum(moves.map(({ bytes }) => bytes)) / 1e6,
    bytes: ofAll(state.partitions, (one, id) => holds(one, id) * one.bytes),
    replicas: ofAll(state.partitions, holds),
    leaders: ofAll(state.partitions, leads),
    traffic: ofAll(state.partitions, (one, id) => leads(one, id) * (one.traffic?.bytesOut ?? 0)),
    topics: sum(topics.map((own) => ofAll(own, holds) + ofAll(own, leads))),
  }
}

/** Returns the sums of the figures of all clusters. */
export function planFigures(states: readonly ClusterState[], plan: (state: ClusterState) => readonly Move[]): string {
  const all = states.map((state) => figuresOf(state, plan(state)))
  return Object.keys(all[0]!)
    .map((name) => `${name} ${Math.round(sum(all.map((figures) => figures[name]!)))}`)
    .join(', ')
}
