/** Bugs that each break one limit of the demotion of impaired disks. Pure data; see bugs.ts. */
import type { Edit, PlantedBug } from './plant.ts'

const DEMOTIONS = 'broker/src/cluster/controller/demotions.ts'
const LEADER = 'broker/src/partition/leader/leader-role.ts'
const STATE = 'broker/src/partition/health/directory-state.ts'
const EVIDENCE = 'broker/src/partition/health/slowness-evidence.ts'
const WATCH = 'broker/src/partition/health/disk-watch.ts'
const DAMAGE = 'broker/src/partition/health/damaged-replicas.ts'

function bug(name: string, what: string, edit: Edit): PlantedBug {
  return { name, focus: 'sick-disks', what, edits: [edit] }
}

export const DISK_BUGS: readonly PlantedBug[] = [
  bug('demotion-below-min-isr', 'A slow replica leaves an ISR that needs it for min.insync.replicas', {
    file: DEMOTIONS,
    from: 'healthy.length < required',
    to: 'false',
  }),
  bug('demotion-to-one-copy', 'A slow replica leaves an ISR of two', {
    file: DEMOTIONS,
    from: 'new Set(healthy.map(this.#hostOf)).size < DOMAINS_MIN',
    to: 'false',
  }),
  bug('demotion-to-one-rack', 'A slow replica leaves an ISR whose other members share a rack', {
    file: DEMOTIONS,
    from: 'this.#rackCount(state.replicas)',
    to: '0',
  }),
  bug('demotion-of-two-hosts', 'The slow replicas of several hosts are demoted together', {
    file: DEMOTIONS,
    from: 'this.#hostOf(id) !== this.#slowHost',
    to: 'false',
  }),
  bug('demoted-replica-stays-out', 'A demoted replica does not rejoin when another one fails', {
    file: LEADER,
    from: '&& !this.#isDemoted(replicaId)',
    to: '&& this.#ports.demotions() === null',
  }),
  bug('demoted-replica-is-awaited', 'The high watermark waits for a demoted replica, as if it were joining', {
    file: LEADER,
    from: 'this.#isDemoted(id) ? null',
    to: 'false ? null',
  }),
  bug('demoted-leader-acknowledges', 'A leader acknowledges acks=1 while it stores the election of its successor', {
    file: LEADER,
    from: "mayBeDemoted || hung.isOpen || this.#checkTransfer() === 'unknown'",
    to: 'false',
  }),
  bug('slow-without-peers', 'A disk counts as slow although its peers are slow too', {
    file: STATE,
    from: 'countedMs >= SLOW_FACTOR * ms',
    to: 'true',
  }),
  bug('slow-without-minimum', 'A fast disk counts as slow because its peers are faster', {
    file: STATE,
    from: 'SLOW_MS_MIN = 50',
    to: 'SLOW_MS_MIN = 10',
  }),
  bug('slow-at-once', 'A checkpoint makes a disk count as slow', {
    file: EVIDENCE,
    from: 'SLOW_PROBES = 7',
    to: 'SLOW_PROBES = 1',
  }),
  bug('catch-up-demotes', 'The load of a catch-up demotes a disk', {
    file: EVIDENCE,
    from: ' && !isExplained',
    to: '',
  }),
  bug('demotion-flaps', 'A disk that is slow only under load is demoted again and again', {
    file: STATE,
    from: 'PROBATIONS_MS[relapses]!',
    to: 'PROBATIONS_MS[0]!',
  }),
  bug('demotion-ignores-setting', 'A slow disk is demoted without the setting', {
    file: WATCH,
    from: "config().boolean('slow.disk.demotion.enable')",
    to: 'true',
  }),
  bug('slow-counts-as-failing', 'Slow replicas are listed as offline, so the balancer would replace them', {
    file: WATCH,
    from: "awaitsSyncs ? 'slow'",
    to: "awaitsSyncs ? 'failing'",
  }),
  bug('hung-too-soon', 'A stall of some seconds causes a failover', {
    file: STATE,
    from: 'HUNG_MS_MAX = 30_000',
    to: 'HUNG_MS_MAX = 5_000',
  }),
  bug('shared-damage-demotes', 'A leader gives way although no replica can read the batch', {
    file: DAMAGE,
    from: 'answers.some((answer) => answer !== null)',
    to: 'true',
  }),
  bug('refetch-without-proof', 'A replica discards batches that its leader cannot read', {
    file: DAMAGE,
    from: 'offset = damage.segmentOffset',
    to: 'offset = damage.offset',
  }),
  {
    name: 'starvation-counts-as-slow',
    focus: 'packages/broker/src/partition/health/directory-state.test.ts',
    what: 'The time for which a process waits for a core is blamed on its disk',
    edits: [
      {
        file: 'broker/src/partition/health/sync-meter.ts',
        from: 'countedMs += TICK_MS',
        to: 'countedMs = clock.monotonicMs() - startMs',
      },
    ],
  },
]
