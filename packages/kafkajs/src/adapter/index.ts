/** The exports of the package. */
export {
  AclOperationTypes,
  AclPermissionTypes,
  AclResourceTypes,
  CompressionCodecs,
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
