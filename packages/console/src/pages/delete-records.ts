/**
 * The dialog that deletes the old records of a topic to free disk space. The server computes a plan, which the user
 * previews first.
 */
import { h, type JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { DeletionPlan } from '../api.ts'
import { fetchJson } from './api-client.ts'
import { isoTime, LAST_INPUT_TIME, nowMs, timeOfInput } from './browser.ts'
import { ChangeDialog } from './change-dialog.ts'
import { apiPath, useConsole } from './console-context.ts'
import { useData } from './data.ts'
import { DAY_MS, ottlaCommand } from './format.ts'
import { Caution, Failure, Field, inputOf } from './parts.ts'
import { useDenial } from './permissions.ts'

interface DeleteRecordsDialogProps {
  readonly topic: string
  readonly id: string | undefined
  readonly onClose: () => void
  readonly onDone: () => void
}

export function DeleteRecordsDialog({ topic, id, onClose, onDone }: DeleteRecordsDialogProps): JSX.Element {
  const { t, format } = useConsole()
  // The page keeps polling, and would pass the id of a recreated topic.
  const [topicId] = useState(id)
  const [time, setTime] = useState(() =>
    format
      .time(nowMs() - DAY_MS)
      .slice(0, 16)
      .replace(' ', 'T'),
  )
  const beforeMs = timeOfInput(time, format.isUtc)
  const path = beforeMs === null ? null : `${apiPath('topics', topic, 'deletions')}?before=${beforeMs}`
  const { data: plan, failure } = useData<DeletionPlan>(path)
  const denial = useDenial({ operation: 'describeConfigs', on: 'topic', name: topic })
  const count = (plan ?? []).reduce((sum, { start, before }) => sum + before - start, 0)
  const deletesAll = plan?.every(({ before, end }) => before === end) === true
  const warning = deletesAll ? [t.deletesAll] : []
  const run = async (): Promise<string> => {
    await fetchJson(apiPath('topics', topic, 'deletions'), { method: 'POST', body: { plan, topicId } })
    onDone()
    return t.recordsDeleted(format.count(count))
  }
  // The command has no confirmation, so it rejects a time in the future.
  const before = beforeMs === null ? '…' : deletesAll && beforeMs > nowMs() ? 'end' : isoTime(beforeMs)
  return h(
    ChangeDialog,
    {
      title: t.deleteOldRecords,
      action: t.deleteTopic,
      command: ottlaCommand('topic delete-records', topic, ['--before', before]),
      destroys:
        count === 0 ? undefined : { what: [t.willDelete(format.count(count)), ...warning].join(' '), name: topic },
      ready: count > 0,
      run,
      onClose,
    },
    h('p', null, t.deleteOldExplained),
    h(
      Field,
      { label: `${t.olderThan} (${format.zone(nowMs())})` },
      h('input', {
        type: 'datetime-local',
        step: 60,
        max: LAST_INPUT_TIME,
        value: time,
        required: true,
        onInput: (event: Event) => setTime(inputOf(event)),
      }),
    ),
    failure === null ? null : h(Failure, { failure }),
    count === 0 || denial === null ? null : h(Caution, {}, t.deletionUnchecked, ' ', denial),
    plan === null || count > 0 ? null : h('p', null, t.willDelete(format.count(0))),
  )
}
