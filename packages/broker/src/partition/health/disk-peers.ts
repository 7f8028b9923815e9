/** Asks other brokers about their disks. A broker that is down or late vouches for nothing. */
import { type Timers, withTimeout } from '@ottla/base/time'
import type { MetadataImage } from '@ottla/metadata'
import type { AnyApi, RequestInputOf, ResponseOf } from '@ottla/protocol'
import { ProbeDisks } from '@ottla/protocol/apis/10060-probe-disks.ts'
import { ProbeReplica } from '@ottla/protocol/apis/10061-probe-replica.ts'
import { failureDomains } from '../../cluster/controller/broker-hosts.ts'
import type { PeerLog } from '../storage/gap-rules.ts'

/** The maximum number of hosts with which a disk is compared. */
const PEERS_MAX = 4
/** A later response would not show a fast disk anyway. */
const TIMES_MS_MAX = 500
const READ_MS_MAX = 5_000

export interface DiskPeersOptions {
  readonly brokerId: number
  readonly image: () => MetadataImage
  readonly lines: {
    send<A extends AnyApi>(brokerId: number, api: A, request: RequestInputOf<A>): Promise<ResponseOf<A>>
  }
  readonly timers: Timers
}

export class DiskPeers {
  readonly #options: DiskPeersOptions

  constructor(options: DiskPeersOptions) {
    this.#options = options
  }

  /**
   * Resolves to the fsync times of some other hosts, with Infinity for one that gives none. The brokers of a host may
   * share a disk.
   */
  syncTimes(): Promise<number[]> {
    return this.#probeDisks(null)
  }

  /** Lets other brokers report why this one has no session. They forget it after a minute. */
  announceHang(directory: string): void {
    void this.#probeDisks(directory)
  }

  #probeDisks(hungDirectory: string | null): Promise<number[]> {
    const { brokerId, image, lines, timers } = this.#options
    const hostOf = failureDomains(image())
    const byHost = new Map(
      image()
        .sessions.keys()
        .map((id) => [hostOf(id), id]),
    )
    byHost.delete(hostOf(brokerId))
    const times = [...byHost.values()].slice(0, PEERS_MAX).map(async (id) => {
      const ask = () => lines.send(id, ProbeDisks, { brokerId, hungDirectory }).catch(() => null)
      const response = await withTimeout(ask, { timers, timeoutMs: TIMES_MS_MAX, onTimeout: () => null })
      return response === null || response.syncMs < 0 ? Infinity : response.syncMs
    })
    return Promise.all(times)
  }

  /** Resolves to the offsets of another replica, or to null if its log is not available. */
  async logOf(brokerId: number, { topicId, index }: { topicId: string; index: number }): Promise<PeerLog | null> {
    const response = await this.#probe(brokerId, { topicId, index, offset: Number.MAX_SAFE_INTEGER })
    if (response === null || response.nextOffset < 0) return null
    // An earlier version knows of no missing segments.
    return response.log.endOffset < 0 ? { ...response.log, endOffset: Infinity } : response.log
  }

  #probe(brokerId: number, request: RequestInputOf<typeof ProbeReplica>) {
    const { lines, timers } = this.#options
    const ask = () => lines.send(brokerId, ProbeReplica, request).catch(() => null)
    return withTimeout(ask, { timers, timeoutMs: READ_MS_MAX, onTimeout: () => null })
  }

  /** Resolves to the offset up to which the other replica has read its batches, or to null if it has read none. */
  async check(brokerId: number, batch: RequestInputOf<typeof ProbeReplica>): Promise<number | null> {
    const response = await this.#probe(brokerId, batch)
    return response !== null && response.nextOffset > batch.offset ? response.nextOffset : null
  }
}
