/**
 * Cancels, replaces and debounces jobs by key. A stream keeps the last command of each key, and adds its job to the queue
 * when it is due. `node keyed-jobs.ts` runs the stream and a worker, `node keyed-jobs.ts KEY SECONDS TEXT` sets the job of a key, and
 * `node keyed-jobs.ts KEY` cancels it.
 */
import { formats, Kafka, TypedTopic } from 'ottla'
import { StreamsApp } from 'ottla/streams'

type Reminder = { key: string; text: string }
type Command = { type: 'set'; delayMs: number; job: Reminder } | { type: 'cancel' }

await using kafka = new Kafka({ brokers: process.env['BROKERS'] ?? '127.0.0.1:9092' })
const commands = new TypedTopic('reminder-commands', { value: formats.json<Command>() })
const jobs = { value: formats.json<Reminder>() }
const reminders = kafka.queue('reminders', jobs)

async function serve(): Promise<void> {
  // A job is due even if no further command arrives. The application has no windows, so no record can be dropped as late.
  const app = new StreamsApp({ id: 'pending-reminders', advanceByClockAndDropLateAfter: '1s' })
  app
    .stream(commands)
    .process<Reminder, Reminder>('pending', {
      onRecord(command, { state, timers }) {
        timers.cancel()
        if (command.type === 'cancel') return state.delete()
        state.set(command.job)
        timers.after(command.delayMs)
      },
      onTimer({ state, emit }) {
        emit(state.get()!)
        state.delete()
      },
    })
    .to(new TypedTopic(reminders.name, jobs))
  // Any call of the queue creates its topic, which the stream needs.
  await reminders.counts()
  const running = await app.start({ kafka, stateDirectory: process.env['STATE'] ?? './state' })
  for (const name of ['SIGINT', 'SIGTERM']) process.once(name, () => void kafka.close())
  await Promise.all([running.closed, reminders.work(({ value }) => console.log(`remind ${value.key}: ${value.text}`))])
}

const { error } = (await (await kafka.admin()).createTopics([{ name: commands.name }]))[0]!
if (error !== null && error.error !== 'TOPIC_ALREADY_EXISTS') throw error
const [key, seconds, text = ''] = process.argv.slice(2)
if (key === undefined) await serve()
else if (seconds === undefined) await commands.send(kafka, { key, value: { type: 'cancel' } })
else {
  // An invalid delay would stop the stream, so it must not become a command.
  if (!/^\d{1,9}$/.test(seconds)) throw new Error('Usage: node keyed-jobs.ts [KEY [SECONDS TEXT]]')
  await commands.send(kafka, { key, value: { type: 'set', delayMs: 1000 * Number(seconds), job: { key, text } } })
}
