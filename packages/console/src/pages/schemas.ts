/** The Schemas pages: the subjects of the registry, and the versions of one subject with their differences. */
import { type ComponentChildren, h, type JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import type { SchemaVersion, SubjectDetail, SubjectEntry } from '../api.ts'
import { addressOf, apiPath, useConsole } from './console-context.ts'
import { useData } from './data.ts'
import { Code, Copy, Field, inputOf, Waiting } from './parts.ts'
import { type DiffLine, diffLines, schemaLines } from './schema-diff.ts'
import { table } from './table.ts'
import { usePageTitle } from './title.ts'

const SUBJECTS_EVERY_MS = 15_000
const LINES_MAX = 20_000
const TAGS = { same: 'span', added: 'ins', removed: 'del' } as const
const TYPE_NAMES = new Map([
  ['AVRO', 'Avro'],
  ['JSON', 'JSON Schema'],
  ['PROTOBUF', 'Protobuf'],
])

export function SubjectsPage(): JSX.Element {
  const { t, format, route, go } = useConsole()
  const { data: subjects, failure, reload } = useData<readonly SubjectEntry[]>('subjects', SUBJECTS_EVERY_MS)
  const filter = route.query.get('filter') ?? ''
  usePageTitle(t.schemas)
  const rows = useMemo(
    () => (subjects ?? []).filter(({ name }) => name.toLowerCase().includes(filter.toLowerCase())),
    [subjects, filter],
  )
  const count = subjects === null ? null : h('span', { class: 'count' }, format.count(rows.length))
  const page = (...parts: ComponentChildren[]): JSX.Element =>
    h('div', { class: 'page' }, h('header', { class: 'title' }, h('h1', null, t.schemas, count)), ...parts)
  if (subjects === null) return page(h(Waiting, { failure, retry: reload }))
  if (subjects.length === 0)
    return page(
      h('p', { class: 'by-command' }, t.noSubjects),
      h(Code, { text: 'ottla schema register orders-value order.avsc' }),
    )
  return page(
    h(
      'div',
      { class: 'bar' },
      h('input', {
        ...{ type: 'search', value: filter, placeholder: t.filterSubjects, 'aria-label': t.filterSubjects },
        onInput: (event: Event) => go(addressOf(['schemas'], { filter: inputOf(event) }), { replace: true }),
      }),
    ),
    table<SubjectEntry>({
      label: t.schemas,
      rows,
      rowKey: ({ name }) => name,
      href: ({ name }) => addressOf(['schemas', name]),
      empty: t.noSubjectLike(filter),
      columns: [
        { id: 'name', title: t.subject, phone: 'name', cell: ({ name }) => name, order: ({ name }) => name },
        {
          id: 'topic',
          title: t.topic,
          phone: 'fact',
          cell: ({ topic }) => topic ?? h('span', { class: 'nothing' }, '–'),
        },
      ],
    }),
  )
}

export function SubjectPage({ name }: { name: string }): JSX.Element {
  const { data: subject, failure, reload } = useData<SubjectDetail>(apiPath('subjects', name), SUBJECTS_EVERY_MS)
  usePageTitle(name)
  return h(
    'div',
    { class: 'page' },
    h('header', { class: 'title' }, h('h1', null, name), h(Copy, { text: name })),
    subject === null ? h(Waiting, { failure, retry: reload }) : h(Versions, { subject }),
  )
}

/** By default, the latest version is compared with the one before it. `compare=0` shows a version without a diff. */
function Versions({ subject }: { subject: SubjectDetail }): JSX.Element {
  const { t, route, go } = useConsole()
  const { name, versions } = subject
  const version = Number(route.query.get('version') ?? versions.at(-1))
  const compare = Number(route.query.get('compare') ?? versions.findLast((one) => one < version) ?? 0)
  const shown = useData<SchemaVersion>(apiPath('subjects', name, 'versions', version))
  const base = useData<SchemaVersion>(compare === 0 ? null : apiPath('subjects', name, 'versions', compare))
  const select = (
    label: string,
    value: number,
    choices: readonly number[],
    queryOf: (value: string) => Record<string, string>,
  ) =>
    h(
      Field,
      { label },
      h(
        'select',
        {
          value,
          onChange: (event: Event) => go(addressOf(['schemas', name], queryOf(inputOf(event))), { replace: true }),
        },
        choices.map((one) => h('option', { key: one, value: one }, one === 0 ? t.noComparison : one)),
      ),
    )
  const newestFirst = versions.toReversed()
  const others = [0, ...newestFirst.filter((one) => one !== version)]
  const pending = shown.data === null ? shown : compare !== 0 && base.data === null ? base : null
  return h(
    'div',
    null,
    h(Summary, { subject, shown: shown.data }),
    h(
      'div',
      { class: 'bar schema-bar' },
      select(t.schemaVersion, version, newestFirst, (one) => ({ version: one })),
      select(t.compareWith, compare, others, (one) => ({ version: String(version), compare: one })),
    ),
    pending === null
      ? h(SchemaText, { shown: shown.data!, base: base.data })
      : h(Waiting, { failure: pending.failure, retry: pending.reload }),
  )
}

function Summary({
  subject: { topic, compatibility },
  shown,
}: {
  subject: SubjectDetail
  shown: SchemaVersion | null
}): JSX.Element {
  const { t } = useConsole()
  const fact = (title: string, value: ComponentChildren): JSX.Element | null =>
    value == null ? null : h('div', null, h('dt', null, title), h('dd', null, value))
  const references = (shown?.references ?? []).map(({ subject, version }, index) => [
    index === 0 ? '' : ', ',
    h('a', { href: addressOf(['schemas', subject], { version: String(version) }) }, `${subject} (${version})`),
  ])
  return h(
    'dl',
    { class: 'facts' },
    fact(t.schemaType, shown && (TYPE_NAMES.get(shown.type) ?? shown.type)),
    fact(t.schemaId, shown?.id),
    fact(t.compatibility, compatibility),
    fact(t.topic, topic && h('a', { href: addressOf(['topics', topic]) }, topic)),
    fact(t.schemaReferences, references.length === 0 ? null : references),
  )
}

function SchemaText({ shown, base }: { shown: SchemaVersion; base: SchemaVersion | null }): JSX.Element {
  const { t, format } = useConsole()
  const lines = useMemo(() => diffLines(schemaLines(base ?? shown), schemaLines(shown)), [shown, base])
  const count = (wanted: DiffLine['change']): number => lines.filter(({ change }) => change === wanted).length
  return h(
    'div',
    null,
    base === null ? null : h('p', { class: 'dim', role: 'status' }, t.changedLines(count('added'), count('removed'))),
    h(
      'div',
      { class: 'code schema-text' },
      h(
        'pre',
        { tabIndex: 0 },
        lines.slice(0, LINES_MAX).map(({ change, text }) => h(TAGS[change], null, `${text}\n`)),
      ),
      h(Copy, { text: shown.schema, title: t.copySchema }),
    ),
    lines.length <= LINES_MAX ? null : h('p', { class: 'dim' }, t.linesOmitted(format.count(lines.length - LINES_MAX))),
  )
}
