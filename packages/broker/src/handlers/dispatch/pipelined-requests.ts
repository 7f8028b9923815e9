/**
 * The exceptions to the order of a connection's requests. As in Kafka, a request starts when all earlier requests of its connection have
 * their responses (network/connection.ts), so a later response never shows an older state. Only a request of an API in this table
 * may start behind unanswered requests, and only behind those of the same API.
 *
 * A pair belongs here if it saves a wait for an fsync or a long poll, and if the later response has no state that its receiver could
 * take for newer than that of the earlier one. Its handler applies requests in their order, or calls `holdNext`.
 */

import type { AnyApi, RequestOf } from '@ottla/protocol'
import type { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import type { AddPartitionsToTxn } from '@ottla/protocol/apis/24-add-partitions-to-txn.ts'

export interface Pipelining<A extends AnyApi = AnyApi> {
  /** Whether the next request of this API may start while this one is unanswered. */
  admitsNext(request: RequestOf<A>): boolean
  /** Whether this request is a valid one to be admitted so. Otherwise it closes the connection. */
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

/** By the name of the API. */
export const PIPELINED: { readonly [name: string]: Pipelining | undefined } = {
  // Batches share an fsync. They are appended in order, so their offsets rise. Clients compare the epochs of leader hints (KIP-951).
  Produce: ALWAYS,
  // A follower adds partitions to its waiting incremental fetch, because producers wait for their fetch offsets. The response is empty.
  Fetch: FETCH,
  // A broker sends the following on one connection for each API, on behalf of many independent transactions, share-partitions or
  // callers. Each has only its own outcome in the response, and they share fsyncs and commits.
  AddPartitionsToTxn: ADD_PARTITIONS_TO_TXN,
  WriteTxnMarkers: ALWAYS,
  InitializeShareGroupState: ALWAYS,
  ReadShareGroupState: ALWAYS,
  WriteShareGroupState: ALWAYS,
  DeleteShareGroupState: ALWAYS,
  ReadShareGroupStateSummary: ALWAYS,
  // Besides, a slow command of an administrator must not delay an ISR change.
  Envelope: ALWAYS,
}
