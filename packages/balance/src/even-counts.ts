/**
 * The planner's steps that even out the number of replicas, and the number of leaders where reordering replicas is not
 * enough. This file has no side effects.
 *
 * A broker with too many gives its smallest replicas to one with too few, as long as the bytes of both stay even.
 * Otherwise it gives several, and takes one of their total size in exchange.
 */
import { firstIndex } from '@ottla/base'
import type { Way } from './cluster-state.ts'
import { byteRangeOf } from './goals.ts'
import { evenPairs } from './pairs.ts'
import type { Placement } from './placement.ts'
import { AIM, type Bounds, BYTES_LIMIT, COUNT_LIMIT, countBounds } from './tolerances.ts'

/** The most replicas that are tried as the one taken in exchange, and the most that are given for it. */
const EXCHANGES_MAX = 256
const GIVEN_MAX = 512

interface Step {
  readonly measure: 'replicas' | 'leaders'
  readonly tolerance: number
  /** How far from the mean it may take a broker's bytes. Without this, it moves only small partitions. */
  readonly bytesTolerance?: number
}

/** Unless `isThorough`, a count does not cause the first large copy of a plan. */
type Options = { readonly isThorough: boolean }

export function evenReplicas(placement: Placement, { isThorough }: Options): void {
  const measure = 'replicas'
  evenCount(placement, { measure, tolerance: placement.hasCopies ? AIM : COUNT_LIMIT })
  if (placement.hasLargeCopies || isThorough)
    evenCount(placement, { measure, tolerance: COUNT_LIMIT, bytesTolerance: BYTES_LIMIT })
}

export function moveLeaders(placement: Placement, { isThorough }: Options): void {
  const measure = 'leaders'
  evenCount(placement, { measure, tolerance: placement.hasCopies ? AIM : COUNT_LIMIT })
  if (placement.hasLargeCopies || isThorough)
    evenCount(placement, { measure, tolerance: placement.hasLargeCopies ? AIM : COUNT_LIMIT, bytesTolerance: AIM })
}

function evenCount(placement: Placement, step: Step): void {
  const { measure, tolerance } = step
  const bounds = countBounds(placement.meanOf(measure), tolerance)
  evenPairs(placement, { measure, bounds, trade: (way) => trade(placement, way, step) })
}

function trade(placement: Placement, way: Way, step: Step): boolean {
  const { measure, bytesTolerance = 0 } = step
  const gainMax = Math.floor((placement.amountOn(way.from, measure) - placement.amountOn(way.to, measure)) / 2)
  if (gainMax === 0) return false
  const range = byteRangeOf(placement, { ...way, tolerance: bytesTolerance })
  const counted = (weightMax: number): IteratorObject<number> =>
    candidatesOn(placement, way.from, { measure, weightMax }).filter((index) =>
      placement.counts(index, way.from, measure),
    )
  const weightMax = step.bytesTolerance === undefined ? 0 : Number.POSITIVE_INFINITY
  const single = placement.bestForTopics(counted(Math.min(weightMax, range.most)), way, { goal: measure })
  if (single !== null) {
    placement.move(single, way, { goal: measure })
    return true
  }
  const offered = [...counted(weightMax).filter((index) => placement.mayPlace(index, way))]
  const others = candidatesOn(placement, way.to, { measure, weightMax })
  return offered.length > 0 && exchange(placement, way, { measure, offered, others, range, gainMax })
}

interface Offer {
  readonly measure: Step['measure']
  /** The replicas that may be given, smallest first. */
  readonly offered: readonly number[]
  /** The replicas that may be taken, smallest first. */
  readonly others: IteratorObject<number>
  /** The bytes that may be given, less those that are taken. */
  readonly range: Bounds
  readonly gainMax: number
}

/**
 * Gives several replicas and takes one, so that the counts come closer and the bytes stay even.
 *
 * Example: broker 1 has 14 replicas and broker 2 has 6, so `gainMax` is 4. Their bytes allow a shift of 2 GB either way,
 * which is the `range`. Broker 1 offers replicas of 3, 4, 4, 5 and 9 GB, so none can move alone. Broker 2 has one of 12 GB.
 * In exchange for that, broker 1 must give 10 to 14 GB. It must give at least 2 replicas to gain anything, and at most 5.
 * `fittingRun` finds 4 and 9 GB. The brokers then have 13 and 7 replicas, and 1 GB has shifted.
 */
