/** The record values of the benchmarks: orders in JSON, as many applications send, with typical redundancy. */

/** The number of distinct values, which exceeds the number of records in one batch or one send call. */
const COUNT = 1000
const STATES = ['open', 'paid', 'shipped']
const CUSTOMERS = 300
const PRODUCTS = 40

/** Returns values of exactly this size. They are ASCII, so their length in characters equals their size in bytes. */
export function valuesOf(bytes: number): string[] {
  let seed = 1
  const below = (limit: number): number => {
    seed = (seed * 48_271) % 2_147_483_647
    return seed % limit
  }
  const names = Array.from({ length: CUSTOMERS }, () => below(2e9).toString(36))
  const order = (): string =>
    JSON.stringify({
      id: below(1e7),
      customer: names[below(CUSTOMERS)],
      status: STATES[below(STATES.length)],
      amount: below(1e4),
      currency: 'EUR',
      product: names[below(PRODUCTS)],
    })
  return Array.from({ length: COUNT }, () => {
    let text = ''
    while (text.length < bytes) text += order()
    return text.slice(0, bytes)
  })
}
