/** Narrows a value of unknown type, such as parsed JSON, to an object whose members can be read by name. */

/** False for null and arrays. True for an instance of any other class. */
export function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
