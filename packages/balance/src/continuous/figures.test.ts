/** Like ../figures.test.ts, for the plans of the continuous balancer. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ClusterState } from '../cluster-state.ts'
import { generatedCluster } from '../testing/generated-clusters.ts'
import { mixedCluster } from '../testing/mixed-topics.ts'
import { planFigures } from '../testing/plan-figures.ts'
import { withTraffic } from '../traffic.ts'
import { unevenness } from '../unevenness.ts'
import { evenLeadership, evenPlacement, evenTraffic } from './aims.ts'

const statesOf = () => [
  ...Array.from({ length: 30 }, (_, seed) => {
    const { state, trafficAt } = mixedCluster(seed, { hasGrown: seed % 2 === 0 })
    return withTraffic(state, trafficAt(12))
  }),
  ...Array.from({ length: 10 }, (_, seed) => generatedCluster(seed, { brokers: 4 }).state),
]
const placement = (state: ClusterState) => evenPlacement(state, unevenness(state, { isAfterJoin: true }))

for (const [name, plan, expected] of [
  [
    'leadership',
    evenLeadership,
    'moves 100, copiedMb 0, bytes 680166, replicas 681994, leaders 714616, traffic 588472, topics 17279518',
  ],
  [
    'placement',
    placement,
    'moves 1233, copiedMb 18992245, bytes 25343, replicas 29159, leaders 54073, traffic 83391, topics 12629259',
  ],
  [
    'traffic',
    evenTraffic,
    'moves 201, copiedMb 8702302, bytes 326585, replicas 349728, leaders 346142, traffic 151731, topics 16393516',
  ],
] as const) {
  test(`the cost and the evenness of the plans for ${name}`, () => {
    assert.equal(planFigures(statesOf(), plan), expected)
  })
}
