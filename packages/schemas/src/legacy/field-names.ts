/**
 * The names that Ottla 0.2.0 gave Protobuf fields. They differ from protoc's JSON names if an underscore is not
 * followed by a lowercase letter, as in `addressLine_1`, or if the field has a `json_name`. They remain the keys of
 * decoded values by default, because stream applications store decoded keys and values. Under other names, a new record
 * would miss the stored state of its key.
 */
import protobuf, { type Field } from 'protobufjs'

/** A field such as `user_id` is not converted to camel case if the message also has a field named `userId`. */
export function legacyName({ name, parent }: Field): string {
  const camel = protobuf.util.camelCase(name)
  return camel !== name && Object.hasOwn((parent as protobuf.Type).fields, camel) ? name : camel
}

/** The fields whose two names differ. `names` has the JSON names. */
export function renamedFields(names: ReadonlyMap<Field, string>): (readonly [json: string, legacy: string])[] {
  return Array.from(names, ([field, name]) => [name, legacyName(field)] as const).filter(([a, b]) => a !== b)
}

/**
 * Whether the value has the field under its other name too, and that was added later, as in
 * `{ ...decoded, addressLine1: 'new' }`.
 */
export function isOverridden(value: object, name: string, otherName: string | undefined): boolean {
  if (otherName === undefined) return false
  const keys = Object.keys(value)
  return keys.indexOf(otherName) > keys.indexOf(name)
}

/**
 * Returns the accessors that make the fields of a message with legacy keys available under their JSON names. They are
 * not enumerable, so a copy or the JSON of the message has each field once. An assignment adds an ordinary property, as
 * it does to any object, so a program can still rename a field itself.
 */
export function jsonNameAccessors(names: ReadonlyMap<Field, string>): PropertyDescriptorMap | null {
  const renamed = renamedFields(names)
  if (renamed.length === 0) return null
  const accessor = (json: string, legacy: string): PropertyDescriptor & ThisType<Record<string, unknown>> => ({
    configurable: true,
    get() {
      return this[legacy]
    },
    set(value: unknown) {
      Object.defineProperty(this, json, { value, enumerable: true, writable: true, configurable: true })
    },
  })
  return Object.fromEntries(renamed.map(([json, legacy]) => [json, accessor(json, legacy)]))
}
