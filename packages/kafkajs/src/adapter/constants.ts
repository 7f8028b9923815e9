/** The exported enumerations, whose values are those of the Kafka protocol. */

/** Numbers the names from 0. */
function numbered<Name extends string>(...names: Name[]): Record<Name, number> {
  return Object.fromEntries(names.map((name, index) => [name, index])) as Record<Name, number>
}

export const CompressionTypes = numbered('None', 'GZIP', 'Snappy', 'LZ4', 'ZSTD')
export const ConfigResourceTypes = { UNKNOWN: 0, TOPIC: 2, BROKER: 4, BROKER_LOGGER: 8 }
export const ConfigSource = numbered(
  'UNKNOWN',
  'TOPIC_CONFIG',
  'DYNAMIC_BROKER_CONFIG',
  'DYNAMIC_DEFAULT_BROKER_CONFIG',
  'STATIC_BROKER_CONFIG',
  'DEFAULT_CONFIG',
  'DYNAMIC_BROKER_LOGGER_CONFIG',
)
export const AclResourceTypes = numbered(
  'UNKNOWN',
  'ANY',
  'TOPIC',
  'GROUP',
  'CLUSTER',
  'TRANSACTIONAL_ID',
  'DELEGATION_TOKEN',
)
export const ResourcePatternTypes = numbered('UNKNOWN', 'ANY', 'MATCH', 'LITERAL', 'PREFIXED')
export const AclPermissionTypes = numbered('UNKNOWN', 'ANY', 'DENY', 'ALLOW')
export const AclOperationTypes = numbered(
  'UNKNOWN',
  'ANY',
  'ALL',
  'READ',
  'WRITE',
  'CREATE',
  'DELETE',
  'ALTER',
  'DESCRIBE',
  'CLUSTER_ACTION',
  'DESCRIBE_CONFIGS',
  'ALTER_CONFIGS',
  'IDEMPOTENT_WRITE',
)

/** The offsets that stand for the beginning and the end of a partition. */
export const BEGINNING = -2
export const END = -1
