/** The dialog that confirms a change. It shows the equivalent command, and stays open with the error if the server rejects the change. */
import { type ComponentChildren, h, type JSX } from 'preact'
import { useState } from 'preact/hooks'
import { HttpError } from './api-client.ts'
import { useConsole } from './console-context.ts'
import { Code, Dialog, Failure } from './parts.ts'

export interface ChangeDialogProps {
  readonly title: string
  /** The label of the confirmation button. */
  readonly action: string
  readonly command: string
  /** Sends the change. Resolves with the notification to show. */
  readonly run: () => Promise<string>
  readonly onClose: () => void
  /** Whether the change destroys records or offsets. */
  readonly loses?: boolean
  /** Whether the confirmation button is enabled. */
  readonly ready?: boolean
  readonly children?: ComponentChildren
}

export function ChangeDialog(props: ChangeDialogProps): JSX.Element {
  const { t, notify } = useConsole()
  const [running, setRunning] = useState(false)
  const [failure, setFailure] = useState<HttpError | null>(null)
  const { ready = true, loses = false, onClose } = props
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault()
    setRunning(true)
    try {
      notify(await props.run())
      onClose()
    } catch (error) {
      setFailure(error instanceof HttpError ? error : new HttpError(String(error), { status: 0, code: null }))
      setRunning(false)
    }
  }
  return h(
    Dialog,
    { title: props.title, onClose },
    h(
      'form',
      { onSubmit: (event: Event) => void submit(event) },
      props.children,
      h('p', { class: 'same' }, t.sameCommand),
      h(Code, { text: props.command, label: t.sameCommand }),
      failure === null ? null : h(Failure, { failure }),
      h(
        'footer',
        null,
        h('button', { type: 'button', onClick: onClose }, t.cancel),
        h('button', { type: 'submit', class: loses ? 'danger' : 'main', disabled: running || !ready }, props.action),
      ),
    ),
  )
}

/** A button that opens a change dialog. On a read-only console, it explains why the change is unavailable. */
export function ChangeButton(props: {
  readonly title: string
  readonly main?: boolean
  readonly quiet?: boolean
  readonly onClick: () => void
}): JSX.Element {
  const { t, cluster } = useConsole()
  const isOff = cluster?.readOnly === true
  return h(
    'button',
    {
      type: 'button',
      class: props.main === true ? 'main' : props.quiet === true ? 'quiet' : '',
      disabled: isOff,
      ...(isOff ? { title: t.readOnlyExplained } : {}),
      onClick: props.onClick,
    },
    props.title,
  )
}
