/** The decisions of the controller. */
import type { DecidingFile } from '../deciding-files.ts'

const FOLDER = 'packages/broker/src/cluster/controller'

export const DECIDING_FILES: readonly DecidingFile[] = [
  {
    path: `${FOLDER}/partition-change.ts`,
    decides: ['elected', 'fenced'],
    functions: ['createdPartition', 'changePartition', 'possibleLeaders', 'electLeader', 'withoutEarlierRequests'],
  },
  {
    path: `${FOLDER}/partition-writes.ts`,
    decides: ['elected', 'fenced'],
    functions: ['editPartitions', 'electionRules'],
  },
  {
    path: `${FOLDER}/liveness-plans.ts`,
    decides: ['elected', 'fenced', 'deleted'],
    functions: ['planLiveness', 'needsReconciling', 'planUnregisterBroker', 'isGone', 'mayRejoinSoon'],
  },
  {
    path: `${FOLDER}/isr-plans.ts`,
    decides: ['acknowledged', 'fenced'],
    functions: ['planAlterPartitions', 'check'],
  },
  {
    path: `${FOLDER}/leader-election-plans.ts`,
    decides: ['elected'],
    functions: ['planElectLeaders', 'planBalanceLeaders', 'uncleanQueries', 'isResponseValid', 'dueElections'],
  },
  {
    path: `${FOLDER}/election-scheduler.ts`,
    decides: ['elected'],
    functions: ['schedule', 'stepOf'],
  },
  {
    path: `${FOLDER}/unclean-elections.ts`,
    decides: ['elected'],
    functions: ['electUncleanly', 'stillValid'],
  },
  {
    path: `${FOLDER}/replica-logs.ts`,
    decides: ['elected', 'truncated'],
    functions: ['recovered', 'contenders', 'mostComplete'],
  },
  {
    path: `${FOLDER}/failed-log-plans.ts`,
    decides: ['elected', 'fenced'],
    functions: ['planFailedLogs', 'withoutLog', 'aboveCopied'],
  },
  {
    path: `${FOLDER}/broker-plans.ts`,
    decides: ['elected', 'fenced'],
    functions: ['planRegisterBroker', 'intactLogsOf', 'outdatedDirectories', 'planProducerIds'],
  },
  {
    path: `${FOLDER}/reassignment-plans.ts`,
    decides: ['deleted'],
    functions: ['planAlterReassignments', 'checkLeaving'],
  },
  {
    path: `${FOLDER}/topic-deletion-plans.ts`,
    decides: ['deleted'],
    functions: ['planDeleteTopic', 'planRemoveGarbage'],
  },
  {
    path: `${FOLDER}/deletion-protection.ts`,
    decides: ['deleted'],
    functions: ['isProtected', 'checkProtectedRetention'],
  },
  {
    path: `${FOLDER}/internal-topics.ts`,
    decides: ['deleted'],
    functions: ['checkInternalPolicy', 'checkInternalGrowth', 'withInternalPolicy'],
  },
  {
    path: `${FOLDER}/config-plans.ts`,
    decides: ['deleted'],
    functions: ['alterTopic', 'checkLink', 'checkMirror'],
  },
  {
    path: `${FOLDER}/reconciler.ts`,
    decides: ['fenced', 'elected'],
    functions: ['run', 'reconcile', '#endGrace'],
  },
  {
    path: `${FOLDER}/controller-election.ts`,
    decides: ['elected', 'fenced'],
    functions: ['#runElectionRound', '#isIneligible', '#deposed'],
  },
  {
    path: `${FOLDER}/metadata-writer.ts`,
    decides: ['fenced', 'acknowledged'],
    functions: ['commit', 'catchUp'],
  },
  {
    path: `${FOLDER}/feature-plans.ts`,
    decides: ['fenced'],
    functions: ['planUpdateFeatures'],
  },
  {
    path: `${FOLDER}/acl-plans.ts`,
    decides: ['authorized', 'deleted'],
    functions: ['planCreateAcls', 'planDeleteAcls'],
  },
  {
    path: `${FOLDER}/token-plans.ts`,
    decides: ['authorized', 'deleted'],
    functions: ['planCreateToken', 'planAlterToken', 'planRemoveExpiredTokens'],
  },
]
