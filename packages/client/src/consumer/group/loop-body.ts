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
  /** Whether the context of the latest tracked iteration still belongs to the body. */
  let body = { isCurrent: false }
  let trackedCount = 0
  const trackedNext = async (): Promise<IteratorResult<Item, void>> => {
    body.isCurrent = false
    const step = await next()
    if (step.done === true) return step
    const { deliveries } = member()
    const mine = { isCurrent: true }
    const caller: Caller = {
      call: null,
      isExact: true,
      get received() {
        return mine.isCurrent ? deliveries.ofLoop : null
      },
    }
    body = mine
    trackedCount++
    return {
      done: false,
      get value() {
        deliveries.callers.enter(caller)
        return step.value
      },
    }
  }
  // The untracked iterations keep the context of the last tracked one.
  loop.next = () => {
    if (!isAutoCommitted) member().transactionOffsets.loopReads()
    const isTracked = trackedCount < EXCLUSIVE_CALLS_MIN || !isAutoCommitted || member().deliveries.needsCallers
    return isTracked ? trackedNext() : next()
  }
  const end = loop.return.bind(loop)
  loop.return = (value) => {
    body.isCurrent = false
    return end(value)
  }
  return loop
}
