/** The lasting faults of the links between brokers. The store and the clients reach every broker that runs. */
import { aborted, type Random } from '@ottla/base'
import type { SimulatedCluster } from '../cluster.ts'

/** The times of the invariant in the README of the broker's folder `cluster`. */
const CUT_MS = 15_000
const SILENCE_MS = 25_000
/** A request that crosses the slow link takes several round trips, and one that meets a flap waits for its end. */
const DISTURBANCE_MS = 30_000
const SLOW_MS_MAX = 1_500
const DOWN_MS_MAX = 6_000
const STALL_MS_MAX = 2_500

export interface Site {
  readonly cluster: SimulatedCluster
  readonly random: Random
  /** A fault of one broker strikes the first end. */
  readonly ends: readonly [number, number]
  /** Aborted when the fault must end. The caller heals the network. */
  readonly ended: AbortSignal
}

export interface LinkFault {
  /** The longest time without progress. */
  readonly pauseMsMax: number
  /** The leaderships that may move: `internal` are those of the topics that brokers write, and the controller's. */
  readonly moves: 'none' | 'internal' | 'all'
  /** Whether one of any two brokers can still fetch from the other. */
  readonly sparesOneDirection?: true
  /** Whether the partitions with one replica on the first end are unavailable. */
  readonly stopsBroker?: true
  readonly inject: (site: Site) => unknown
}

const hostOf = (id: number): string => `broker-${id}`
const hostsOf = ({ ends }: Site): [string, string] => [hostOf(ends[0]), hostOf(ends[1])]

function withEachPeer(cut: (site: Site, own: string, peer: string) => void): LinkFault['inject'] {
  return (site) => {
    for (const id of site.cluster.ids) if (id !== site.ends[0]) cut(site, hostOf(site.ends[0]), hostOf(id))
  }
}

export const LINK_FAULTS = {
  'cut-link': { pauseMsMax: CUT_MS, moves: 'internal', inject: (site) => site.cluster.network.cut(...hostsOf(site)) },
  'lost-packets': {
    pauseMsMax: CUT_MS,
    moves: 'internal',
    inject: (site) => site.cluster.network.cutOneWay(...hostsOf(site)),
  },
  'blocked-direction': {
    pauseMsMax: CUT_MS,
    moves: 'internal',
    sparesOneDirection: true,
    inject: (site) => site.cluster.network.block(...hostsOf(site)),
  },
  'opens-none': {
    pauseMsMax: CUT_MS,
    moves: 'all',
    sparesOneDirection: true,
    inject: withEachPeer(({ cluster }, own, peer) => cluster.network.block(own, peer)),
  },
  'accepts-none': {
    pauseMsMax: CUT_MS,
    moves: 'all',
    sparesOneDirection: true,
    inject: withEachPeer(({ cluster }, own, peer) => cluster.network.block(peer, own)),
  },
  'cut-from-peers': {
    pauseMsMax: CUT_MS,
    moves: 'all',
    inject: withEachPeer(({ cluster }, own, peer) => cluster.network.cut(own, peer)),
  },
  'hung-broker': {
    pauseMsMax: CUT_MS,
    moves: 'all',
    stopsBroker: true,
    inject: async ({ cluster, ends, ended }) => {
      cluster.pauseBroker(ends[0])
      await aborted(ended)
      cluster.continueBroker(ends[0])
    },
  },
  'silent-connections': {
    pauseMsMax: SILENCE_MS,
    moves: 'none',
    sparesOneDirection: true,
    inject: (site) => site.cluster.network.silence(...hostsOf(site)),
  },
  'slow-link': {
    pauseMsMax: DISTURBANCE_MS,
    moves: 'none',
    inject: (site) => {
      const [one, other] = hostsOf(site)
      site.cluster.network.slow(one, other, SLOW_MS_MAX)
      site.cluster.network.slow(other, one, SLOW_MS_MAX)
    },
  },
  'flapping-link': {
    pauseMsMax: DISTURBANCE_MS,
    moves: 'none',
    inject: (site) => {
      const { network } = site.cluster
      const hosts = hostsOf(site)
      return alternate(site, { fail: () => network.cut(...hosts), mend: () => network.heal(...hosts) }, DOWN_MS_MAX)
    },
  },
  'saturated-broker': {
    pauseMsMax: DISTURBANCE_MS,
    moves: 'none',
    inject: (site) => {
      const { cluster, ends } = site
      const fail = () => cluster.pauseBroker(ends[0])
      return alternate(site, { fail, mend: () => cluster.continueBroker(ends[0]) }, STALL_MS_MAX)
    },
  },
} as const satisfies Record<string, LinkFault>

export type LinkFaultName = keyof typeof LINK_FAULTS

/** Fails for between half of `failedMsMax` and all of it, and works for a fraction of a second in between. */
async function alternate(
  { cluster: { time }, random, ended }: Site,
  { fail, mend }: { fail: () => void; mend: () => void },
  failedMsMax: number,
): Promise<void> {
  while (!ended.aborted) {
    fail()
    await time.sleep(failedMsMax - random.below(failedMsMax / 2))
    mend()
    await time.sleep(200 + random.below(800))
  }
}
