/**
 * The entry point for the planners and executors of destructive operations. The command line and the console only
 * present them.
 */
export { addAcls, removeAcls } from './acl-changes.ts'
export { type ChangeResult, errorsOf, StalePlanError } from './change-result.ts'
export { credentialsOf, removeCredentials, setPassword } from './credential-changes.ts'
export { checkDeletion } from './deletion-check.ts'
export {
  executeGrowth,
  type Growth,
  GrowthError,
  needsGrowth,
  refusalOf,
  uncheckedText,
} from './growth.ts'
export { type PlannedGrowth, planGrowth } from './growth-plan.ts'
export { LetterRoutes } from './letter-routes.ts'
export {
  executeOffsetReset,
  type OffsetReset,
  type PlannedOffset,
  planOffsetReset,
  type ResetTarget,
} from './offset-reset.ts'
export { checkJobRetry, OtherReadersError } from './other-readers.ts'
export { executeRecordDeletion, type PlannedDeletion, planRecordDeletion } from './record-deletion.ts'
export { retryChange } from './retry-change.ts'
