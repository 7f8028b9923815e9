/** Serves the console, and responds to a shutdown request, while a starting broker waits for `ottla cluster recover`. */
import type { StartOptions } from '@ottla/broker/options'
import type { ServiceHost } from './host/service-host.ts'

type OnHold = NonNullable<StartOptions['onHold']>

/** Runs `start`. If `stopping` aborts during a hold, this stops the broker and rejects with the abort reason. */
export async function startThroughHold<Started>(
  start: (onHold: OnHold) => Promise<Started>,
  { host, stopping }: { readonly host: Pick<ServiceHost, 'serve'>; readonly stopping: AbortSignal },
): Promise<Started> {
  let held: Parameters<OnHold>[0] | null = null
  // Ignore a failure here, because `start` rejects with it too.
  const stop = (): void => void held?.[Symbol.asyncDispose]().then(undefined, () => {})
  stopping.addEventListener('abort', stop)
  try {
    return await start((broker) => {
      held = broker
      const { bootstrap, port } = broker
      const traffic = async () => (await import('./supervisor/traffic-counts.ts')).trafficOf([broker])
      host.serve({ bootstrap, port, traffic, signPrincipal: (caller) => broker.signPrincipal(caller) })
      if (stopping.aborted) stop()
    })
  } catch (error) {
    throw held !== null && stopping.aborted ? stopping.reason : error
  } finally {
    stopping.removeEventListener('abort', stop)
  }
}
