/**
 * The body of a lease renewal thread. Each external store has an entry module that supplies the request that renews a
 * lease.
 */
import type { BackgroundThreadHost } from '@ottla/base/threads'
import { systemClock, systemTimers } from '@ottla/base/time'
import { LeaseClock } from './lease-clock.ts'
import { LeaseRounds, type LeaseRoundsOptions, type RenewedLease } from './lease-rounds.ts'

export interface LeaseThreadData<Channel = unknown> {
  readonly shared: SharedArrayBuffer
  /** What the thread needs to open its own connections. */
  readonly channel: Channel
  /** The server that the event loop uses, if the store tells servers apart. */
  readonly server: string | null
}

export type LeaseCommand =
  | { readonly type: 'keep'; readonly lease: RenewedLease }
  | { readonly type: 'drop'; readonly slot: number }
  | { readonly type: 'follow'; readonly server: string }

export async function serveLeases<Channel>(
  host: BackgroundThreadHost,
  connect: (channel: Channel, server: () => string | null) => Promise<LeaseRoundsOptions['keepAlive']>,
): Promise<void> {
  const { shared, channel } = host.data as LeaseThreadData<Channel>
  let { server } = host.data as LeaseThreadData
  const commands: LeaseCommand[] = []
  host.onMessage = (command) => commands.push(command as LeaseCommand)
  const rounds = new LeaseRounds({
    leases: new LeaseClock(shared),
    clock: systemClock,
    timers: systemTimers,
    keepAlive: await connect(channel, () => server),
    report: (event) => host.post(event),
  })
  const carryOut = (command: LeaseCommand): void => {
    if (command.type === 'keep') rounds.keep(command.lease)
    else if (command.type === 'drop') rounds.drop(command.slot)
    else server = command.server
  }
  host.onMessage = (command) => carryOut(command as LeaseCommand)
  commands.forEach(carryOut)
}
