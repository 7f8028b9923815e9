/** Fake broker processes, whose messages and exits the test controls. */
import { deferred } from '@ottla/base'
import type { ChildProcess, ChildProcesses } from '@ottla/base/child-processes'
import type { BrokerReady, FromBroker, ToBroker } from '../supervisor/ipc-messages.ts'

export const READY: BrokerReady = { bootstrap: 'name:7000', port: 7000, httpPort: null, ignoredSettings: [] }

export class FakeChildren implements ChildProcesses {
  readonly all: FakeChild[] = []

  start(): ChildProcess {
    const child = new FakeChild()
    this.all.push(child)
    return child
  }
}

class FakeChild implements ChildProcess {
  readonly pid = 1
  /** The process does not respond to pings. */
  hangs = false
  isDebugged = false
  /** The process is blocked on disk I/O, so it cannot be killed. */
  isUnkillable = false
  readonly #ended = deferred<string>()
  readonly ended = this.#ended.promise
  readonly told: ToBroker[] = []
  #hear: (message: unknown) => void = () => {}
  readonly channel = {
    post: (message: unknown) => {
      if ((message as ToBroker).type !== 'ping') this.told.push(message as ToBroker)
      else if (!this.hangs) this.tells({ type: 'alive', isDebugged: this.isDebugged })
    },
    listen: (onMessage: (message: unknown) => void) => {
      this.#hear = onMessage
    },
  }

  tells(message: FromBroker): void {
    this.#hear(message)
  }

  ends(how: string): void {
    this.#ended.resolve(how)
  }

  kill(): void {
    if (!this.isUnkillable) this.ends('SIGKILL')
  }
}
