/** The planned operations. Each uses only Kafka's Admin API and signals, so that it is the same for Ottla and Apache Kafka. */
import type { Client } from '@ottla/client'
import {
  adminRequest,
  alterPartitionReassignments,
  describeLogDirs,
  describeTopics,
  electLeaders,
} from '@ottla/client/admin'
import { errorName } from '@ottla/protocol'
import { AlterReplicaLogDirs } from '@ottla/protocol/apis/34-alter-replica-log-dirs.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { IDS, type PlannedCluster } from './clusters.ts'

type Assignments = readonly (readonly number[])[]

export interface Operation {
  /** The name of the operation and of its topic. */
  readonly name: string
  readonly assignments: Assignments
  /** Whether producers must see nothing. A change of leader may cost them connections, and records with acks=0. */
  readonly keepsLeaders: boolean
  /** How often the operation runs, so that chance does not decide the result. */
  readonly rounds: number
  /** Whether each round needs a new topic and new producers, because the operation stops a broker. */
  readonly stopsBroker?: true
  /** `round` counts from 1. */
  readonly run: (cluster: PlannedCluster, topic: string, round: number) => Promise<void>
}

const POLL = { intervalMs: 100, timeoutMs: 60_000 }

/** Three partitions, each led by another broker, after `shift` rotations. */
function rotated(replicaCount: number, shift = 0): Assignments {
  return IDS.map((_, index) => Array.from({ length: replicaCount }, (_, at) => IDS[(index + at + shift) % IDS.length]!))
}

/** Three partitions on the same two brokers. Each `shift` removes their leader. */
function together(shift: number): Assignments {
  return IDS.map(() => rotated(2, shift)[0]!)
}

export const OPERATIONS: readonly Operation[] = [
  { name: 'move', assignments: rotated(3), keepsLeaders: true, rounds: 3, run: moveLeaders },
  {
    name: 'certificate',
    assignments: rotated(3),
    keepsLeaders: true,
    rounds: 1,
    run: (cluster) => cluster.renewCertificate(),
  },
  {
    name: 'reassignment',
    assignments: rotated(2),
    keepsLeaders: false,
    rounds: 12,
    run: ({ client }, topic, round) => reassign(client, { topic, assignments: rotated(2, round) }),
  },
  { name: 'election', assignments: rotated(3), keepsLeaders: false, rounds: 12, run: electNext },
  {
    name: 'drain',
    assignments: together(0),
    keepsLeaders: false,
    rounds: 12,
    run: ({ client }, topic, round) => reassign(client, { topic, assignments: together(round) }),
  },
  {
    name: 'shutdown',
    assignments: [1, 2, 1].map((id) => [3, id, 3 - id]),
    keepsLeaders: false,
    rounds: 4,
    stopsBroker: true,
    run: (cluster) => cluster.stop(3),
  },
]

/** Moves each leader's replica to the broker's other log directory. */
async function moveLeaders({ client }: PlannedCluster, topic: string): Promise<void> {
  const moves = IDS.map(async (nodeId, partition) => {
    const topics = [{ topic, partitions: [partition] }]
    const emptyPaths = async (): Promise<string[]> => {
      const directories = await describeLogDirs(client, { nodeIds: [nodeId], topics })
      return directories.filter(({ replicas }) => replicas.length === 0).map(({ path }) => path)
    }
    const [path] = await emptyPaths()
    const request = { dirs: [{ path: path!, topics: [{ name: topic, partitions: [partition] }] }] }
    const { results } = await adminRequest(client, { api: AlterReplicaLogDirs, request, reads: false, nodeId }, {})
    const { errorCode } = results[0]!.partitions[0]!
    if (errorCode !== 0) throw new Error(`Cannot move "${topic}-${partition}": ${errorName(errorCode)}`)
    const hasMoved = async () => (await emptyPaths()).some((empty) => empty !== path)
    await waitUntil(`the move of "${topic}-${partition}"`, hasMoved, POLL)
  })
  await Promise.all(moves)
}

async function reassign(client: Client, target: { topic: string; assignments: Assignments }): Promise<void> {
  const { topic, assignments } = target
  const moves = assignments.map((replicas, partition) => ({ topic, partition, replicas }))
  for (const { error } of await alterPartitionReassignments(client, moves)) if (error !== null) throw error
  const isDone = async () => {
    const [described] = await describeTopics(client, [topic])
    return described!.partitions.every(({ replicas }, index) => `${replicas}` === `${assignments[index]}`)
  }
  await waitUntil(`the reassignment of "${topic}"`, isDone, POLL)
}

/** Reorders the replicas, which changes no leader, and then elects the new first ones. */
async function electNext({ client }: PlannedCluster, topic: string, shift: number): Promise<void> {
  await reassign(client, { topic, assignments: rotated(3, shift) })
  const partitions = IDS.map((_, partition) => ({ topic, partition }))
  for (const { error } of await electLeaders(client, 'preferred', { partitions })) if (error !== null) throw error
}
