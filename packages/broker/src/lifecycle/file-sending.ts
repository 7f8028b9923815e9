/** Decides at startup whether fetches send ranges of files, and logs the decision. */
import type { FileSender } from '@ottla/base/sending'
import type { BrokerConfig } from '@ottla/config'
import type { BrokerPorts } from '../start-options.ts'

const SETTING = 'socket.sendfile.enable'

/** Returns null if fetches must read their records into memory. */
export function openFileSender(config: BrokerConfig, ports: BrokerPorts): FileSender | null {
  // A broker whose storage is in memory has no files to send.
  if (ports.openFileSender === undefined) return null
  const { sender, reason } = config.boolean(SETTING)
    ? ports.openFileSender()
    : { sender: null, reason: `${SETTING} is false` }
  if (sender !== null) ports.logger.info('Fetches send records with sendfile', { event: 'sendfile.enabled' })
  else ports.logger.info(`Fetches copy records instead of using sendfile: ${reason}`, { event: 'sendfile.disabled' })
  return sender
}
