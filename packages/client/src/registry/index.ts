/** The client of a schema registry. */
export { builtInAddress } from './built-in-address.ts'
export {
  contextPrefixOf,
  fetchSchema,
  referencedSchemas,
  referencedSubject,
  type SchemaReference,
  schemaOf,
} from './registered-schema.ts'
export { type RegistryAddress, RegistryConnection, subjectSegment } from './registry-connection.ts'
export { type RegistryFormatOptions, type SubjectOf, snapshot } from './registry-format.ts'
export {
  type AvroOptions,
  type ProtobufOptions,
  SchemaRegistry,
  type SchemaRegistryOptions,
  type SchemaSource,
} from './schema-registry.ts'
export {
  deleteVersions,
  effectiveSetting,
  findVersion,
  ifFound,
  liveVersions,
  registerSchema,
  resetCompatibility,
  type Submission,
  settingPath,
  subjectPath,
  testCompatibility,
} from './subjects.ts'
