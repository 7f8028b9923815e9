/** Judges the runs of the drill, and renders them as Markdown, for both the terminal and drill.md. */
import { markdownTable, numberText } from '../tables.ts'
import { type DrillRun, EVENTS, type EventFigures } from './drill.ts'

type Cell<T> = (from: T) => string | undefined

const EVENT_LINES: Readonly<Record<string, Cell<EventFigures>>> = {
  'unwritable s': ({ unwritableMs }) => secondsText(unwritableMs),
  'unwritable s, lower bound': ({ unwritableWithoutQueueMs }) => secondsText(unwritableWithoutQueueMs),
  'recovered after s': ({ recoveredMs }) => (recoveredMs === null ? undefined : secondsText(recoveredMs)),
  'expired brokers, members': ({ expiredBrokers, expiredMembers }) => `${expiredBrokers}, ${expiredMembers}`,
  'longest turn ms': ({ longestTurnMs }) => (longestTurnMs === null ? undefined : wholeText(longestTurnMs)),
  'peak MB': ({ peakMegabytes }) => wholeText(peakMegabytes),
}

const RUN_LINES: Readonly<Record<string, Cell<DrillRun>>> = {
  'connections, groups': ({ shape }) => `${wholeText(shape.connections)}, ${wholeText(shape.applications)}`,
  'cores of brokers, clients': ({ cores }) => cores && `${cores.brokers.toFixed(1)}, ${cores.clients.toFixed(1)}`,
  'acknowledged records': ({ audit }) => audit && wholeText(audit.acknowledged),
  'lost, repeated': ({ audit }) => audit && `${audit.lost}, ${audit.repeated}`,
  'lost commits': ({ audit }) => audit && `${audit.lostCommits}`,
}

/** Returns the requirements that the run has missed. Times are not among them. */
export function violationsOf({ events, audit, failure }: DrillRun): string[] {
  const counts: [number | undefined, string][] = [
    [audit?.lost, 'acknowledged records lost'],
    [audit?.repeated, 'records repeated or out of order'],
    [audit?.lostCommits, 'acknowledged commits lost'],
    ...Object.entries(events).map(([name, { expiredBrokers }]): [number, string] => [
      expiredBrokers,
      `sessions of healthy brokers lost in "${name}"`,
    ]),
  ]
  return [
    ...(failure === undefined ? [] : [`did not finish: ${failure}`]),
    ...counts.flatMap(([count = 0, what]) => (count === 0 ? [] : [`${what}: ${count}`])),
  ]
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
