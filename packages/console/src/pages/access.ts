/** The Access page, which lists ACLs, users and quotas. It is read-only, and shows the commands that change them. */
import { type ComponentChildren, h, type JSX } from 'preact'
import type { AclEntry, QuotaEntry, UserEntry } from '../api.ts'
import { addressOf, useConsole } from './console-context.ts'
import { useData } from './data.ts'
import { Code, Status, Tabs, Waiting } from './parts.ts'
import { type Column, table } from './table.ts'
import { usePageTitle } from './title.ts'

export function AccessPage(): JSX.Element {
  const { t, route, cluster } = useConsole()
  const tab = route.query.get('tab') ?? 'acls'
  usePageTitle(t.access)
  const items = [
    { id: 'acls', title: t.acls, href: 'access' },
    { id: 'users', title: t.users, href: addressOf(['access'], { tab: 'users' }) },
    { id: 'quotas', title: t.quotas, href: addressOf(['access'], { tab: 'quotas' }) },
  ]
  return h(
    'div',
    { class: 'page' },
    h('header', { class: 'title' }, h('h1', null, t.access)),
    cluster === null ? null : h('p', { class: 'dim' }, cluster.user === null ? t.noLogin : t.loggedInAs(cluster.user)),
    h(Tabs, { label: t.access, items, current: tab }),
    tab === 'users' ? h(Users, {}) : tab === 'quotas' ? h(Quotas, {}) : h(Acls, {}),
  )
}

function Acls(): JSX.Element {
  const { t } = useConsole()
  const { data, failure, reload } = useData<readonly AclEntry[]>('acls')
  if (failure?.code === 'SECURITY_DISABLED') return h('p', { class: 'empty' }, t.noAuthorizer)
  if (data === null) return h(Waiting, { failure, retry: reload })
  const resource = ({ resourceType, resourceName, prefixed }: AclEntry): JSX.Element =>
    h(
      'span',
      null,
      h('span', { class: 'dim' }, `${resourceType.toLowerCase()} `),
      resourceName,
      prefixed ? h('span', { class: 'dim', title: t.prefixExplained }, '…') : null,
    )
  return h(
    Section,
    { command: 'ottla acl add User:alice --allow read --topic orders --group billing' },
    table<AclEntry>({
      label: t.acls,
      rows: data,
      rowKey: (entry) => JSON.stringify(entry),
      empty: t.noAcls,
      columns: [
        {
          id: 'principal',
          title: t.principal,
          phone: 'name',
          cell: ({ principal }) => principal,
          order: ({ principal }) => principal,
        },
        {
          id: 'allow',
          title: t.allowed,
          width: '8rem',
          phone: 'end',
          cell: ({ allow }) => h(Status, { level: allow ? 'good' : 'bad' }, allow ? t.allow : t.deny),
        },
        {
          id: 'operation',
          title: t.operation,
          width: '11rem',
          phone: 'fact',
          cell: ({ operation }) => operation.toLowerCase(),
          order: ({ operation }) => operation,
        },
        { id: 'resource', title: t.resource, phone: 'fact', cell: resource, order: ({ resourceName }) => resourceName },
        { id: 'host', title: t.host, width: '10rem', cell: ({ host }) => (host === '*' ? t.everywhere : host) },
      ],
    }),
  )
}

function Users(): JSX.Element {
  const { t } = useConsole()
  const { data, failure, reload } = useData<readonly UserEntry[]>('users')
  if (data === null) return h(Waiting, { failure, retry: reload })
  return h(
    Section,
    { command: 'ottla user set alice < password.txt' },
    table<UserEntry>({
      label: t.users,
      rows: data,
      rowKey: ({ name }) => name,
      empty: t.noUsers,
      columns: [
        { id: 'name', title: t.name, phone: 'name', cell: ({ name }) => name, order: ({ name }) => name },
        { id: 'mechanisms', title: t.mechanisms, phone: 'fact', cell: ({ mechanisms }) => mechanisms.join(', ') },
      ],
    }),
  )
}

function Quotas(): JSX.Element {
  const { t, format } = useConsole()
  const { data, failure, reload } = useData<readonly QuotaEntry[]>('quotas')
  if (data === null) return h(Waiting, { failure, retry: reload })
  const inSecond = (value: number): string => `${format.rate(value)}/s`
  const limits = [
    { name: 'producer_byte_rate', title: t.mayProduce, text: (value: number) => `${format.bytes(value)}/s` },
    { name: 'consumer_byte_rate', title: t.mayFetch, text: (value: number) => `${format.bytes(value)}/s` },
    { name: 'request_percentage', title: t.mayCompute, text: (value: number) => `${format.count(value)} %` },
    { name: 'controller_mutation_rate', title: t.mayCreate, hint: t.mayCreateExplained, text: inSecond },
    { name: 'connection_creation_rate', title: t.mayConnect, hint: t.mayConnectExplained, text: inSecond },
  ].filter(({ name }) => data.some((quota) => quota.limits[name] !== undefined))
  const entityOf = ({ names }: QuotaEntry): string =>
    t.limitedNames
      .filter(({ type }) => names[type] !== undefined)
      .map(({ type, one, others }) => (names[type] === null ? others : `${one} ${names[type]}`))
      .join(', ')
  return h(
    Section,
    { command: 'ottla quota set --client-id reports --fetch 10MB' },
    table<QuotaEntry>({
      label: t.quotas,
      rows: data,
      rowKey: ({ entity }) => entity,
      empty: t.noQuotas,
      columns: [
        { id: 'entity', title: t.limited, phone: 'name', cell: entityOf, order: entityOf },
        ...limits.map(({ name, text, ...column }): Column<QuotaEntry> => {
          const cell = ({ limits: { [name]: value } }: QuotaEntry) =>
            value === undefined ? h('span', { class: 'nothing' }, '–') : text(value)
          return { ...column, id: name, width: '10rem', kind: 'number', phone: 'fact', cell }
        }),
      ],
    }),
  )
}

function Section({ command, children }: { command: string; children?: ComponentChildren }): JSX.Element {
  const { t } = useConsole()
  return h('div', null, children, h('p', { class: 'by-command' }, t.changedByCommand), h(Code, { text: command }))
}
