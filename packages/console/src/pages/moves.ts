/** Shows the partition reassignments in progress and their throttle, and ends them. */
import { h, type JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { MoveInProgress, MovesCancellation, PartitionMove, RunningMoves } from '../api.ts'
import { fetchJson, type HttpError } from './api-client.ts'
import { remember, remembered } from './browser.ts'
import { ChangeButton, ChangeDialog } from './change-dialog.ts'
import { useConsole } from './console-context.ts'
import { type Loaded, useData } from './data.ts'
import { Caution, Failure, fact, failureText, Status } from './parts.ts'
import { type Need, useRefusal } from './permissions.ts'
import { type Column, table } from './table.ts'
import type { Texts } from './texts-en.ts'

const MOVES_EVERY_MS = 2_000
const NOTICE_EVERY_MS = 30_000

export const TO_MOVE: Need = { operation: 'alter', on: 'cluster', kind: 'moves' }
export const TO_THROTTLE: Need = { operation: 'alterConfigs', on: 'cluster' }

/** Lets this tab finish the moves when it sees them end. */
export function finishInThisTab(): void {
  remember('moves', 'started', 'tab')
}

/** Only a user who may describe the cluster sees the sizes of its brokers, and its moves. */
export function useSeesMoves(): boolean {
  return useConsole().cluster?.brokers.some(({ logBytes }) => logBytes !== null) === true
}

/** The section of the Brokers page. */
export function Moves(): JSX.Element | null {
  const { t } = useConsole()
  const loaded = useData<RunningMoves>(useSeesMoves() ? 'moves' : null, MOVES_EVERY_MS)
  const { data, failure, reload } = loaded
  const [open, setOpen] = useState<'cancel' | 'finish' | null>(null)
  const cancelRefusal = useRefusal(TO_MOVE)
  const finishRefusal = useRefusal(TO_MOVE, TO_THROTTLE)
  useFinishing(loaded)
  const dialog = { onClose: () => setOpen(null), onDone: reload }
  const isMoving = data !== null && data.moves.length > 0
  const isLeft = isThrottleLeft(data)
  if (
    !isMoving &&
    !isLeft &&
    data?.failure === undefined &&
    data?.balancer === undefined &&
    failure === null &&
    open === null
  )
    return data?.throttle === null ? h('p', { class: 'dim note' }, t.throttleUnknown) : null
  return h(
    'section',
    { class: 'moves' },
    h(
      'header',
      { class: 'title' },
      h('h2', null, t.reassignments),
      isMoving
        ? h(ChangeButton, { title: t.cancelMoves, refusal: cancelRefusal, onClick: () => setOpen('cancel') })
        : null,
      isLeft
        ? h(ChangeButton, { title: t.removeThrottle, refusal: finishRefusal, onClick: () => setOpen('finish') })
        : null,
    ),
    failure === null ? null : h(Failure, { failure }),
    data?.balancer === undefined ? null : h(BalancerState, data.balancer),
    data?.failure === undefined ? null : h(Caution, {}, t.planFailed, ' ', data.failure),
    isLeft ? h(Caution, {}, t.throttleLeft) : null,
    isMoving ? h(Progress, data!) : null,
    open === 'cancel' ? h(CancelDialog, dialog) : null,
    open === 'finish' ? h(FinishDialog, { ...dialog, title: t.removeThrottle }) : null,
  )
}

/** The line of the Overview page, so that nobody has to open the Brokers page to learn of a forgotten throttle. */
export function MovesNotice(): JSX.Element | null {
  const { t } = useConsole()
  const { data } = useData<RunningMoves>(useSeesMoves() ? 'moves' : null, NOTICE_EVERY_MS)
  const link = h('a', { href: 'brokers' }, t.look)
  if (data?.balancer?.state === 'blocked') return h(Caution, {}, t.balancerStates.blocked, ' ', link)
  if (isThrottleLeft(data)) return h(Caution, {}, t.throttleLeft, ' ', link)
  if (data === null || data.moves.length === 0) return null
  return h('p', { class: 'note' }, t.movesRunning(data.moves.length), ' ', link)
}

function BalancerState({ state, message, pendingMoves, pendingBytes }: RunningMoves['balancer'] & {}): JSX.Element {
  const { t, format } = useConsole()
  const pending = pendingMoves === 0 ? '' : ` (${t.planSummary(pendingMoves, format.bytes(pendingBytes))})`
  const text = `${t.balancerStates[state]} ${message}${pending}`
  return state === 'blocked' ? h(Caution, {}, text) : h('p', { class: 'note' }, text)
}

/** A balancer that is moving removes its throttle itself. */
function isThrottleLeft(data: RunningMoves | null): boolean {
  return data?.moves.length === 0 && data.throttle?.removable === true && data.balancer?.state !== 'moving'
}

function useFinishing({ data, atMs, reload }: Loaded<RunningMoves>): void {
  const { t, notify } = useConsole()
  // A response without a time is from an earlier visit, and may predate the moves.
  const haveEnded = atMs !== null && data?.moves.length === 0
  useEffect(() => {
    if (!haveEnded || remembered('moves', 'tab') === null) return
    remember('moves', null, 'tab')
    void fetchJson('moves/finish', { method: 'POST' })
      .then(
        () => notify(t.movesEnded),
        (failure: HttpError) => notify(failureText(failure, t)),
      )
      .finally(reload)
  }, [haveEnded])
}

function Progress({ moves, throttle }: RunningMoves): JSX.Element {
  const { t, format } = useConsole()
  const left = moves.map(({ bytes, copiedBytes }) =>
    bytes === null || copiedBytes === null ? null : bytes - copiedBytes,
  )
  const leftBytes = left.reduce<number>((sum, bytes) => sum + (bytes ?? 0), 0)
  const rate = throttle?.bytesPerSecond
  const copied = ({ bytes, copiedBytes, waitingFor }: MoveInProgress): JSX.Element => {
    if (waitingFor.length > 0) return h(Status, { level: 'bad' }, t.waitsForBrokers(waitingFor.join(', ')))
    if (bytes === null || copiedBytes === null) return h(Status, { level: 'warning' }, t.unknown)
    return h(
      'span',
      { class: 'copied' },
      h('progress', { max: Math.max(1, bytes), value: copiedBytes, 'aria-label': t.copiedSoFar }),
      `${format.bytes(copiedBytes)} / ${format.bytes(bytes)}`,
    )
  }
  return h(
    'div',
    null,
    h(
      'dl',
      { class: 'facts' },
      fact(t.movesLeft, format.count(moves.length)),
      fact(
        t.bytesToCopy,
        !left.includes(null) ? format.bytes(leftBytes) : leftBytes > 0 ? `≥ ${format.bytes(leftBytes)}` : t.unknown,
      ),
      fact(t.throttle, rate === undefined ? t.unknown : rate === null ? t.none : `${format.bytes(rate)}/s`),
    ),
    table<MoveInProgress>({
      label: t.reassignments,
      rows: moves,
      rowKey: moveKey,
      columns: [...moveColumns(t), { id: 'copied', title: t.copiedSoFar, width: '17rem', phone: 'fact', cell: copied }],
    }),
  )
}

export function moveKey({ topic, partition }: PartitionMove): string {
  return `${topic} ${partition}`
}

export function moveColumns(t: Texts): Column<PartitionMove>[] {
  return [
    {
      id: 'topic',
      title: t.topic,
      phone: 'name',
      cell: ({ topic }) => topic,
      order: ({ topic }) => topic,
    },
    {
      id: 'partition',
      title: t.partition,
      width: '6rem',
      kind: 'number',
      phone: 'fact',
      cell: (move) => move.partition,
    },
    {
      id: 'replicas',
      title: t.replicas,
      width: '13rem',
      phone: 'end',
      cell: ({ from, to }) => `${from.join(', ')} → ${to.join(', ')}`,
    },
  ]
}

interface EndingProps {
  readonly onClose: () => void
  readonly onDone: () => void
}

function CancelDialog({ onClose, onDone }: EndingProps): JSX.Element {
  const { t } = useConsole()
  const { data, failure } = useData<MovesCancellation>('moves/cancellation', MOVES_EVERY_MS)
  const weakened = data?.weakened ?? 0
  const run = async (): Promise<string> => {
    remember('moves', null, 'tab')
    await fetchJson('moves', { method: 'DELETE' }).finally(onDone)
    return t.movesCancelled
  }
  return h(
    ChangeDialog,
    { title: t.cancelMoves, action: t.cancelMoves, command: 'ottla cluster moves --cancel', run, onClose },
    h('p', null, t.cancelMovesExplained),
    weakened > 0 ? h(Caution, {}, t.planCautions.weakened(weakened)) : null,
    failure === null ? null : h(Caution, {}, t.weakeningUnchecked, ' ', failureText(failure, t)),
  )
}

export function FinishDialog({ title, onClose, onDone }: EndingProps & { readonly title: string }): JSX.Element {
  const { t } = useConsole()
  const run = async (): Promise<string> => {
    await fetchJson('moves/finish', { method: 'POST' }).finally(onDone)
    return t.done
  }
  const command = 'ottla cluster moves --cancel\nottla cluster elect-leaders'
  return h(ChangeDialog, { title, action: title, command, run, onClose }, h('p', null, t.finishExplained))
}
