/**
 * Sums sales by country and minute. The example shows a table lookup, a window that emits final results, and separate topics for late and
 * undecodable orders.
 */
import { formats, TypedTopic } from '@ottla/client'
import { count, StreamsApp, sum, tumbling } from '@ottla/streams'

interface Order {
  readonly customerId: string
  readonly cents: number
  readonly placedAtMs: number
}

export const orders = new TypedTopic('orders', { value: formats.json<Order>() })
export const customers = new TypedTopic('customers', { value: formats.json<{ country: string }>() })
export const sales = new TypedTopic('sales', {
  value: formats.json<{ minuteMs: number; orders: number; cents: number }>(),
})
export const lateOrders = new TypedTopic('late-orders', { value: formats.json<Order>() })
export const invalidOrders = new TypedTopic('invalid-orders', { key: formats.bytes, value: formats.bytes })

export function salesApp() {
  const app = new StreamsApp({ id: 'sales' })
  const placed = app.stream(orders, { time: (order) => order.placedAtMs })
  placed
    .undecodable()
    .map(({ bytes }) => bytes)
    .to(invalidOrders)

  const byMinute = placed
    .leftJoin('buyer', app.table('customers', customers), {
      on: (order) => order.customerId,
      combine: (order, customer) => ({ order, country: customer?.country ?? 'unknown' }),
    })
    .groupBy(({ country }) => country)
    .window(tumbling('1m', { grace: '10s', retention: '1h' }))
    .aggregate('by-minute', { orders: count(), cents: sum(({ order }) => order.cents) })
  byMinute
    .final()
    .map(({ start, value }) => ({ minuteMs: start, ...value }))
    .to(sales)
  byMinute
    .late()
    .map(({ order }) => order)
    .to(lateOrders)
  return { app, byMinute }
}
