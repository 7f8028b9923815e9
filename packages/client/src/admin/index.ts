/** The public Admin API, and the requests that only Ottla's own tools send. */
export * from '../admin.ts'
export { authorizedOperations } from './authorized-operations.ts'
export { adminRequest, controllerRequest, errorOf, groupBounds } from './call.ts'
export { listBrokers } from './cluster.ts'
export { listConfigResources } from './configs.ts'
export { type GroupPosition, groupPositions, withLags } from './group-offsets.ts'
export { listLeaderless } from './leaderless.ts'
export {
  FETCH_BY_NAME_MAX,
  hasError,
  matchesAny,
  missingPermission,
  type SourceSurvey,
  surveySource,
} from './link-access.ts'
export { type LinkComparison, type LinkDifference, type VerifyOptions, verifyLink } from './link-verification.ts'
export {
  describeMirrors,
  type MirrorDescription,
  type MirrorState,
  totalLag,
  withUnreportedMirrors,
  worstState,
} from './mirrors.ts'
export { describeRemoteLogs } from './remote-logs.ts'
export { alterShareOffsets, listShareOffsets } from './share-group-offsets.ts'
export { describeShareRecords } from './share-records.ts'
export { describeStrays, removeStrays, type StrayDirectory } from './strays.ts'
export { listTaskFailures, type TaskFailure } from './task-failures.ts'
export { trustClock } from './trust-clock.ts'
