/**
 * Runs planned operations on three brokers while producers without idempotence are sending, and prints what each operation has cost them:
 * `npm run interop -- planned [ottla|kafka] [OPERATION…]`. Fails if a record that was acknowledged with `acks=all` is missing, or if an
 * operation that keeps the leaders has any cost.
 */
import { systemTimers } from '@ottla/base/time'
import { createTopics } from '@ottla/client/admin'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { PlannedCluster } from './clusters.ts'
import { OPERATIONS, type Operation } from './operations.ts'
import { produceDuring, type Tally, tallies } from './producers.ts'

/** How long the producers send before and after an operation. */
const BEFORE_MS = 1000
const AFTER_MS = 2000

const [kind = 'ottla', ...names] = process.argv.slice(2)
const known = OPERATIONS.map(({ name }) => name)
if ((kind !== 'ottla' && kind !== 'kafka') || names.some((name) => !known.includes(name)))
  throw new Error(`Usage: planned [ottla|kafka] [${known.join('|')}]…`)

await using cluster = await PlannedCluster.start(kind)
printRow(['operation', 'producer', 'sent', 'duplicates', 'lost', 'errors', 'longest delivery'])
printRow(Array(7).fill('---'))
for (const operation of OPERATIONS.filter(({ name }) => names.length === 0 || names.includes(name))) {
  for (const tally of await measure(operation)) {
    const { producer, sent, duplicates, lost, errors, longestMs } = tally
    printRow([operation.name, producer, sent, duplicates, lost, countsOf(errors), `${longestMs} ms`])
    if (!isAcceptable(operation, tally)) process.exitCode = 1
  }
}

async function measure({ name: topic, assignments, run }: Operation): Promise<Tally[]> {
  const [created] = await createTopics(cluster.client, [{ name: topic, assignments }])
  if (created!.error !== null) throw created!.error
  await systemTimers.sleep(BEFORE_MS)
  const reports = await produceDuring({ ...cluster.secured, topic, partitions: assignments.length }, async () => {
    await systemTimers.sleep(BEFORE_MS)
    await run(cluster, topic)
    await systemTimers.sleep(AFTER_MS)
  })
  return tallies(reports, await readValues(cluster.client, topic))
}

function isAcceptable({ keepsLeaders }: Operation, { producer, duplicates, lost, errors }: Tally): boolean {
  return keepsLeaders ? duplicates + lost + errors.length === 0 : lost === 0 || producer === 'acks=0'
}

function countsOf(errors: readonly string[]): string {
  const counts = Array.from(Map.groupBy(errors, String), ([name, { length }]) => `${length} ${name}`)
  return counts.join(', ') || '0'
}

function printRow(cells: readonly (string | number)[]): void {
  console.log(`| ${cells.join(' | ')} |`)
}
