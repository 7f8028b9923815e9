/**
 * Gives each iteration of an application's loop its own async context, so that `leave` can distinguish the loop body
 * from other callers.
 */
import type { Caller, Deliveries } from './deliveries.ts'

/**
 * The context is entered when the application reads a step's `value`, which `for await` does right before it runs the
 * body. Entering it in `next` would also pass the first iteration's context to the code that started the loop.
 */
export function trackLoopBody<Item>(
  loop: AsyncGenerator<Item, void, void>,
  currentDeliveries: () => Deliveries,
): AsyncGenerator<Item, void, void> {
  const next = loop.next.bind(loop)
  let body: Caller | null = null
  loop.next = async () => {
    if (body !== null) body.received = null
    const step = await next()
    if (step.done === true) return step
    const deliveries = currentDeliveries()
    const caller = { call: null, isExact: true, received: deliveries.ofLoop }
    body = caller
    return {
      done: false,
      get value() {
        deliveries.callers.enter(caller)
        return step.value
      },
    }
  }
  return loop
}
