/**
 * The simulated network has no TLS. This stands in for its handshakes: on a busy broker, a new connection is not read
 * until its step.
 */
import type { Connection, ListenOptions } from '@ottla/base/network'
import type { Scheduler } from '@ottla/base/time'

export function withHandshakes(options: ListenOptions, scheduler: Scheduler): ListenOptions {
  const accept = (connection: Connection): void => {
    if (scheduler.hasTime('connections')) return options.accept(connection)
    let isClosed = false
    connection.pause()
    connection.handlers = {
      onData: () => {},
      onClose: () => {
        isClosed = true
      },
    }
    scheduler.add('connections', () => {
      if (isClosed) return
      connection.resume()
      options.accept(connection)
    })
  }
  return { ...options, accept }
}
