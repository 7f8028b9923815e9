/**
 * The exceptions to the sequential handling of a connection's requests. As in Kafka, a request starts only when all earlier requests on its
 * connection have their responses (network/connection.ts), so a later response never shows an older state. Only a request of an API in this
 * table may start while earlier requests are in flight, and only if those are of the same API.
 *
 * An API belongs here if pipelining saves a wait for an fsync or a long poll, and if the later response contains no state that the receiver
 * could mistake for newer than that of the earlier response. Its handler must apply requests in order, or call `holdNext`.
 */

import type { AnyApi, RequestOf } from '@ottla/protocol'
import type { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import type { AddPartitionsToTxn } from '@ottla/protocol/apis/24-add-partitions-to-txn.ts'

export interface Pipelining<A extends AnyApi = AnyApi> {
  /** Whether the next request of this API may start while this one is in flight. */
  admitsNext(request: RequestOf<A>): boolean
  /** Whether this request may be pipelined after an earlier one. If not, the connection is closed. */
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

/** Keyed by API name. */
export const PIPELINED: { readonly [name: string]: Pipelining | undefined } = {
  // Batches share an fsync. They are appended in order, so their offsets increase. Clients compare the epochs of leader hints (KIP-951).
  Produce: ALWAYS,
  // A follower adds partitions to its waiting incremental fetch, because producers wait for their fetch offsets. The response is empty.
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
  // In addition, a slow admin command must not delay an ISR change.
  Envelope: ALWAYS,
}
