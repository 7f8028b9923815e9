/** The exports of the package. */
export { CompressionCodecs } from './codecs.ts'
export {
  AclOperationTypes,
  AclPermissionTypes,
  AclResourceTypes,
  CompressionTypes,
  ConfigResourceTypes,
  ConfigSource,
  ResourcePatternTypes,
} from './constants.ts'
export { AssignerProtocol, PartitionAssigners } from './consumer/assigners.ts'
export * from './errors.ts'
export { Kafka } from './kafka.ts'
export { logLevel } from './logger.ts'
export { Partitioners } from './partitioners.ts'
