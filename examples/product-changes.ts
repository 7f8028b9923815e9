/**
 * The data model of the examples: a shop publishes product changes to one topic, and several services consume them. This file
 * defines the topic, the changes, and their encoding as records.
 */

import type { Kafka } from '@ottla/client/kafka'

export const TOPIC = 'product-changes'
const PARTITIONS = 6
const STATES = ['draft', 'listed', 'sold out', 'listed', 'withdrawn'] as const

export interface ProductChange {
  readonly product: string
  readonly state: (typeof STATES)[number]
  /** The sequence number of this change within its product, starting at 0. */
  readonly change: number
}

/** Creates the topic, unless it exists from an earlier run. */
export async function makeTopic(kafka: Kafka): Promise<void> {
  const admin = await kafka.admin()
  const topic = { name: TOPIC, partitions: PARTITIONS, replicationFactor: 1 }
  await admin.createTopics([topic])
}

/** Generates the product change with the given index. Changes are assigned to products round-robin. */
export function changeAt(index: number, products: number): ProductChange {
  const change = Math.floor(index / products)
  return { product: `product-${index % products}`, state: STATES[change % STATES.length]!, change }
}

/** Records are keyed by product, so all changes of a product go to the same partition and stay in order. */
export function toRecord(change: ProductChange): { key: Buffer; value: Buffer } {
  return { key: Buffer.from(change.product), value: Buffer.from(JSON.stringify(change)) }
}

export function fromValue(value: Buffer | null): ProductChange {
  return JSON.parse(String(value)) as ProductChange
}
