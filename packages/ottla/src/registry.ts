/**
 * The module `ottla/registry`: typed topics whose schemas are in a schema registry.
 *
 *     import { TypedTopic } from 'ottla'
 *     import { SchemaRegistry } from 'ottla/registry'
 *
 *     const registry = new SchemaRegistry({ url: 'http://registry:8081' })
 *     const orders = new TypedTopic('orders', { value: registry.avro<Order>(schema) })
 */

export type { RegistryFormatOptions, SchemaReference, SubjectOf } from '@ottla/client/registry'
export {
  type AvroOptions,
  type ProtobufOptions,
  SchemaRegistry,
  type SchemaRegistryOptions,
  type SchemaSource,
} from '@ottla/client/registry'
export type { Longs } from '@ottla/schemas'
