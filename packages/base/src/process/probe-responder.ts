/**
 * The entry point of the process that answers a broker's HTTP endpoint while a disk blocks the broker
 * (disk-watchdog-thread.ts). The liveness probe passes, because a restart would not help, and would turn a long
 * snapshot into a crash. Every other request fails.
 */
import { createServer } from 'node:http'

const LISTENING_DESCRIPTOR = 3

createServer(({ url = '' }, response) => {
  const isLiveness = url.split('?', 1)[0] === '/live'
  response.writeHead(isLiveness ? 200 : 503, { 'content-type': 'text/plain', connection: 'close' })
  response.end(isLiveness ? 'live\n' : `The disk of ${process.argv[2]} blocks this broker\n`)
}).listen({ fd: LISTENING_DESCRIPTOR })

// The port must be free for the next process once the broker is gone.
process.on('disconnect', () => process.exit())
if (!process.connected) process.exit()
