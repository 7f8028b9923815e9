/** The Brokers pages, which show the brokers, their problems and their settings. */
import { h, type JSX } from 'preact'
import type { BrokerSummary } from '../api.ts'
import { addressOf, apiPath, useConsole } from './console-context.ts'
import { Icon, Status, Waiting } from './parts.ts'
import { missingBrokers, problemText, unresponsiveBrokers } from './problem-text.ts'
import { SettingsList } from './settings.ts'
import { table } from './table.ts'
import { usePageTitle } from './title.ts'

const DISK_SHARE_LOW = 0.15

/** A row of the brokers table. For an unreachable broker, only the id is known. */
type BrokerRow = Omit<BrokerSummary, 'replicas'> & { readonly replicas: number | null }

const UNKNOWN = { address: '–', rack: null, leaders: 0, replicas: null, logBytes: null, disks: [] }

export function BrokersPage(): JSX.Element {
  const { t, format, cluster } = useConsole()
  usePageTitle(t.brokers)
  if (cluster === null) return h(Waiting, { failure: null, retry: () => {} })
  const missing = missingBrokers(cluster).map((id): BrokerRow => ({ ...UNKNOWN, id, problem: t.brokerMissing }))
  const rows: BrokerRow[] = [...cluster.brokers, ...missing].toSorted((a, b) => a.id - b.id)
  const hasRacks = cluster.brokers.some(({ rack }) => rack !== null)
  const problems = cluster.problems.filter(({ page }) => page !== null && page !== '/brokers')
  return h(
    'div',
    { class: 'page' },
    h('header', { class: 'title' }, h('h1', null, t.brokers, h('span', { class: 'count' }, format.count(rows.length)))),
    table<BrokerRow>({
      label: t.brokers,
      rows,
      rowKey: ({ id }) => String(id),
      href: ({ id }) => addressOf(['brokers', String(id)]),
      columns: [
        {
          id: 'id',
          title: t.broker,
          width: '6rem',
          phone: 'name',
          cell: ({ id }) => t.brokerNumber(id),
          order: ({ id }) => id,
        },
        { id: 'state', title: t.state, width: '8rem', phone: 'end', cell: (broker) => h(BrokerState, { broker }) },
        { id: 'address', title: t.address, cell: ({ address }) => address },
        ...(hasRacks
          ? [
              {
                id: 'rack',
                title: t.rack,
                hint: t.rackExplained,
                width: '5.5rem',
                cell: ({ rack }: BrokerRow) => rack ?? '–',
              },
            ]
          : []),
        {
          id: 'leaders',
          title: t.leads,
          hint: t.leaderExplained,
          width: '5rem',
          kind: 'number',
          cell: ({ leaders }) => format.count(leaders),
          order: ({ leaders }) => leaders,
        },
        {
          id: 'replicas',
          title: t.replicas,
          hint: t.replicasExplained,
          width: '6rem',
          kind: 'number',
          cell: ({ replicas }) => format.count(replicas),
          order: ({ replicas }) => replicas ?? -1,
        },
        {
          id: 'size',
          title: t.size,
          width: '6.5rem',
          kind: 'number',
          cell: ({ logBytes }) => format.bytes(logBytes),
          order: ({ logBytes }) => logBytes ?? 0,
        },
        { id: 'disk', title: t.diskFree, width: '10.5rem', phone: 'fact', cell: ({ disks }) => h(Disks, { disks }) },
      ],
    }),
    problems.length === 0 ? null : h('h2', null, t.unhealthyPartitions),
    problems.length === 0
      ? null
      : h(
          'ul',
          { class: 'troubles' },
          problems.map((problem) => {
            const { message, advice } = problemText(problem, t)
            const href = problem.page!.replace(/^\//, '')
            return h('li', { key: message }, h('a', { href }, message), h('span', null, advice))
          }),
        ),
  )
}

function BrokerState({ broker }: { broker: Pick<BrokerSummary, 'id' | 'problem'> }): JSX.Element {
  const { t, cluster } = useConsole()
  const { id, problem } = broker
  if (cluster !== null && unresponsiveBrokers(cluster).includes(id)) return h(Status, { level: 'bad' }, t.brokerMissing)
  if (problem !== null) return h(Status, { level: 'bad' }, problem)
  return h(
    Status,
    { level: 'good' },
    cluster?.controllerId === id ? h('span', { title: t.controllerExplained }, t.controller) : t.running,
  )
}

function Disks({ disks }: Pick<BrokerSummary, 'disks'>): JSX.Element {
  const { t, format } = useConsole()
  const fullest = disks.toSorted((a, b) => a.freeBytes / a.totalBytes - b.freeBytes / b.totalBytes)[0]
  if (fullest === undefined) return h('span', { class: 'nothing' }, '–')
  const { path, freeBytes, totalBytes } = fullest
  const share = freeBytes / totalBytes
  return h(
    'span',
    { class: 'disk', title: path },
    h('meter', { min: 0, max: 1, low: DISK_SHARE_LOW, value: 1 - share, 'aria-label': t.diskUsed }),
    share < DISK_SHARE_LOW ? h(Icon, { name: 'bad', label: t.diskLow }) : null,
    format.bytes(freeBytes),
  )
}

export function BrokerPage({ id }: { id: string }): JSX.Element {
  const { t, cluster } = useConsole()
  const broker = cluster?.brokers.find((one) => String(one.id) === id)
  const title = t.brokerNumber(id)
  usePageTitle(title)
  return h(
    'div',
    { class: 'page' },
    h('header', { class: 'title' }, h('h1', null, h('a', { class: 'up', href: 'brokers' }, t.brokers), title)),
    broker === undefined
      ? null
      : h(
          'dl',
          { class: 'facts' },
          h('div', null, h('dt', null, t.address), h('dd', null, broker.address)),
          h('div', null, h('dt', null, t.state), h('dd', null, h(BrokerState, { broker }))),
        ),
    h(SettingsList, {
      path: apiPath('brokers', id, 'settings'),
      command: (change) => `ottla broker alter ${id} ${change}`,
    }),
  )
}
