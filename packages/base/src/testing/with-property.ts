/** For tests: returns a view of the object with one property overridden, to inject a failure. */
export function withProperty<T extends object>(original: T, property: keyof T, value: unknown): T {
  const get = (target: T, name: string | symbol): unknown => {
    if (name === property) return value
    const own: unknown = Reflect.get(target, name, target)
    return typeof own === 'function' ? own.bind(target) : own
  }
  return new Proxy(original, { get })
}
