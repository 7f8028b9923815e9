/**
 * The state that the workloads of a run share: the cluster, its clients, and the functions that observe and control it.
 */
import type { Client } from '@ottla/client'
import { savedRecords } from './checkers/replica-logs.ts'
import type { SimulatedCluster } from './cluster.ts'
import { committedLog } from './final-checks.ts'
import type { Rest } from './rest.ts'
import type { Trial } from './search/trial.ts'
import type { ProduceAndRead } from './workloads/produce-and-read.ts'
import type { TopicPartition } from './workloads/workload.ts'

export interface StageParts {
  readonly trial: Trial
  /** The random choices that workloads depend on. See cast.ts. */
  readonly cast: { readonly loads: ReadonlySet<string>; readonly losesDisks: boolean }
  readonly cluster: SimulatedCluster
  readonly rest: Rest
  readonly traffic: ProduceAndRead
  /** Two clients that are subject to faults, and one that is not. */
  readonly first: Client
  readonly second: Client
  readonly steady: Client
  /** Returns the time since which no fault has been active and all brokers have been serving, or null otherwise. */
  readonly calmSinceMs: () => number | null
  /** Reports that a record was acknowledged with acks=all, or was read. */
  readonly onExposed: (topicPartition: TopicPartition, offset: number) => void
}

export type Stage = ReturnType<typeof stageOf>

/** Builds the shared workload context, which is a superset of the options that most workloads take. */
export function stageOf(parts: StageParts) {
  const { trial, cluster, rest, first } = parts
  const { time, network, clients } = cluster
  return {
    ...parts,
    time,
    network,
    clients,
    seed: trial.seed,
    events: trial,
    log: trial.log,
    client: first,
    brokers: cluster.ids,
    nowMs: (): number => time.monotonicMs(),
    controllerId: (): number => cluster.image.controllerId,
    leaderOf: (topicPartition: TopicPartition): number => rest.leaderOf(topicPartition),
    inSync: (topicPartition: TopicPartition): readonly number[] => rest.inSync(topicPartition),
    highWatermark: (topicPartition: TopicPartition): number =>
      rest.leading(topicPartition)?.highWatermark ?? Number.POSITIVE_INFINITY,
    logStartOffset: (topicPartition: TopicPartition): number | null =>
      rest.leading(topicPartition)?.logStartOffset ?? null,
    committed: (topicPartition: TopicPartition) => committedLog(cluster, topicPartition),
    isStable: (topicPartition: TopicPartition): boolean => {
      const led = rest.leading(topicPartition)
      return led !== undefined && led.lastStableOffset === led.highWatermark
    },
    /** Returns a string that changes whenever the leader, its epoch, its process or its clock changes. */
    leadershipOf: (topicPartition: TopicPartition): string => {
      const id = rest.leaderOf(topicPartition)
      if (id < 0) return 'none'
      const { leaderEpoch } = cluster.image.topicsByName.get(topicPartition.topic)!.partitions[
        topicPartition.partition
      ]!
      return `${leaderEpoch} ${cluster.incarnationOf(id)}`
    },
    stop: (id: number): Promise<void> => cluster.endBroker(id),
    kill: (id: number): void => cluster.crashBroker(id, { power: false }),
    savedValues: (id: number, topicPartition: TopicPartition): string[] =>
      savedRecords(cluster.disk(id), topicPartition).map(({ value }) => value),
    start: (id: number, { isDiskLost }: { isDiskLost: boolean }): Promise<void> => {
      if (isDiskLost) cluster.replaceDisk(id)
      return cluster.launchBroker(id)
    },
    cut: (left: number, right: number): (() => void) => {
      network.cut(`broker-${left}`, `broker-${right}`)
      return () => network.heal(`broker-${left}`, `broker-${right}`)
    },
  }
}
