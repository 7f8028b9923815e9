/** The library of `ottla cluster recover`. It needs access to etcd, but no connection to a broker. */
export { openConfiguredEtcd } from './cluster/configured-etcd.ts'
export {
  describeRecovery,
  RecoveryError,
  type RecoveryOptions,
  type RecoverySummary,
  recover,
} from './cluster/history/recovery.ts'
