/**
 * A worker of resets.ts, with the client of any checkout. Arguments: the checkout, the brokers and the queue. A job is
 * `NAME DURATION_MS`. Prints `start` or `end`, the job's name, the attempt and the time.
 */
import { writeSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { systemTimers } from '@ottla/base/time'
import { formats } from '@ottla/client'

const [checkout, brokers, name] = process.argv.slice(2) as [string, string, string]
const module = pathToFileURL(`${checkout}/packages/client/src/kafka.ts`).href
const { Kafka } = (await import(module)) as typeof import('@ottla/client/kafka')
const kafka = new Kafka({ brokers, onEvent: () => {} })
process.once('SIGTERM', () => void kafka.close())

await kafka.queue(name, { value: formats.text }).work(
  async ({ value, attempt }) => {
    const [job, durationMs] = value.split(' ')
    writeSync(1, `start ${job} ${attempt} ${Date.now()}\n`)
    await systemTimers.sleep(Number(durationMs))
    writeSync(1, `end ${job} ${attempt} ${Date.now()}\n`)
  },
  { concurrency: 20 },
)
