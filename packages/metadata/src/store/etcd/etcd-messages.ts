/**
 * The part of etcd's API (version 3.4 and later) that the metadata store uses. The field numbers are those of etcd's
 * `rpc.proto` and `kv.proto`; unused fields are left out. Some types differ from etcd's, with the same encoding: keys
 * and values are strings, enums are `int32`, and lease IDs are `uint64`, so that all IDs are bigints
 * (`grpc-schema.ts`).
 */
import { GrpcSchema } from './grpc-schema.ts'

const schema = new GrpcSchema(`
  package etcdserverpb;

  message Header { uint64 cluster_id = 1; int64 revision = 3; }
  message HeaderOnly { Header header = 1; }
  message KeyValue { string key = 1; int64 mod_revision = 3; string value = 5; }

  service KV {
    rpc Range(RangeRequest) returns (RangeResponse);
    rpc Txn(TxnRequest) returns (TxnResponse);
    rpc Compact(CompactRequest) returns (HeaderOnly);
  }
  message RangeRequest { string key = 1; bytes range_end = 2; int64 limit = 3; int64 revision = 4; bool count_only = 9; }
  message RangeResponse { Header header = 1; repeated KeyValue kvs = 2; bool more = 3; }
  message Compare { int32 result = 1; int32 target = 2; string key = 3; int64 mod_revision = 6; }
  message Put { string key = 1; string value = 2; uint64 lease = 3; }
  message DeleteRange { string key = 1; }
  message Operation { Put put = 2; DeleteRange delete_range = 3; }
  message TxnRequest { repeated Compare compare = 1; repeated Operation success = 2; }
  message TxnResponse { Header header = 1; bool succeeded = 2; }
  message CompactRequest { int64 revision = 1; }

  service Watch { rpc Watch(stream WatchRequest) returns (stream WatchResponse); }
  message WatchCreate { string key = 1; bytes range_end = 2; int64 start_revision = 3; bool progress_notify = 4; bool fragment = 8; }
  message WatchRequest { WatchCreate create = 1; }
  message Event { int32 type = 1; KeyValue kv = 2; }
  message WatchResponse {
    Header header = 1; bool created = 3; bool canceled = 4; int64 compact_revision = 5; string cancel_reason = 6;
    bool fragment = 7; repeated Event events = 11;
  }

  service Lease {
    rpc LeaseGrant(GrantRequest) returns (LeaseResponse);
    rpc LeaseRevoke(LeaseRequest) returns (HeaderOnly);
    rpc LeaseKeepAlive(stream LeaseRequest) returns (stream LeaseResponse);
  }
  message GrantRequest { int64 ttl_seconds = 1; }
  message LeaseRequest { uint64 id = 1; }
  message LeaseResponse { uint64 id = 2; int64 ttl_seconds = 3; }

  service Maintenance {
    rpc Alarm(AlarmRequest) returns (AlarmResponse);
    rpc Status(StatusRequest) returns (StatusResponse);
  }
  message AlarmRequest { int32 action = 1; uint64 member_id = 2; int32 alarm = 3; }
  message Alarm { uint64 member_id = 1; int32 alarm = 2; }
  message AlarmResponse { repeated Alarm alarms = 2; }
  message StatusRequest {}
  message StatusResponse { string version = 2; uint64 leader = 4; }

  service Auth { rpc Authenticate(AuthenticateRequest) returns (AuthenticateResponse); }
  message AuthenticateRequest { string name = 1; string password = 2; }
  message AuthenticateResponse { string token = 2; }
`)

interface WithHeader {
  readonly header: { readonly clusterId: bigint; readonly revision: number } | null
}

interface KeyValue {
  readonly key: string
  readonly modRevision: number
  readonly value: string
}

interface KeyRange {
  readonly key: string
  readonly rangeEnd?: Uint8Array
}

export interface RangeRequest extends KeyRange {
  readonly limit?: number
  readonly revision?: number
  readonly countOnly?: boolean
}

export interface RangeResponse extends WithHeader {
  readonly kvs: readonly KeyValue[]
  readonly more: boolean
}

export interface TxnRequest {
  readonly compare: readonly { result: number; target: number; key: string; modRevision: number }[]
  readonly success: readonly (
    | { put: { key: string; value: string; lease: bigint } }
    | { deleteRange: { key: string } }
  )[]
}

export interface TxnResponse extends WithHeader {
  readonly succeeded: boolean
}

interface WatchCreate extends KeyRange {
  readonly startRevision?: number
  readonly progressNotify?: boolean
  readonly fragment?: boolean
}

export interface WatchResponse extends WithHeader {
  readonly created: boolean
  readonly canceled: boolean
  readonly compactRevision: number
  readonly cancelReason: string
  readonly fragment: boolean
  readonly events: readonly { readonly type: number; readonly kv: KeyValue | null }[]
}

interface LeaseResponse {
  readonly id: bigint
  readonly ttlSeconds: number
}

interface Alarm {
  readonly memberId: bigint
  readonly alarm: number
}

/** Values of `Compare`'s `result` and `target`. */
export const COMPARE_EQUAL = 0
export const COMPARE_MOD_REVISION = 2
/** The `Event.type` value of a delete event. */
export const EVENT_DELETE = 1
/** etcd's alarm types, as reported in `Alarm.alarm`. */
export const ALARM_NOSPACE = 1
export const ALARM_CORRUPT = 2

export const RANGE = schema.method<RangeRequest, RangeResponse>('KV/Range')
export const TXN = schema.method<TxnRequest, TxnResponse>('KV/Txn')
export const COMPACT = schema.method<{ revision: number }, WithHeader>('KV/Compact')
export const WATCH = schema.method<{ create: WatchCreate }, WatchResponse>('Watch/Watch')
export const LEASE_GRANT = schema.method<{ ttlSeconds: number }, LeaseResponse>('Lease/LeaseGrant')
export const LEASE_REVOKE = schema.method<{ id: bigint }, WithHeader>('Lease/LeaseRevoke')
/** A bidirectional streaming method. Each use sends one request and reads one response. */
export const LEASE_KEEP_ALIVE = schema.method<{ id: bigint }, LeaseResponse>('Lease/LeaseKeepAlive')
/** Action 0 (GET) lists the alarms of all members. */
export const ALARM = schema.method<{ action: number } & Partial<Alarm>, { alarms: readonly Alarm[] }>(
  'Maintenance/Alarm',
)
export const STATUS = schema.method<object, { version: string; leader: bigint }>('Maintenance/Status')
export const AUTHENTICATE = schema.method<{ name: string; password: string }, { token: string }>('Auth/Authenticate')
