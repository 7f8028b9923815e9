/** Replaces some methods of a disk or a file. */

/** The result is no instance of the target's class, so the broker gives no work to threads with their own disk. */
export function overriding<Target extends object>(target: Target, overrides: Partial<Target>): Target {
  return new Proxy(overrides, {
    get: (_, key) => {
      const value = Reflect.get(Object.hasOwn(overrides, key) ? overrides : target, key)
      return typeof value === 'function' ? value.bind(target) : value
    },
  }) as Target
}
