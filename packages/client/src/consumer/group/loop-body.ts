/**
 * Gives each iteration of an application's loop its own async context, so that `commit` and `leave` can distinguish the
 * loop's body from other callers, such as a timer.
 */
import { type Caller, EXCLUSIVE_CALLS_MIN } from './deliveries.ts'
import type { GroupMember } from './group-member.ts'

export interface LoopOptions {
  readonly member: () => GroupMember
  readonly isAutoCommitted: boolean
}

/**
 * The context is entered when the application reads a step's `value`, which `for await` does right before it runs the
 * body. Entering it in `next` would also pass the first iteration's context to the code that started the loop.
 */
export function trackLoopBody<Item>(
  loop: AsyncGenerator<Item, void, void>,
  { member, isAutoCommitted }: LoopOptions,
): AsyncGenerator<Item, void, void> {
  const next = loop.next.bind(loop)
  let body: Caller | null = null
  let trackedCount = 0
  const trackedNext = async (): Promise<IteratorResult<Item, void>> => {
    const step = await next()
    if (step.done === true) return step
    const { deliveries } = member()
    const caller = { call: null, isExact: true, received: deliveries.ofLoop }
    body = caller
    trackedCount++
    return {
      done: false,
      get value() {
        deliveries.callers.enter(caller)
        return step.value
      },
    }
  }
  loop.next = () => {
    if (body !== null) body.received = null
    if (!isAutoCommitted) member().transactionOffsets.loopReads()
    const isTracked = trackedCount < EXCLUSIVE_CALLS_MIN || !isAutoCommitted || member().deliveries.needsCallers
    return isTracked ? trackedNext() : next()
  }
  return loop
}
