/** Runs the consumer in the background, and shuts down. Without NEXT_MANUAL_SIG_HANDLE=true, Next.js would exit first. */
import { setTimeout as sleep } from 'node:timers/promises'
import { DisposedError, type GroupConsumer } from 'ottla'
import { services } from './services'
import './shipping'

export function start(): void {
  if (services.isStarted) return
  services.isStarted = true
  void consume()
  // Ctrl+C can arrive twice, because `next dev` passes it on to its server.
  for (const name of ['SIGINT', 'SIGTERM']) process.on(name, () => void shutDown())
}

async function consume(): Promise<void> {
  let consumer: GroupConsumer | undefined
  for (;;) {
    try {
      consumer ??= await services.kafka.consumer({
        group: 'shipping',
        topics: ['orders'],
        from: 'beginning',
      })
      return await consumer.forEach(async (record) => await services.handle!(record), {
        attempts: Number.POSITIVE_INFINITY,
      })
    } catch (error) {
      if (error instanceof DisposedError) return
      console.error(error)
      await sleep(1000)
    }
  }
}

async function shutDown(): Promise<void> {
  console.log('Shutting down')
  await services.kafka.close()
  await Promise.race([Promise.all(services.responses), sleep(2000)])
  process.exit(0)
}
