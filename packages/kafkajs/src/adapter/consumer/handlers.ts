/** Calls `eachMessage` or `eachBatch` for one batch, and records its progress in `OwnedPartition.resolved`. */
import type { EventLoopShare } from '@ottla/client/consumer'
import { ProtocolError } from '@ottla/protocol'
import type { EachBatchHandler, EachMessageHandler } from '../../../types/index.js'
import { mappedError, parseOffset, protocolError } from '../error-mapping.ts'
import { byTopic, parseTopicOffsets, processedOffset } from '../offset-lists.ts'
import type { Batch } from './batch.ts'
import type { OwnedOffsets, OwnedPartition } from './owned-offsets.ts'
import type { Session } from './settings.ts'

/** What handlers need from their generation. */
export interface HandlerHost {
  readonly session: Session
  readonly offsets: OwnedOffsets
  readonly share: EventLoopShare
  /** Why the generation has ended, or null while it runs. */
  readonly ending: 'rebalance' | 'stop' | null
  setPaused(owned: OwnedPartition, isPaused: boolean): void
  resolve(owned: OwnedPartition, nextOffset: number): void
}

interface Call {
  readonly host: HandlerHost
  readonly owned: OwnedPartition
  readonly batch: Batch
}

export async function callEachMessage(eachMessage: EachMessageHandler, { host, owned, batch }: Call): Promise<void> {
  const { topic, partition, key } = owned
  const { offsets, share } = host
  const { controls, config } = host.session
  const { heartbeat, pause } = handlerControls(host, owned)
  for (const message of batch.messages) {
    if (host.ending !== null || controls.isPaused(owned) || (controls.seeks.size > 0 && controls.seeks.has(key))) return
    // The offset is read first, because a handler may change the message.
    const nextOffset = Number(message.offset) + 1
    await eachMessage({ topic, partition, message, heartbeat, pause })
    owned.resolved = nextOffset
    owned.silentSeconds = 0
    if (config.autoCommit !== false && offsets.isCommitDue) await offsets.autoCommit()
    const turn = share.next()
    if (turn !== null) await turn
  }
  owned.resolved = Number(batch.lastOffset()) + 1
}

export async function callEachBatch(eachBatch: EachBatchHandler, { host, owned, batch }: Call): Promise<void> {
  const { offsets } = host
  const { controls, config } = host.session
  const lastMessageOffset = Number(batch.messages.at(-1)!.offset)
  const endOffset = Number(batch.lastOffset()) + 1
  let hasSeenStop = false
  await eachBatch({
    ...handlerControls(host, owned),
    batch,
    resolveOffset(given) {
      const offset = parseOffset(given, { least: -1 })
      host.resolve(owned, offset === lastMessageOffset ? endOffset : offset + 1)
    },
    uncommittedOffsets: () => ({ topics: byTopic(offsets.uncommitted(), processedOffset) }),
    async commitOffsetsIfNecessary(given) {
      if (!given && !offsets.isCommitDue) return
      await offsets.commit(given?.topics && parseTopicOffsets(given.topics)).catch((error: unknown) => {
        throw mappedError(error)
      })
    },
    isStale: () => controls.seeks.has(owned.key),
    isRunning() {
      hasSeenStop ||= host.ending === 'stop'
      return host.ending !== 'stop'
    },
  })
  // A handler that has seen the consumer stop may have returned early, so only what it has resolved itself counts as processed.
  if (config.eachBatchAutoResolve !== false && !hasSeenStop) owned.resolved = endOffset
}

function handlerControls(host: HandlerHost, owned: OwnedPartition) {
  return {
    /** Heartbeats are sent in the background. This call lets them run, and ends a long handler when the group is waiting for it. */
    async heartbeat(): Promise<void> {
      if (owned.silentSeconds !== null) owned.silentSeconds = 0
      await host.share.next()
      if (host.ending === 'rebalance') throw protocolError(new ProtocolError('REBALANCE_IN_PROGRESS'))
    },
    pause(): () => void {
      host.setPaused(owned, true)
      return () => host.setPaused(owned, false)
    },
  }
}
