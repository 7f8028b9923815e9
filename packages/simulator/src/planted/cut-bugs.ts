/** Bugs that stop a cluster while a link is cut, or move leaders while none is. Pure data; see bugs.ts. */
import type { Edit, PlantedBug } from './plant.ts'

const CUTS = 'broker/src/cluster/controller/link-cuts.ts'
const WATCH = 'broker/src/cluster/membership/peer-watch.ts'
const CONNECTIONS = 'broker/src/coordinator/runtime/broker-connections.ts'

function bug(name: string, what: string, edit: Edit): PlantedBug {
  return { name, focus: 'lasting-cuts', what, edits: [edit] }
}

export const CUT_BUGS: readonly PlantedBug[] = [
  bug('controller-stays-across-cut', 'A controller that one broker cannot reach stays in office', {
    file: CUTS,
    from: '.some((other) => penaltyOf(other) < penaltyOf(id))',
    to: '.some(() => false)',
  }),
  bug('coordinator-stays-across-cut', 'A coordinator stays on a broker that a leader cannot reach', {
    file: CUTS,
    from: 'const servesBrokers = this.#servesBrokers(partition.topicId)',
    to: 'const servesBrokers = false',
  }),
  bug('isolated-broker-leads', 'A broker that can open no connection keeps its leaderships', {
    file: CUTS,
    from: 'return PENALTY.isIsolated',
    to: 'return servesBrokers ? PENALTY.isIsolated : 0',
  }),
  bug('cut-follower-stays-in-sync', 'A leader waits replica.lag.time.max.ms for a follower that is cut off', {
    file: 'broker/src/partition/leader/leader-role.ts',
    from: 'this.#dropCutFollower(cuts.dispensableFollowers(partition))',
    to: 'void cuts',
  }),
  bug('request-waits-for-gone-broker', 'A request waits for a broker that is unreachable or has lost its session', {
    file: CONNECTIONS,
    from: 'if (!isGone && !isSilent)',
    to: 'if (isGone || !isSilent)',
  }),
  bug('ended-session-is-ignored', 'A request waits for a broker that hangs, although its session has ended', {
    file: 'broker/src/lifecycle/assembly.ts',
    from: 'if (hasEnded || ',
    to: 'if (',
  }),
  bug('silent-connection-is-kept', 'A request waits for its whole timeout on a connection that has gone silent', {
    file: CONNECTIONS,
    from: 'const isSilent = line.hasResponded &&',
    to: 'const isSilent = false &&',
  }),
  bug('brief-outage-is-cut', 'A link that fails for three seconds counts as cut', {
    file: WATCH,
    from: 'some(({ checks }) => checks >= CHECKS_MAX)) return []',
    to: 'some(({ checks }) => checks >= 2)) return []\n    if (this.#doubts.size > 0) return [...this.#doubts.keys()]',
  }),
  bug('every-cut-isolates', 'A single cut takes all leaderships from one of its ends', {
    file: CUTS,
    from: 'worst.hosts * 2 > otherHosts',
    to: 'otherHosts >= 0',
  }),
]
