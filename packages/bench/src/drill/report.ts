/** Judges the runs of the drill, and renders them as Markdown, for both the terminal and drill.md. */
import { markdownTable, numberText } from '../tables.ts'
import { type DrillRun, EVENTS, type EventFigures, THIRDS, type ThirdFigures } from './drill.ts'
import type { PipelineAudit } from './pipeline.ts'

/** How much a figure may grow from the second third of a long run to the last. */
const GROWTH_MAX = 1.2

type Cell<T> = (from: T) => string | undefined

const EVENT_LINES: Readonly<Record<string, Cell<EventFigures>>> = {
  'unwritable s': ({ unwritableMs }) => secondsText(unwritableMs),
  'unwritable s, lower bound': ({ unwritableWithoutQueueMs }) => secondsText(unwritableWithoutQueueMs),
  'recovered after s': ({ recoveredMs }) => (recoveredMs === null ? undefined : secondsText(recoveredMs)),
  'expired brokers, members': ({ expiredBrokers, expiredMembers }) => `${expiredBrokers}, ${expiredMembers}`,
  'longest turn ms': ({ longestTurnMs }) => (longestTurnMs === null ? undefined : wholeText(longestTurnMs)),
  'peak MB': ({ peakMegabytes }) => wholeText(peakMegabytes),
}

const THIRD_LINES: Readonly<Record<string, Cell<ThirdFigures>>> = {
  'p50, p99 ms': ({ p50Ms, p99Ms }) => `${p50Ms.toFixed(1)}, ${p99Ms.toFixed(1)}`,
  'unwritable s': ({ unwritableMs }) => secondsText(unwritableMs),
  'MB of each broker': ({ usage }) => usage.map(({ megabytes }) => wholeText(megabytes)).join(', '),
  'file descriptors': ({ usage }) => usage.map(({ descriptors }) => wholeText(descriptors)).join(', '),
}

const PIPELINE_LINES: Readonly<Record<string, Cell<PipelineAudit>>> = {
  'acknowledged records': ({ acknowledged }) => wholeText(acknowledged),
  'transactions, members': ({ transactions, members }) => `${wholeText(transactions)}, ${wholeText(members)}`,
  'removed by retention, compaction': ({ deleted, compacted }) => `${wholeText(deleted)}, ${wholeText(compacted)}`,
  'lost, repeated, stale keys': ({ lost, repeated, staleKeys }) => `${lost}, ${repeated}, ${staleKeys}`,
}

const RUN_LINES: Readonly<Record<string, Cell<DrillRun>>> = {
  'connections, groups': ({ shape }) => `${wholeText(shape.connections)}, ${wholeText(shape.applications)}`,
  'cores of brokers, clients': ({ cores }) => cores && `${cores.brokers.toFixed(1)}, ${cores.clients.toFixed(1)}`,
  'acknowledged records': ({ audit }) => audit && wholeText(audit.acknowledged),
  'lost, repeated': ({ audit }) => audit && `${audit.lost}, ${audit.repeated}`,
  'lost commits': ({ audit }) => audit && `${audit.lostCommits}`,
}

/** Returns the requirements that the run has missed. The times of events are not among them. */
export function violationsOf({ events, audit, thirds = [], pipeline, failure }: DrillRun): string[] {
  const periods = [...Object.entries(events), ...thirds.map((figures, index) => [THIRDS[index], figures] as const)]
  const counts: [number | undefined, string][] = [
    [audit?.lost, 'acknowledged records lost'],
    [audit?.repeated, 'records repeated or out of order'],
    [audit?.lostCommits, 'acknowledged commits lost'],
    [pipeline?.lost, 'copies lost'],
    [pipeline?.repeated, 'copies repeated or out of order'],
    [pipeline?.staleKeys, 'compacted keys without their latest value'],
    ...periods.map(([name, { expiredBrokers }]): [number, string] => [
      expiredBrokers,
      `sessions of healthy brokers lost in "${name}"`,
    ]),
  ]
  return [
    ...(failure === undefined ? [] : [`did not finish: ${failure}`]),
    ...counts.flatMap(([count = 0, what]) => (count === 0 ? [] : [`${what}: ${count}`])),
    ...(pipeline?.deleted === 0 ? ['retention has deleted nothing'] : []),
    ...(pipeline?.compacted === 0 ? ['compaction has removed nothing'] : []),
    ...growthsOf(thirds),
  ]
}

function growthsOf([, second, last]: readonly ThirdFigures[]): string[] {
  if (second === undefined || last === undefined) return []
  const ratios = [
    ['the p99', last.p99Ms / second.p99Ms] as const,
    ...last.usage.flatMap(({ megabytes, descriptors }, index) => [
      [`the memory of broker ${index + 1}`, megabytes / second.usage[index]!.megabytes] as const,
      [`the file descriptors of broker ${index + 1}`, descriptors / second.usage[index]!.descriptors] as const,
    ]),
  ]
  return ratios.flatMap(([what, ratio]) =>
    ratio > GROWTH_MAX ? [`${what} grew by ${wholeText((ratio - 1) * 100)}% in the last third`] : [],
  )
}

/** Renders a column for each run, and then the missed requirements. */
export function drillText(unsorted: readonly DrillRun[]): string {
  const runs = unsorted.toSorted((a, b) => a.shape.partitions - b.shape.partitions || b.system.localeCompare(a.system))
  const nameOf = ({ system, shape }: DrillRun): string => `${system}, ${wholeText(shape.partitions)} partitions`
  const section = <T>(title: string, lines: Readonly<Record<string, Cell<T>>>, sources: readonly (T | undefined)[]) =>
    Object.entries(lines)
      .map(([figure, cell]) => [figure, ...sources.map((source) => (source && cell(source)) ?? '')])
      .filter((cells) => cells.slice(1).some((cell) => cell !== ''))
      .map((cells, index) => [index === 0 ? title : '', ...cells])
  const table = markdownTable([
    ['event', 'figure', ...runs.map(nameOf)],
    ...EVENTS.flatMap((name) =>
      section(
        name,
        EVENT_LINES,
        runs.map(({ events }) => events[name]),
      ),
    ),
    ...THIRDS.flatMap((name, index) =>
      section(
        name,
        THIRD_LINES,
        runs.map(({ thirds }) => thirds?.[index]),
      ),
    ),
    ...section(
      'pipeline',
      PIPELINE_LINES,
      runs.map(({ pipeline }) => pipeline),
    ),
    ...section('whole run', RUN_LINES, runs),
  ])
  return table + runs.flatMap((run) => violationsOf(run).map((text) => `\n${nameOf(run)}: ${text}.\n`)).join('')
}

function secondsText(ms: number): string {
  return (ms / 1000).toFixed(1)
}

function wholeText(value: number): string {
  return numberText(Math.round(value))
}
