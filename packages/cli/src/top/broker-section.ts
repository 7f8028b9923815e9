/**
 * The table of brokers. If a host has several brokers, each host has a row with its totals, followed by its brokers.
 */
import type { BrokerSummary, HostSummary } from '@ottla/insight/views'
import { bytesText, countOf, countText } from '../output/output.ts'
import { type Column, type Row, type Section, textOrDash, UNKNOWN, WIDE } from './page.ts'
import type { ClusterStats } from './readings.ts'
import type { Span } from './styled-text.ts'

type Figures = Pick<BrokerSummary, 'leaders' | 'replicas' | 'logBytes' | 'disks' | 'utilization' | 'traffic'>

/** From this utilization on, a broker has little room for a peak or for the partitions of a failed broker. */
const BUSY_SHARE_HIGH = 0.8
const WIDER = 120
const FIGURE_COLUMNS: readonly Column[] = [
  { title: 'RACK', width: 12, from: WIDE },
  { title: 'BUSY', width: 4, toTheRight: true },
  { title: 'LEADS', width: 7, toTheRight: true },
  { title: 'REPLICAS', width: 8, toTheRight: true, from: WIDE },
  { title: 'SIZE', width: 10, toTheRight: true },
  { title: 'DISK FREE', width: 10, toTheRight: true },
  { title: 'TRAFFIC', width: 12, toTheRight: true, from: WIDE },
  { title: 'REQUESTS', width: 8, toTheRight: true, from: WIDER },
]
const EMPTY = 'No brokers found.'

/** The overview has few lines, so it omits the brokers below each host. */
export function brokerSection(cluster: ClusterStats, page: 'overview' | 'brokers'): Section {
  if (cluster.hosts.length === 0) {
    const columns = [{ title: 'BROKER', width: 6, toTheRight: true }, { title: 'ADDRESS', width: 0 }, ...FIGURE_COLUMNS]
    return { columns, rows: cluster.brokers.map((broker) => brokerRow(broker, cluster)), empty: EMPTY }
  }
  const rows = cluster.hosts.flatMap((host) => [
    hostRow(host, cluster),
    ...(page === 'overview' ? [] : host.brokers.map((id) => hostedRow(id, { host, cluster }))),
  ])
  const title = page === 'overview' ? 'HOST' : 'HOST AND BROKER'
  return { columns: [{ title, width: 0 }, ...FIGURE_COLUMNS], rows, empty: EMPTY }
}

function brokerRow(broker: BrokerSummary, cluster: ClusterStats): Row {
  return {
    key: `broker ${broker.id}`,
    name: `${broker.id} ${broker.address}`,
    cells: () => [String(broker.id), addressText(broker, cluster), broker.rack ?? UNKNOWN, ...figureCells(broker)],
    opens: null,
  }
}

function hostRow(host: HostSummary, { brokers }: ClusterStats): Row {
  const racks = new Set(brokers.flatMap(({ id, rack }) => (host.brokers.includes(id) ? (rack ?? []) : [])))
  return {
    key: `host ${host.name}`,
    name: host.name,
    cells: () => [hostSpan(host), [...racks].join(', ') || UNKNOWN, ...figureCells(host)],
    opens: null,
  }
}

function hostSpan({ name, brokers, down }: HostSummary): Span {
  const all = countOf(brokers.length, 'broker')
  if (down.length === 0) return { text: `${name}: ${all}`, style: 'strong' }
  if (down.length === brokers.length) return { text: `${name}: DOWN, ${all}`, style: 'bad' }
  return { text: `${name}: ${down.length} of ${all} down`, style: 'warning' }
}

function hostedRow(id: number, { host, cluster }: { host: HostSummary; cluster: ClusterStats }): Row {
  const broker = host.down.includes(id) ? undefined : cluster.brokers.find((one) => one.id === id)
  return {
    key: `broker ${id}`,
    name: `${id} ${broker?.address ?? ''} ${host.name}`,
    cells: () =>
      broker === undefined
        ? [{ text: `  ${id}  down`, style: 'bad' }, ...FIGURE_COLUMNS.map(() => UNKNOWN)]
        : [`  ${id}  ${addressText(broker, cluster)}`, broker.rack ?? UNKNOWN, ...figureCells(broker)],
    opens: null,
  }
}

function addressText({ id, address }: BrokerSummary, { controllerId, problems }: ClusterStats): string {
  const silent = problems.find(({ code }) => code === 'brokers-silent')?.values.broker?.split(', ')
  if (silent?.includes(String(id)) === true) return `${address} (not responding)`
  return id === controllerId ? `${address} (controller)` : address
}

function figureCells({ utilization, traffic, leaders, replicas, logBytes, disks }: Figures): (string | Span)[] {
  const fullest = disks.toSorted((a, b) => a.freeBytes / a.totalBytes - b.freeBytes / b.totalBytes)[0]
  const sizes = [textOrDash(logBytes, bytesText), textOrDash(fullest?.freeBytes ?? null, bytesText)]
  const rates = traffic && [`${bytesText(traffic.bytesPerSecond)}/s`, `${countText(traffic.requestsPerSecond)}/s`]
  return [busySpan(utilization), countText(leaders), countText(replicas), ...sizes, ...(rates ?? [UNKNOWN, UNKNOWN])]
}

function busySpan(utilization: number | null): Span {
  if (utilization === null) return { text: UNKNOWN, style: 'plain' }
  return { text: `${Math.round(100 * utilization)}%`, style: utilization < BUSY_SHARE_HIGH ? 'plain' : 'warning' }
}
