/**
 * Runs planned operations on three brokers while producers without idempotence are sending, and prints what each operation has cost them:
 * `npm run interop -- planned [ottla|kafka] [OPERATION…]`. Fails if a record that was acknowledged with `acks=all` is missing, or if an
 * operation that keeps the leaders has any cost. On Ottla, it also fails for any duplicated, lost or failed record, except with `acks=0`.
 */
import { systemTimers } from '@ottla/base/time'
import { createTopics, describeTopics } from '@ottla/client/admin'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { PlannedCluster } from './clusters.ts'
import { OPERATIONS, type Operation } from './operations.ts'
import { produceDuring, type Tally, tallies } from './producers.ts'

/** How long the producers send before and after each round. librdkafka may take a second to refresh its metadata. */
const PAUSE_MS = 1200

const [kind = 'ottla', ...names] = process.argv.slice(2)
const known = OPERATIONS.map(({ name }) => name)
if ((kind !== 'ottla' && kind !== 'kafka') || names.some((name) => !known.includes(name)))
  throw new Error(`Usage: planned [ottla|kafka] [${known.join('|')}]…`)

await using cluster = await PlannedCluster.start(kind)
printRow(['operation', 'rounds', 'producer', 'sent', 'duplicates', 'lost', 'failed', 'errors', 'longest delivery'])
printRow(Array(9).fill('---'))
for (const operation of OPERATIONS.filter(({ name }) => names.length === 0 || names.includes(name))) {
  const { name, rounds, stopsBroker } = operation
  const all: Tally[] = []
  for (let run = 1; run <= (stopsBroker ? rounds : 1); run++)
    all.push(...(await measure({ ...operation, rounds: stopsBroker ? 1 : rounds }, `${name}-${run}`)))
  for (const [producer, own] of Map.groupBy(all, (tally) => tally.producer)) {
    const sum = (of: (tally: Tally) => number): number => own.reduce((total, tally) => total + of(tally), 0)
    const counts = [sum((one) => one.sent), sum((one) => one.duplicates), sum((one) => one.lost)]
    const errors = [sum(({ failed }) => failed.length), countsOf(own.flatMap((one) => one.errors))]
    printRow([name, rounds, producer, ...counts, ...errors, `${Math.max(...own.map((one) => one.longestMs))} ms`])
  }
  if (!all.every((tally) => isAcceptable(operation, tally))) process.exitCode = 1
}

async function measure({ assignments, rounds, run }: Operation, topic: string): Promise<Tally[]> {
  await cluster.startStopped()
  await createOnceReady(topic, assignments)
  const reports = await produceDuring({ ...cluster.secured, topic, partitions: assignments.length }, async () => {
    await systemTimers.sleep(PAUSE_MS)
    for (let round = 1; round <= rounds; round++) {
      await run(cluster, topic, round)
      await systemTimers.sleep(PAUSE_MS)
    }
  })
  return tallies(reports, await readValues(cluster.client, topic))
}

async function createOnceReady(name: string, assignments: Operation['assignments']): Promise<void> {
  const [created] = await createTopics(cluster.client, [{ name, assignments }])
  if (created!.error !== null) throw created!.error
  await waitUntil(`the replicas of "${name}"`, async () => {
    const [described] = await describeTopics(cluster.client, [name]).catch(() => [])
    const isReady = (replicas: readonly number[], index: number): boolean => {
      const partition = described?.partitions[index]
      return partition?.leader === replicas[0] && partition?.isr.length === replicas.length
    }
    return assignments.every(isReady)
  })
}

function isAcceptable({ keepsLeaders }: Operation, { producer, duplicates, lost, failed, errors }: Tally): boolean {
  if (keepsLeaders) return duplicates + lost + errors.length === 0
  if (kind === 'kafka') return lost === 0 || !producer.startsWith('acks=all')
  return duplicates + lost + failed.length === 0 || producer === 'acks=0'
}

function countsOf(errors: readonly string[]): string {
  const counts = Array.from(Map.groupBy(errors, String), ([name, { length }]) => `${length} ${name}`)
  return counts.join(', ') || '0'
}

function printRow(cells: readonly (string | number)[]): void {
  console.log(`| ${cells.join(' | ')} |`)
}
