/**
 * Returns the value at `key`, and creates it with `make` if it is missing. On hot paths, it is faster than
 * `Map.prototype.getOrInsertComputed`.
 */
export function getOrInsert<Key, Value extends {}>(map: Map<Key, Value>, key: Key, make: () => Value): Value {
  const known = map.get(key)
  if (known !== undefined) return known
  const value = make()
  map.set(key, value)
  return value
}
