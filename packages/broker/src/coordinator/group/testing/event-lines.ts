/** For tests: the events of a state machine as text. */
import type { CoordinatorEvent } from '../../runtime/events.ts'

/** Removes the events that have been reported so far, and returns them. */
export function takeEvents({ events }: { readonly events: CoordinatorEvent[] }): string[] {
  return events.splice(0).map(({ cause, client, other, instanceId, timeoutMs, partitions = [], reason }) => {
    const places = partitions.map(({ topic, partition, fromOffset, toOffset }) => {
      const move = (fromOffset ?? toOffset) === undefined ? '' : `=${fromOffset ?? ''}>${toOffset ?? ''}`
      return `${topic}${partition === undefined ? '' : `:${partition}`}${move}`
    })
    const timeout = timeoutMs && `${timeoutMs}ms`
    const words = [cause, client?.clientId, other?.clientId, instanceId, timeout, ...places.sort(), reason]
    return words.filter(Boolean).join(' ')
  })
}
