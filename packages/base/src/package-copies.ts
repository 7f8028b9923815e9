/**
 * Lets `instanceof` recognize the objects of another copy of this package. A process has two copies if a bundler such
 * as that of Next.js includes one in each route, or if two dependencies need different versions.
 */

const COPY = Symbol.for('ottla.copy')

/** The keys identify the classes, because a minifier may rename them. Subclasses keep the ordinary `instanceof`. */
export function recognizeAcrossCopies(classes: Readonly<Record<string, { readonly prototype: object }>>): void {
  for (const [name, type] of Object.entries(classes)) {
    const brand = Symbol.for(`ottla.${name}`)
    Object.defineProperties(type.prototype, { [brand]: { value: true }, [COPY]: { value: isOfOtherCopy } })
    Object.defineProperty(type, Symbol.hasInstance, {
      configurable: true,
      value(this: unknown, value: unknown): boolean {
        if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value)
        return typeof value === 'object' && value !== null && brand in value && !Object.hasOwn(value, brand)
      },
    })
  }
}

/** Whether the value is an instance of such a class in another copy. Each copy is identified by this function. */
export function isOfOtherCopy(value: unknown): boolean {
  return typeof value === 'object' && value !== null && COPY in value && value[COPY] !== isOfOtherCopy
}
