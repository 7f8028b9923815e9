/** A worker of the shop in shop.ts. It prints `ready`, and then the id of each job whose effect has happened. */
import { writeSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { SHOP_QUEUES } from './shop-queues.ts'

const WORK_MS = 30
const REPORT_MS = 2_000

const [system, port] = process.argv.slice(2)
const queue = await SHOP_QUEUES[system as keyof typeof SHOP_QUEUES](Number(port))
process.once('SIGTERM', () => void queue.close().then(() => process.exit(0)))
await queue.work(async ({ id, kind, attempt, signal, progress, unrecoverable }) => {
  if (kind === 'invalid') throw unrecoverable('The card does not exist')
  if (kind === 'flaky' && attempt === 1) throw new Error('The bank is busy')
  if (kind === 'report') {
    await progress(0)
    await sleep(REPORT_MS, null, { signal })
  } else await sleep(WORK_MS)
  writeSync(1, `${id}\n`)
  return `receipt for ${id}`
})
writeSync(1, 'ready\n')
