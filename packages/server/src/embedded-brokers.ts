/** The brokers that applications embed. They extend the brokers of packages/broker by serving the schema registry at `/registry`. */
import { Broker as BareBroker, type StartOptions } from '@ottla/broker'
import { LocalCluster as BareCluster } from '@ottla/broker/local-cluster'
import { EmbeddedServices } from './embedded-services.ts'

/** A broker in this process. Its listeners also serve the schema registry, which starts a thread on its first request. */
export class Broker extends BareBroker {
  /** @internal */
  static override async start(options: StartOptions = {}): Promise<Broker> {
    const services = new EmbeddedServices(options)
    // biome-ignore lint/complexity/noThisInStatic: the instance must have this class
    const broker = await super.start({ services, ...options })
    services.serve(broker)
    broker.stopAfter(services)
    return broker
  }
}

/** A cluster of several brokers in this process. Each serves the schema registry. */
export class LocalCluster extends BareCluster {
  /** @internal */
  protected static override startBroker(options: StartOptions): Promise<Broker> {
    return Broker.start(options)
  }
}
