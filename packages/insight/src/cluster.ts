/** The entry point for the state of a cluster: brokers, disks, topics, rates and problems, and the cache that all views share. */

export { allTopics, type ClusterState, readCluster } from './cluster/cluster-state.ts'
export { ANSWER_MS_MAX } from './cluster/log-directories.ts'
export { storedParts } from './cluster/stored-parts.ts'
export { partitionFigures, topicFigures } from './cluster/topic-stats.ts'
export { type Access, ClusterMemory } from './cluster-memory.ts'
