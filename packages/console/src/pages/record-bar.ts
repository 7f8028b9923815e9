/**
 * The toolbar above the records, with controls for start position, partition, search, live view and download. On a
 * phone it opens as a sheet.
 */
import { h, type JSX } from 'preact'
import { useLayoutEffect, useState } from 'preact/hooks'
import type { RecordRow } from '../api.ts'
import { after, LAST_INPUT_TIME, nowMs, rememberedList, rememberList, timeOfInput } from './browser.ts'
import { useConsole } from './console-context.ts'
import { Icon, inputOf, Popup } from './parts.ts'
import { csvOf, jsonLine } from './record-export.ts'
import { PARTS, type Part, type RecordQuery } from './record-query.ts'
import { wholeRecords } from './whole-records.ts'

const SAVING_MS_MAX = 60_000
/** The number of recent searches per topic that are offered as suggestions. */
const SEARCHES_MAX = 8

export interface RecordBarProps {
  readonly topic: string
  /** The number of partitions; 0 while unknown. */
  readonly partitions: number
  readonly query: RecordQuery
  readonly isLive: boolean
  readonly rows: readonly RecordRow[]
  readonly show: (query: RecordQuery, isLive?: boolean) => void
}

export function RecordBar({ topic, partitions, query, isLive, rows, show }: RecordBarProps): JSX.Element {
  const { t } = useConsole()
  const [text, setText] = useState(query.text)
  const [part, setPart] = useState(query.part)
  const [isOpen, setOpen] = useState(false)
  const recent = rememberedList(`searches.${topic}`, 'tab')
  useLayoutEffect(() => {
    setText(query.text)
    setPart(query.part)
  }, [query.text, query.part])
  const find = (event: Event): void => {
    event.preventDefault()
    setOpen(false)
    const searches = [...new Set([text, ...recent])].slice(0, SEARCHES_MAX)
    if (text !== '') rememberList(`searches.${topic}`, searches, 'tab')
    show({ ...query, part, text })
  }
  return h(
    'form',
    { class: 'bar record-bar', role: 'search', onSubmit: find },
    h(
      'div',
      { class: `filters${isOpen ? ' open' : ''}` },
      h(Start, { query, show }),
      h(
        'select',
        {
          'aria-label': t.partition,
          value: query.partition,
          onChange: (event: Event) => show({ ...query, partition: inputOf(event) }),
        },
        h('option', { value: '' }, t.allPartitions),
        Array.from({ length: partitions }, (_, index) =>
          h('option', { key: index, value: String(index) }, t.partitionNumber(index)),
        ),
      ),
      h(
        'select',
        { 'aria-label': t.searchWhere, value: part, onChange: (event: Event) => setPart(inputOf(event) as Part) },
        PARTS.map((one) => h('option', { key: one, value: one }, t.parts[one])),
      ),
    ),
    h(
      'div',
      { class: 'search' },
      h(Icon, { name: 'search' }),
      h('input', {
        type: 'search',
        value: text,
        placeholder: t.partExamples[part],
        'aria-label': t.searchRecords,
        enterkeyhint: 'search',
        list: 'searches',
        ...(part === 'field' ? { pattern: '[^=]+=.*|[^<>]+[<>].+', title: t.fieldForm } : {}),
        onInput: (event: Event) => setText(inputOf(event)),
        // Clicking the input's clear button also resets the search.
        onSearch: (event: Event) => {
          if ((event.currentTarget as HTMLInputElement).value === '' && query.text !== '') show({ ...query, text: '' })
        },
      }),
      h(
        'datalist',
        { id: 'searches' },
        recent.map((one) => h('option', { key: one, value: one })),
      ),
    ),
    h(
      'button',
      { type: 'button', class: 'phone-only', 'aria-expanded': isOpen, onClick: () => setOpen(!isOpen) },
      h(Icon, { name: 'filter', label: t.filters }),
    ),
    h(
      'button',
      {
        type: 'button',
        class: 'toggle',
        'aria-pressed': isLive,
        onClick: () => show({ ...query, from: 'newest' }, !isLive),
      },
      h('i', { class: 'dot', 'aria-hidden': true }),
      t.live,
    ),
    h(Download, { topic, rows }),
  )
}

