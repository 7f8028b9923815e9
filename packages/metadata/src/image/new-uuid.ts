/** Generates ids for topics, clusters and incarnations in the same way as Kafka. */
import type { Random } from '@ottla/base'
import { type Uuid, ZERO_UUID } from '@ottla/protocol'

/**
 * Returns a random UUID. It is never zero, and never starts with '-', which command-line tools would parse as an
 * option.
 */
export function newUuid(random: Random): Uuid {
  for (;;) {
    const id = random.bytes(16).toString('base64url')
    if (id !== ZERO_UUID && !id.startsWith('-')) return id
  }
}
