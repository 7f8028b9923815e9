/**
 * A producer with `acks=0` learns of a new leader only when the old one closes the connection. Kafka drops whatever
 * else the client has sent by then. Ottla closes in three steps (network/connection.ts):
 *
 * 1. It serves Produce and Metadata for another `MISDIRECTED_SERVE_MS`. If another broker has just closed its
 *    connection too, the client's Metadata request arrives here. Without a response, librdkafka would reconnect and
 *    send its backlog to the old leaders again. Any other request ends this step and is not executed, because a long
 *    poll would postpone the FIN while the producer loses its records.
 * 2. It sends the pending responses, and then FIN.
 * 3. Until the client closes too, it appends the batches with `acks=0` for the partitions that it still leads.
 *
 * Invariant: no request that has a response is executed after the FIN, because the client will send it again.
 */
import { Reader, readRequestHeader } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import type { Frame } from '../dispatch/dispatcher.ts'
import { WHOLE_MAX } from '../dispatch/request-splitter.ts'
import { ConnectionCloseError } from '../request/handler.ts'

/** The producer loses what it sends to the moved partition during this time, so it is short. */
export const MISDIRECTED_SERVE_MS = 10

export class MisdirectedBatchError extends ConnectionCloseError {
  constructor() {
    super(
      'a batch sent with acks=0 is for a partition that this broker does not lead. The client will find the new leader, so no action is needed',
    )
  }
}

export function isServedBeforeFin(apiKey: number): boolean {
  return apiKey === Produce.key || apiKey === Metadata.key
}

/** Whether the frame is a Produce request with `acks=0`. Throws if it is malformed. */
export function expectsNoResponse({ buffer, start, end }: Frame): boolean {
  if (buffer.readInt16BE(start) !== Produce.key) return false
  const reader = new Reader(buffer, start, end)
  const { apiVersion } = readRequestHeader(reader, () => Produce.flexible)
  const [first, last] = Produce.versions
  if (apiVersion < first || apiVersion > last) return false
  reader.elementsMax = WHOLE_MAX
  return Produce.request.at(apiVersion).read(reader).acks === 0
}
