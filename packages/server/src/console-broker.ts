/** Runs a broker with the console and the schema registry, for a command other than `ottla start`. */
import { Broker, type StartOptions } from '@ottla/broker'
import { ServiceHost } from './host/service-host.ts'
import { SERVICES } from './services.ts'
import { servingBrokers } from './serving-brokers.ts'

/** Calls `use` when the broker is serving, and stops the broker when that call has ended. */
export async function withConsoleBroker(options: StartOptions, use: (broker: Broker) => Promise<void>): Promise<void> {
  const services = SERVICES.filter(({ name }) => name === 'console' || name === 'registry')
  await using host = new ServiceHost(options, services)
  await using broker = await Broker.start(host.added(options))
  broker.stopAfter(host)
  host.serve(servingBrokers([broker]))
  await Promise.race([use(broker), broker.failed])
}
