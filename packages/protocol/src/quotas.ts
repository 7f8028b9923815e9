/** The names of client quota types and quota entities. */

export const QUOTA_ENTITY_TYPES = ['user', 'client-id', 'ip'] as const
export type QuotaEntityType = (typeof QUOTA_ENTITY_TYPES)[number]

/**
 * A user, a client id, both, or an IP address alone. A null name is the default entity, whose quota applies separately
 * to each user, client id or IP address that has no quota of its own.
 */
export type QuotaEntity = { readonly [type in QuotaEntityType]?: string | null }

/**
 * Quotas of users and client ids. Byte rates are per second, `request_percentage` is a percentage of one CPU core's
 * time, and `controller_mutation_rate` is the number of partitions created and deleted per second.
 */
export const CLIENT_QUOTA_NAMES = [
  ...(['producer_byte_rate', 'consumer_byte_rate', 'request_percentage', 'controller_mutation_rate'] as const),
] as const
/** Quotas of IP addresses: new connections per second. */
export const ADDRESS_QUOTA_NAMES = ['connection_creation_rate'] as const

const QUOTA_NAMES = [...CLIENT_QUOTA_NAMES, ...ADDRESS_QUOTA_NAMES] as const
/**
 * The name of a quota in Kafka: `producer_byte_rate`, `consumer_byte_rate`, `request_percentage`,
 * `controller_mutation_rate` or `connection_creation_rate`.
 */
export type QuotaName = (typeof QUOTA_NAMES)[number]
