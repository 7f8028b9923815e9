/**
 * Shows the latest progress and results of a queue's jobs. They are the newest records of a topic, so the usual ACLs
 * and masks apply.
 */
import { h, type JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { RecordRow } from '../api.ts'
import { fetchRecords, HttpError } from './api-client.ts'
import { addressOf, useConsole } from './console-context.ts'
import { whenVisible } from './data.ts'
import { type Column, table } from './table.ts'

const EVERY_MS = 3_000
const RECORDS_MAX = 200
const JOBS_MAX = 20

/** Renders nothing if the queue stores no results, or if the user may not read them. */
export function JobReports({ queue }: { queue: string }): JSX.Element | null {
  const { t, format } = useConsole()
  const topic = `${queue}.results`
  const [rows, setRows] = useState<readonly RecordRow[]>([])
  useEffect(() => {
    const leaving = new AbortController()
    let cancel = () => {}
    const load = async (): Promise<void> => {
      try {
        setRows(await latestReports(topic, leaving.signal))
      } catch (error) {
        const isRejected = error instanceof HttpError && error.status >= 400 && error.status < 500
        if (isRejected) return setRows([])
      }
      if (!leaving.signal.aborted) cancel = whenVisible(EVERY_MS, load)
    }
    void load()
    return () => {
      leaving.abort()
      cancel()
      setRows([])
    }
  }, [topic])
  if (rows.length === 0) return null
  const columns: Column<RecordRow>[] = [
    { id: 'job', title: t.jobs, phone: 'name', cell: (row) => headerOf(row, 'ottla-job') },
    { id: 'time', title: t.time, phone: 'fact', cell: (row) => format.time(row.timestampMs) },
    { id: 'state', title: t.state, phone: 'end', cell: (row) => headerOf(row, 'ottla-state') },
    { id: 'value', title: t.value, phone: 'fact', kind: 'code', cell: (row) => row.value.text },
  ]
  return h(
    'div',
    { class: 'job-reports' },
    h('h3', null, h('a', { href: addressOf(['topics', topic]) }, topic)),
    table({ label: topic, columns, rows, rowKey: ({ offset }) => String(offset) }),
  )
}

/** Returns the newest record of each job, newest first. */
async function latestReports(topic: string, signal: AbortSignal): Promise<RecordRow[]> {
  const records: RecordRow[] = []
  for await (const lines of fetchRecords(topic, { query: `limit=${RECORDS_MAX}`, cursor: null, signal }))
    records.push(...lines.filter((line) => line.type === 'record'))
  const newest = new Map(records.sort((a, b) => a.offset - b.offset).map((row) => [row.key.text, row]))
  return [...newest.values()].sort((a, b) => b.offset - a.offset).slice(0, JOBS_MAX)
}

function headerOf({ headers }: RecordRow, name: string): string {
  return headers.find((header) => header.name === name)?.value.text ?? ''
}
