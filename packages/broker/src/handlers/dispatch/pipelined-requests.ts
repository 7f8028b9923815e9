/**
 * Defines which requests may be pipelined on a connection. As in Kafka, a request normally starts only when all earlier requests on its
 * connection have completed (network/connection.ts), so a later response never shows an older state. A request may start while
 * earlier requests are in flight only if its API is in this table, and only if the earlier requests use the same API.
 *
 * Add an API here only if pipelining saves a wait for an fsync or a long poll, and if the client cannot be misled when the later response
 * contains older state than the earlier response. The API's handler must apply requests in order, or call `holdNext`.
 */

import type { AnyApi, RequestOf } from '@ottla/protocol'
import type { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import type { AddPartitionsToTxn } from '@ottla/protocol/apis/24-add-partitions-to-txn.ts'

export interface Pipelining<A extends AnyApi = AnyApi> {
  /** Whether the next request of this API may start while this one is in flight. */
  admitsNext(request: RequestOf<A>): boolean
  /** Whether this request may be pipelined after an earlier request. Otherwise the connection is closed. */
  mayFollow(request: RequestOf<A>): boolean
}

const always = (): boolean => true
const ALWAYS: Pipelining = { admitsNext: always, mayFollow: always }

const FETCH: Pipelining<typeof Fetch> = {
  admitsNext: ({ replicaState, sessionEpoch }) => replicaState.replicaId >= 0 && sessionEpoch > 0,
  mayFollow: ({ replicaState, extendsLast }) => replicaState.replicaId >= 0 && extendsLast,
}

const ADD_PARTITIONS_TO_TXN: Pipelining<typeof AddPartitionsToTxn> = {
  admitsNext: ({ transactions }) => transactions.length > 0,
  mayFollow: always,
}

/** The pipelining rules, keyed by API name. */
export const PIPELINED: { readonly [name: string]: Pipelining | undefined } = {
  // Pipelined batches share an fsync. They are appended in order, so their offsets increase. A stale leader hint is harmless, because
  // clients compare leader epochs (KIP-951).
  Produce: ALWAYS,
  // A follower sends a second request to add partitions to its waiting incremental fetch, because producers are waiting for the follower's
  // fetch offsets in those partitions. The response to that request is empty.
  Fetch: FETCH,
  // A broker sends the following requests on one connection per API, on behalf of many independent transactions, share-partitions or
  // callers. Each response contains only its own outcome, and the requests share fsyncs and commits.
  AddPartitionsToTxn: ADD_PARTITIONS_TO_TXN,
  WriteTxnMarkers: ALWAYS,
  InitializeShareGroupState: ALWAYS,
  ReadShareGroupState: ALWAYS,
  WriteShareGroupState: ALWAYS,
  DeleteShareGroupState: ALWAYS,
  ReadShareGroupStateSummary: ALWAYS,
  // Envelope is also pipelined so that a slow admin command does not delay an ISR change.
  Envelope: ALWAYS,
}
