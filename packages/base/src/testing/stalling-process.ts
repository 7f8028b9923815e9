/**
 * The clock, timers and network of a simulated process that can block its event loop while the rest of the world
 * continues. `stall` moves the process's clock ahead. Until the world has reached that time, the process gets no
 * callback, and what it writes after the stall is not sent. It then works off its callbacks in the phases of Node's
 * event loop, in which overdue timers precede the sockets.
 */
import { deferred } from '../deferred.ts'
import type { Connection, ConnectionHandlers, Network } from '../network/network.ts'
import type { Clock } from '../time/clock.ts'
import { Scheduler } from '../time/scheduler.ts'
import { nextTurn, sleepWith, type Timer, type Timers } from '../time/timers.ts'

type Callback = () => void
const PHASES = ['check', 'timers', 'poll'] as const
type Phase = (typeof PHASES)[number]

export class StallingProcess implements Clock, Timers {
  readonly scheduler: Scheduler = new Scheduler({ clock: this, timers: this })
  readonly network: Network
  readonly #world: Clock & Timers
  #untilMs = 0
  readonly #pending: Record<Phase, Callback[]> = { check: [], timers: [], poll: [] }
  #isCatchingUp = false
  readonly #output: { readonly atMs: number; readonly write: Callback }[] = []

  constructor(world: Clock & Timers, network: Network) {
    this.#world = world
    this.network = {
      listen: (options) => network.listen(options),
      connect: async (options) => {
        const connecting = network.connect(options).then((connection) => this.#wrapped(connection))
        const noticed = deferred<void>()
        void Promise.allSettled([connecting]).then(() => this.#run('poll', noticed.resolve))
        await noticed.promise
        return await connecting
      },
    }
  }

  stall(forMs: number): void {
    this.#untilMs = this.monotonicMs() + forMs
  }

  monotonicMs(): number {
    return Math.max(this.#untilMs, this.#world.monotonicMs())
  }

  wallMs(): number {
    return this.#world.wallMs() + Math.floor(this.#aheadMs)
  }

  after(delayMs: number, callback: Callback): Timer {
    let isCancelled = false
    const fire = (): void => void (isCancelled || callback())
    const timer = this.#world.after(this.#aheadMs + Math.max(0, delayMs), () => this.#run('timers', fire))
    return {
      cancel(): void {
        isCancelled = true
        timer.cancel()
      },
    }
  }

  sleep(delayMs: number, { signal }: { signal?: AbortSignal } = {}): Promise<void> {
    return sleepWith((wake) => this.after(delayMs, wake), signal)
  }

  endOfTurn(callback: Callback): void {
    if (this.#isCatchingUp) this.#run('check', callback)
    else this.#world.endOfTurn(() => this.#run('check', callback))
  }

  soon(callback: Callback): void {
    this.#world.soon(callback)
  }

  get #aheadMs(): number {
    return this.monotonicMs() - this.#world.monotonicMs()
  }

  #run(phase: Phase, callback: Callback): void {
    if (!this.#isCatchingUp && this.#aheadMs === 0) return callback()
    this.#pending[phase].push(callback)
    if (!this.#isCatchingUp) void this.#catchUp()
  }

  async #catchUp(): Promise<void> {
    this.#isCatchingUp = true
    while (PHASES.some((phase) => this.#pending[phase].length > 0)) {
      for (const phase of PHASES) {
        while (this.#aheadMs > 0) await this.#world.sleep(this.#aheadMs)
        for (const callback of this.#pending[phase].splice(0)) {
          while (this.#aheadMs > 0) await this.#world.sleep(this.#aheadMs)
          callback()
          await nextTurn(this.#world)
        }
      }
    }
    this.#isCatchingUp = false
  }

  #send(write: Callback): void {
    this.#output.push({ atMs: this.monotonicMs(), write })
    this.#flush()
  }

  #flush(): void {
    const nowMs = this.#world.monotonicMs()
    while (this.#output[0] !== undefined && this.#output[0].atMs <= nowMs) this.#output.shift()!.write()
    if (this.#output[0] !== undefined) this.#world.after(this.#output[0].atMs - nowMs, () => this.#flush())
  }

  #wrapped(connection: Connection): Connection {
    const wrapped = {
      handlers: null as unknown as ConnectionHandlers,
      write: (parts: readonly Uint8Array[], written?: Callback): void => {
        const bytes = Buffer.concat(parts)
        this.#send(() => connection.write([bytes], written && (() => this.#run('poll', written))))
      },
      end: () => this.#send(() => connection.end()),
      destroy: () => this.#send(() => connection.destroy()),
      reset: () => this.#send(() => connection.reset()),
      pause: () => connection.pause(),
      resume: () => connection.resume(),
      remoteAddress: connection.remoteAddress,
      remotePort: connection.remotePort,
      get bufferedBytes() {
        return connection.bufferedBytes
      },
      get takenBytes() {
        return connection.takenBytes
      },
    }
    connection.handlers = {
      onData: (bytes) => {
        const copy = Buffer.from(bytes)
        this.#run('poll', () => wrapped.handlers.onData(copy))
      },
      onClose: (error) => this.#run('poll', () => wrapped.handlers?.onClose(error)),
    }
    return wrapped
  }
}
