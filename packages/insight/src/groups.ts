/** The entry point for groups: members, lag, its history, and whether a group keeps up. */
export { describe, FIGURES_MAX, figures, isJudged, summaries } from './groups/describe-groups.ts'
export { GROUP_MS_MAX } from './groups/group-lag.ts'
export { groupsOfTopic } from './groups/groups-of-topic.ts'
export { lagHistory } from './groups/lag-history.ts'
