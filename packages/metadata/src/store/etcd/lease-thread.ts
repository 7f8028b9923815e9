/** The thread that renews this broker's etcd leases. It has its own connections to etcd. */
import { serveBackgroundThread } from '@ottla/base/threads'
import { systemClock, systemTimers } from '@ottla/base/time'
import { serveLeases } from '../leases/serve-leases.ts'
import { type ChannelOptions, EtcdChannel } from './etcd-channel.ts'
import { LEASE_KEEP_ALIVE } from './etcd-messages.ts'

const MS_PER_SECOND = 1000

async function connect(options: Omit<ChannelOptions, 'clock' | 'timers'>) {
  const channel = await EtcdChannel.open({ ...options, clock: systemClock, timers: systemTimers })
  return async (id: bigint, timeoutMs: number): Promise<number> => {
    const { ttlSeconds } = await channel.exchange(LEASE_KEEP_ALIVE, { id }, { timeoutMs })
    return ttlSeconds * MS_PER_SECOND
  }
}

serveBackgroundThread((host) => void serveLeases(host, connect))
