/**
 * The names that Ottla 0.2.0 gave Protobuf fields. They differ from protoc's JSON names if an underscore is not followed by a lowercase
 * letter, as in `addressLine_1`, or if the field has a `json_name`.
 */
import protobuf, { type Field } from 'protobufjs'

/** A field such as `user_id` is not converted to camel case if the message also has a field named `userId`. */
export function legacyName({ name, parent }: Field): string {
  const camel = protobuf.util.camelCase(name)
  return camel !== name && Object.hasOwn((parent as protobuf.Type).fields, camel) ? name : camel
}

/**
 * Maps each JSON name that differs from its legacy name to that name. If a value has both, the legacy one applies, because it was set
 * later: `{ ...decoded, addressLine_1: 'new' }`.
 */
export function overridingNames(names: ReadonlyMap<Field, string>): Map<string, string> {
  return new Map(Array.from(names, ([field, name]) => [name, legacyName(field)] as const).filter(([a, b]) => a !== b))
}

/**
 * Returns the accessors that make the fields of a decoded message available under their legacy names too. They are not enumerable, so a
 * copy or the JSON of the message has each field once.
 */
export function legacyAccessors(names: ReadonlyMap<Field, string>): PropertyDescriptorMap | null {
  const renamed = [...overridingNames(names)]
  if (renamed.length === 0) return null
  const accessor = (name: string): PropertyDescriptor & ThisType<Record<string, unknown>> => ({
    configurable: true,
    get() {
      return this[name]
    },
    set(value: unknown) {
      this[name] = value
    },
  })
  return Object.fromEntries(renamed.map(([name, legacy]) => [legacy, accessor(name)]))
}
