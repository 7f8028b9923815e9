/** The library of `ottla cluster recover`. It needs access to the metadata store, but no connection to a broker. */
export { StoreRolledBack } from '@ottla/metadata'
export { openExternalStore } from './cluster/external-store.ts'
export {
  describeRecovery,
  RecoveryError,
  type RecoveryOptions,
  type RecoverySummary,
  recover,
} from './cluster/history/recovery.ts'
