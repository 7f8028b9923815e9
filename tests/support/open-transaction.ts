/**
 * Creates a hanging transaction: it is open in a partition, but unknown to its coordinator. Delayed writes could cause
 * this before Kafka 3.6.
 */
import assert from 'node:assert/strict'
import { systemClock } from '@ottla/base/time'
import type { BrokerConnection } from '@ottla/client/connection'
import { errorName } from '@ottla/protocol'
import { Produce } from '@ottla/protocol/apis/00-produce.ts'
import { BatchBuilder } from '@ottla/protocol/records'
import { newProducerId } from '../compat/tools/idempotent-producer.ts'

/**
 * The last Produce version without implicit partition registration. In later versions, the leader adds the partition to
 * the transaction.
 */
const UNVERIFIED_VERSION_MAX = 11

/** The broker settings that are required to create a hanging transaction. */
export const UNVERIFIED_SETTINGS = { 'transaction.partition.verification.enable': 'false' }

/** Writes one record. Returns its offset, which is the start of the transaction, and the id of the producer. */
export async function leaveTransactionOpen(
  connection: BrokerConnection,
  place: { readonly topic: string; readonly partition: number; readonly ageMs: number },
): Promise<{ startOffset: number; producerId: number }> {
  const producerId = await newProducerId(connection)
  const builder = new BatchBuilder()
  builder.append({ timestampMs: systemClock.wallMs() - place.ageMs, key: null, value: 'never ended' })
  const batch = builder.build({ producerId, producerEpoch: 0, baseSequence: 0, transactional: true })
  const topicData = [{ name: place.topic, partitionData: [{ index: place.partition, records: Buffer.from(batch) }] }]
  const value = { transactionalId: 'lost', acks: -1, timeoutMs: 30_000, topicData }
  const { responses } = await connection.request(Produce, value, { versionMax: UNVERIFIED_VERSION_MAX })
  const { errorCode, baseOffset: startOffset } = responses[0]!.partitionResponses[0]!
  assert.equal(errorName(errorCode), 'NONE')
  return { startOffset, producerId }
}
