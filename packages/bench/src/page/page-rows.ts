/**
 * Chooses the workloads for results.md. They are the most relevant to users, and together take about 15 minutes.
 * All other workloads run only when selected by name, and do not appear on the page.
 */
import type { Group, Row } from '../row.ts'
import { rowTitle } from '../row-title.ts'

/** Per-workload overrides, which let slow workloads run with fewer repetitions or against fewer brokers. */
interface Choice extends Pick<Row, 'repeatMax' | 'systems'> {
  readonly titles: RegExp
  /**
   * Whether the workload uses its full duration. Most workloads use their quick durations, because several short alternating runs vary less
   * than one long run.
   */
  readonly isLong?: true
}

const CHOICES: readonly Choice[] = [
  { titles: /^start of a broker on an empty directory$/ },
  { titles: /^librdkafka produce 100 B, acks=all, 6 partitions \(synced\)$/ },
  { titles: /^librdkafka produce 1 KB, acks=all, 6 partitions/ },
  { titles: /^librdkafka consume 1 KB, 6 partitions/ },
  { titles: /^raw produce of 1 record of 100 B, acks=all, 8 connections × 5 \(synced\)$/ },
  { titles: /^1000 connections × 1 .* acks=1/ },
  { titles: /^latency of 1 KB at 1000\/s, acks=all/ },
  { titles: /^floor: /, repeatMax: 2 },
  { titles: /^replicated librdkafka produce 1 KB, acks=all, 6 partitions, three brokers \(synced\)$/, repeatMax: 1 },
  { titles: /^production: /, repeatMax: 1, systems: ['ottla', 'kafka'], isLong: true },
  {
    titles: /^race: (?!confluent)\S+ (writes singly, 100 B|writes in batches, 1 KB|reads record by record, 100 B), not/,
    repeatMax: 1,
  },
]

/** Returns the workload groups for results.md. With `isTrial`, the long workloads use their quick durations too. */
export function pageGroups(groups: readonly Group[], { isTrial }: { isTrial: boolean }): Group[] {
  const chosen = (row: Row): Row[] => {
    const choice = CHOICES.find(({ titles }) => titles.test(rowTitle(row)))
    if (choice === undefined) return []
    const { titles: _titles, isLong, ...limits } = choice
    const run: Row['run'] = isLong && !isTrial ? (given) => row.run({ ...given, quick: false }) : row.run
    return [{ ...row, run, quick: true, ...limits }]
  }
  return groups
    .map(({ name, hasBroker, rows }) => ({ name, hasBroker, rows: rows.flatMap(chosen) }))
    .filter(({ rows }) => rows.length > 0)
}
