/**
 * Sends reminders for unpaid orders. The example keeps state and a timer for each order, and calls a payment service asynchronously when
 * the timer fires.
 */
import { formats, TypedTopic } from '@ottla/client'
import { StreamsApp } from '@ottla/streams'

type OrderEvent = { readonly type: 'placed'; readonly email: string } | { readonly type: 'cancelled' }

/** The keys of both topics are order ids. */
export const orderEvents = new TypedTopic('order-events', { value: formats.json<OrderEvent>() })
export const reminders = new TypedTopic('reminders', { value: formats.text })

export function unpaidOrdersApp(isPaid: (orderId: string, signal: AbortSignal) => Promise<boolean>): StreamsApp {
  // A reminder is due even if no further order arrives. The application has no windows, so no record can be dropped as late.
  const app = new StreamsApp({ id: 'unpaid-orders', advanceByClockAndDropLateAfter: '30s' })
  app
    .stream(orderEvents)
    .process<string, string>('unpaid', {
      state: formats.text,
      concurrency: 16,
      timeout: '10s',
      retries: 5,
      onRecord(event, { state, timers }) {
        timers.cancel()
        if (event.type === 'cancelled') return state.delete()
        state.set(event.email)
        timers.after('30m')
      },
      async onTimer({ key, state, emit, signal }) {
        if (!(await isPaid(key, signal))) emit(state.get()!)
        state.delete()
      },
    })
    .to(reminders)
  return app
}
