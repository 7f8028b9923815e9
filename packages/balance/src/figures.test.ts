/**
 * The planner is a heuristic, so a mistake in it often gives a valid plan that is only more costly or less even. These
 * figures show that. After a change of the planner, record the new ones if they are lower, or worth their price.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { planBalance } from './plan.ts'
import { generatedCluster } from './testing/generated-clusters.ts'
import { mixedCluster } from './testing/mixed-topics.ts'
import { planFigures } from './testing/plan-figures.ts'
import { withTraffic } from './traffic.ts'

const seeds = (count: number) => Array.from({ length: count }, (_, seed) => seed)
const withLoad = (seed: number, hasGrown: boolean) => {
  const { state, trafficAt } = mixedCluster(seed, { hasGrown })
  return withTraffic(state, trafficAt(12))
}

for (const [name, statesOf, drain, expected] of [
  [
    'grown clusters of few topics',
    () => seeds(30).map((seed) => mixedCluster(seed, { hasGrown: true }).state),
    [],
    'moves 1117, copiedMb 44453186, bytes 4199, replicas 12177, leaders 21170, traffic 0, topics 4420976',
  ],
  [
    'grown clusters with traffic',
    () => seeds(20).map((seed) => withLoad(seed, true)),
    [],
    'moves 736, copiedMb 25379215, bytes 4008, replicas 9556, leaders 28384, traffic 125857, topics 3767758',
  ],
  [
    'unchanged clusters with traffic',
    () => seeds(30).map((seed) => withLoad(seed, false)),
    [],
    'moves 156, copiedMb 1329487, bytes 1350, replicas 3538, leaders 10080, traffic 17714, topics 656957',
  ],
  [
    'skewed clusters',
    () => seeds(24).map((seed) => generatedCluster(seed, { brokers: 4 + (seed % 3) }).state),
    [],
    'moves 2064, copiedMb 464252, bytes 39668, replicas 36137, leaders 22188, traffic 4085, topics 71420822',
  ],
  [
    'drains',
    () => seeds(10).map((seed) => withLoad(seed, true)),
    [1],
    'moves 664, copiedMb 17265108, bytes 125116, replicas 131341, leaders 122324, traffic 147549, topics 3096419',
  ],
] as const) {
  test(`the cost and the evenness of the plans for ${name}`, () => {
    assert.equal(
      planFigures(statesOf(), (state) => planBalance(state, { drain }).moves),
      expected,
    )
  })
}