type StartKind = 'newest' | 'oldest' | 'time' | 'offset'

function Start({ query, show }: Pick<RecordBarProps, 'query' | 'show'>): JSX.Element {
  const { t, format } = useConsole()
  const [given, value = ''] = query.from.split(':') as [StartKind, string?]
  const [kind, setKind] = useState<StartKind>(given)
  useLayoutEffect(() => setKind(given), [given])
  const time = useTyped(given === 'time' ? format.time(Number(value)).slice(0, 19).replace(' ', 'T') : '')
  const offset = useTyped(given === 'offset' ? value : '')
  const choose = (next: StartKind): void => {
    setKind(next)
    if (next === 'newest' || next === 'oldest') show({ ...query, from: next })
  }
  const chooseTime = (text: string): void => {
    const ms = timeOfInput(text, format.isUtc)
    if (ms !== null) show({ ...query, from: `time:${ms}` })
  }
  return h(
    'span',
    { class: 'start' },
    h(
      'select',
      { 'aria-label': t.startAt, value: kind, onChange: (event: Event) => choose(inputOf(event) as StartKind) },
      (['newest', 'oldest', 'time', 'offset'] as const).map((one) =>
        h('option', { key: one, value: one }, t.starts[one]),
      ),
    ),
    kind === 'time'
      ? h('input', {
          type: 'datetime-local',
          step: 1,
          max: LAST_INPUT_TIME,
          'aria-label': t.starts.time,
          ...time,
          onChange: (event: Event) => chooseTime(inputOf(event)),
        })
      : null,
    kind === 'time' ? h('small', null, format.zone(nowMs())) : null,
    kind === 'offset'
      ? h('input', {
          type: 'number',
          min: 0,
          max: Number.MAX_SAFE_INTEGER,
          'aria-label': t.starts.offset,
          placeholder: '0',
          ...offset,
          onChange: (event: Event) => show({ ...query, from: `offset:${inputOf(event) || 0}` }),
        })
      : null,
  )
}

/**
 * Returns props for an input that shows `given` until the user edits it. The edited text is preserved across
 * re-renders.
 */
function useTyped(given: string): { value: string; onInput: (event: Event) => void } {
  const [value, setValue] = useState(given)
  useLayoutEffect(() => setValue(given), [given])
  return { value, onInput: (event) => setValue(inputOf(event)) }
}

/** Saves the search results. Records that are truncated in the list are fetched in full first. */
function Download({ topic, rows }: { topic: string; rows: readonly RecordRow[] }): JSX.Element {
  const { t, format, notify } = useConsole()
  const save = async (form: 'jsonl' | 'csv'): Promise<void> => {
    notify(t.preparing)
    try {
      const whole = await wholeRecords(topic, rows)
      const timeOf = ({ timestampMs }: RecordRow): string => `${format.time(timestampMs)} ${format.zone(timestampMs)}`
      const text = form === 'csv' ? csvOf(whole, timeOf) : whole.map((row) => jsonLine(topic, row)).join('')
      saveFile(`${topic}.${form}`, text)
      const leftOut = rows.length - whole.length
      notify([t.saved(whole.length), leftOut === 0 ? '' : t.leftOut(leftOut)].join(' '))
    } catch (error) {
      notify((error as Error).message || t.noResponse)
    }
  }
  const isEmpty = rows.length === 0
  return h(
    Popup,
    { title: t.download, icon: 'save' },
    h('button', { type: 'button', class: 'quiet', disabled: isEmpty, onClick: () => void save('jsonl') }, t.jsonLines),
    h('button', { type: 'button', class: 'quiet', disabled: isEmpty, onClick: () => void save('csv') }, 'CSV'),
  )
}

function saveFile(name: string, text: string): void {
  const url = URL.createObjectURL(new Blob([text]))
  const link = Object.assign(document.createElement('a'), { href: url, download: name })
  link.click()
  // Revoke the URL only after a delay, because the browser reads the blob after the click.
  after(SAVING_MS_MAX, () => URL.revokeObjectURL(url))
}
