/** The dialog that creates a topic. */
import { h, type JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { NewTopic } from '../api.ts'
import { fetchJson } from './api-client.ts'
import { ChangeDialog } from './change-dialog.ts'
import { addressOf, useConsole } from './console-context.ts'
import { DAY_MS, ottlaCommand } from './format.ts'
import { Field, inputOf } from './parts.ts'
import { useRefusal } from './permissions.ts'

const RETENTION_DAYS = [1, 7, 30, 365] as const

interface Draft {
  readonly name: string
  readonly partitions: string
  readonly retention: string
}

/** If `stays` is set, the console remains on the current page after the topic is created. */
export function NewTopicDialog({ onClose, stays = false }: { onClose: () => void; stays?: boolean }): JSX.Element {
  const { t, go, format } = useConsole()
  const [draft, setDraft] = useState<Draft>({ name: '', partitions: '', retention: '' })
  const topic = topicOf(draft)
  const refusal = useRefusal({ operation: 'create', on: 'topic', name: topic.name })
  const run = async (): Promise<string> => {
    await fetchJson('topics', { method: 'POST', body: topic })
    if (!stays) go(addressOf(['topics', topic.name]))
    return t.topicCreated(topic.name)
  }
  return h(
    ChangeDialog,
    { title: t.newTopic, action: t.create, command: commandOf(topic), ready: topic.name !== '', refusal, run, onClose },
    h(
      Field,
      { label: t.name },
      h('input', {
        value: draft.name,
        required: true,
        maxLength: 249,
        pattern: '[A-Za-z0-9._\\-]+',
        onInput: (event: Event) => setDraft({ ...draft, name: inputOf(event) }),
      }),
    ),
    h(
      Field,
      { label: t.partitions, hint: t.partitionExplained },
      h('input', {
        type: 'number',
        min: 1,
        max: 10_000,
        value: draft.partitions,
        placeholder: t.brokerDefault,
        onInput: (event: Event) => setDraft({ ...draft, partitions: inputOf(event) }),
      }),
    ),
    h(
      Field,
      { label: t.kept },
      h(
        'select',
        { value: draft.retention, onChange: (event: Event) => setDraft({ ...draft, retention: inputOf(event) }) },
        h('option', { value: '' }, t.brokerDefault),
        RETENTION_DAYS.map((days) =>
          h('option', { key: days, value: String(days * DAY_MS) }, format.span(days * DAY_MS)),
        ),
        h('option', { value: '-1' }, t.forever),
        h('option', { value: 'compact' }, t.lastOfKey),
      ),
    ),
  )
}

function topicOf({ name, partitions, retention }: Draft): NewTopic {
  const setting = retention === 'compact' ? { 'cleanup.policy': 'compact' } : { 'retention.ms': retention }
  return {
    name: name.trim(),
    ...(partitions === '' ? {} : { partitions: Number(partitions) }),
    ...(retention === '' ? {} : { settings: setting as Record<string, string> }),
  }
}

function commandOf({ name, partitions, settings = {} }: NewTopic): string {
  const count = partitions === undefined ? [] : ['--partitions', String(partitions)]
  const config = Object.entries(settings).flatMap(([key, value]) => ['--config', `${key}=${value}`])
  return ottlaCommand('topic create', name || 'NAME', [...count, ...config])
}
