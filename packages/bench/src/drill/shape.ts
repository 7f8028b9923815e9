/**
 * The size of a drill. A cluster serves many equal applications. Each has one topic, one producer, and one consumer
 * group, and each of its clients has its own connections.
 */

export interface Shape {
  readonly partitions: number
  /** The number of topics, of producers and of groups. */
  readonly applications: number
  readonly connections: number
  /** The rate of all producers together. Each record is a batch of its own, unless its partition is lagging. */
  readonly recordsPerSecond: number
}

export const BROKER_IDS: readonly number[] = [1, 2, 3]
export const PARTITIONS_PER_TOPIC = 20
export const MEMBERS_PER_GROUP = 2
/** A cluster that needs longer for one step has not settled. */
export const STEP_MS_MAX = 240_000
/** The rate is the same at every size, so that only the size differs between two runs. */
const RECORDS_PER_SECOND = 500

export function shapeOf(partitions: number): Shape {
  const applications = partitions / PARTITIONS_PER_TOPIC
  // Every client connects to each broker, and a member has one more connection for its coordinator.
  const connections = applications * (BROKER_IDS.length + MEMBERS_PER_GROUP * (BROKER_IDS.length + 1))
  return { partitions, applications, connections, recordsPerSecond: RECORDS_PER_SECOND }
}

/** Returns the names of the topics. A topic's group has the same name. */
export function topicsOf({ applications }: Shape): string[] {
  return Array.from({ length: applications }, (_, index) => `app-${index}`)
}
