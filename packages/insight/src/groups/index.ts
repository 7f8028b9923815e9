/** The entry point for group monitoring: members, lag, lag history and health. */

export { blockingTransactions } from './blocking-transactions.ts'
export {
  describe,
  groupStats,
  isHealthKnown,
  type JudgedGroup,
  judgeGroups,
  STATS_GROUPS_MAX,
  summaries,
} from './describe-groups.ts'
export { GROUP_MS_MAX } from './group-lag.ts'
export { groupProblems, LATE_SECONDS, VERY_LATE_SECONDS } from './group-problems.ts'
export { groupsOfTopic } from './groups-of-topic.ts'
export { lagHistory } from './lag-history.ts'
export { dependentsOf, type TopicDependents } from './topic-dependents.ts'
export { unreadTopics } from './unassigned-topics.ts'
export { uncommittedPartitions } from './uncommitted-partitions.ts'
