/** Decides at startup whether fetches send ranges of files, and logs the decision. */
import type { Logger } from '@ottla/base/logging'
import type { BrokerConfig } from '@ottla/config'
import { RangeSending } from '../network/range-sending.ts'
import type { BrokerPorts } from '../start-options.ts'
import { memoryPools } from './memory-pools.ts'

const SETTING = 'socket.sendfile.enable'

export function openSends(config: BrokerConfig, ports: BrokerPorts): RangeSending {
  const { openFileSender } = ports
  // A broker whose storage is in memory has no files to send.
  if (openFileSender === undefined) return new RangeSending({ files: null })
  const { sender, reason } = config.boolean(SETTING)
    ? openFileSender()
    : { sender: null, reason: `${SETTING} is false` }
  const slicesBytesMax = memoryPools(config, ports.memoryBytesMax()).sliceBytes
  return new RangeSending({ files: sender, whyNoFiles: reason, slicesBytesMax })
}

export function logFileSending({ files, whyNoFiles }: RangeSending, logger: Logger): void {
  if (files !== null) logger.info('Fetches send records with sendfile', { event: 'sendfile.enabled' })
  else if (whyNoFiles !== undefined)
    logger.info(`Fetches copy records instead of using sendfile: ${whyNoFiles}`, { event: 'sendfile.disabled' })
}
