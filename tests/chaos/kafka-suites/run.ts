/**
 * Runs the programs of Apache Kafka's own system tests on three brokers that fail: `npm run interop -- kafka-suites
 * [--seed N] [--plant-loss] [NAME…]`. With `--plant-loss`, the brokers delete one record, and every part must fail.
 */
import { parseArgs } from 'node:util'
import { seededRandom } from '@ottla/base'
import { type Named, runParts } from '../../support/run-parts.ts'
import { FailingCluster } from './failing-cluster.ts'
import { smokeTest } from './streams-smoke.ts'
import { copy, produceAndConsume } from './verifiable.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { seed: { type: 'string', default: '1' }, 'plant-loss': { type: 'boolean', default: false } },
})

function part(name: string, work: (cluster: FailingCluster) => Promise<string>): Named {
  const run = async (): Promise<string> => {
    const random = seededRandom(`${values.seed} ${name}`)
    await using cluster = await FailingCluster.start({ random, plantsLoss: values['plant-loss'] })
    return await work(cluster)
  }
  return { name, run }
}

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.once(signal, () => process.exit(130))
await runParts(
  [
    part('verifiable-clients', produceAndConsume),
    part('copier-assigned', (cluster) => copy(cluster, { isGroup: false })),
    part('copier-group', (cluster) => copy(cluster, { isGroup: true })),
    part('smoke-classic', (cluster) => smokeTest(cluster, { protocol: 'classic' })),
    part('smoke-streams', (cluster) => smokeTest(cluster, { protocol: 'streams' })),
  ],
  { wanted: positionals },
)