function exchange(placement: Placement, way: Way, { measure, offered, others, range, gainMax }: Offer): boolean {
  const { from, to } = way
  const back = { from: to, to: from }
  const sums = [0]
  for (const index of offered) sums.push(sums.at(-1)! + placement.weightOf(index))
  const candidates = others
    .filter((index) => placement.weightOf(index) + range.most >= sums[placement.counts(index, to, measure) ? 2 : 1]!)
    .filter((index) => placement.mayPlace(index, back))
    .take(EXCHANGES_MAX)
  // A replica that the plan has brought here goes first, because it is not copied twice.
  const copies = (index: number): number => Math.sign(placement.copiedBy(index, back))
  for (const taken of [...candidates].sort((a, b) => copies(a) - copies(b))) {
    const weight = placement.weightOf(taken)
    const lost = placement.counts(taken, to, measure) ? 1 : 0
    const found = fittingRun(sums, {
      bytes: { least: range.least + weight, most: range.most + weight },
      count: { least: 1 + lost, most: Math.min(GIVEN_MAX, gainMax + lost) },
    })
    const given = found.map((at) => offered[at]!)
    if (given.length === 0 || !placement.mayExchange({ ...way, given, taken }, measure)) continue
    for (const index of given) placement.move(index, way, { goal: measure })
    placement.move(taken, back, { goal: measure, makesRoom: true })
    return true
  }
  return false
}

/**
 * Takes the running sums of ascending weights, and returns the positions of the fewest weights whose total is within the
 * bounds. They are consecutive, except that the last one may be heavier. Returns none if there is no such run.
 *
 * Example: 10 to 14 bytes are wanted, in at least two weights.
 *
 *   position   0   1   2   3    4
 *   weight     3   4   4   5    9
 *   sums     0   3   7   11  16   25
 *
 * The runs of two weigh 7, 8, 9 and 14. The first that is heavy enough starts at position 3, so the one at position 2 is
 * just too light. That run keeps its 4, and replaces its 5 with the lightest later weight that reaches 10, which is the 9.
 * Their total of 13 fits, so the result is [2, 4]. If it were too heavy, the run at position 3 would be tried, and then the
 * runs of three.
 */
function fittingRun(sums: readonly number[], { bytes, count }: Record<'bytes' | 'count', Bounds>): number[] {
  const size = sums.length - 1
  const totalOf = (start: number, length: number): number => sums[start + length]! - sums[start]!
  for (let length = count.least; length <= Math.min(count.most, size) && sums[length]! <= bytes.most; length++) {
    const starts = size - length + 1
    const enough = firstIndex((at) => totalOf(at, length) >= bytes.least, { to: starts })
    if (enough === starts) continue
    // The run that is just too light gets a heavier last weight, or else the next run is taken.
    for (const start of enough === 0 ? [0] : [enough - 1, enough]) {
      const rest = totalOf(start, length - 1)
      const last = firstIndex((at) => rest + totalOf(at, 1) >= bytes.least, { from: start + length - 1, to: size })
      if (last < size && rest + totalOf(last, 1) <= bytes.most)
        return [...Array.from({ length: length - 1 }, (_, at) => start + at), last]
    }
  }
  return []
}

/** Yields the smallest first. The leader of a large partition with traffic follows its load, and is not worth a copy. */
function* candidatesOn(
  placement: Placement,
  id: number,
  { measure, weightMax }: Pick<Step, 'measure'> & { readonly weightMax: number },
): Generator<number> {
  const held = placement.heldBy(id)
  for (let at = held.length - 1; at >= 0; at--) {
    const index = held[at]!
    if (placement.weightOf(index) > weightMax) return
    if (measure === 'replicas' || placement.isSmall(index) || placement.costOf(index).leader === 0) yield index
  }
}
