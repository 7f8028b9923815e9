/**
 * Internals of this package that the simulator and the tests of other packages use. Product code cannot import them.
 */
export { decodeTopic } from '../image/documents.ts'
export type { Account } from '../store/etcd/authentication.ts'
export { type ChannelOptions, EtcdChannel } from '../store/etcd/etcd-channel.ts'
export { EtcdError, GRPC_CODE } from '../store/etcd/etcd-errors.ts'
export { ALARM, ALARM_CORRUPT, COMPACT, LEASE_REVOKE, RANGE, STATUS, WATCH } from '../store/etcd/etcd-messages.ts'
export { GrpcSchema, type Method } from '../store/etcd/grpc-schema.ts'
export { PemFiles } from '../store/etcd/pem-files.ts'
