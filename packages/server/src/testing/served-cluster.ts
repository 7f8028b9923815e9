/**
 * For tests: several brokers in this process, each of which serves all services on its listeners, as `ottla start`
 * does.
 */
import { Broker, type StartOptions } from '@ottla/broker'
import { LocalCluster } from '@ottla/broker/local-cluster'
import { ServiceHost } from '../host/service-host.ts'
import { SERVICES } from '../services.ts'

export class ServedCluster extends LocalCluster {
  protected static override async startBroker(options: StartOptions): Promise<Broker> {
    const host = new ServiceHost(options, SERVICES)
    const broker = await Broker.start(host.added(options))
    broker.stopAfter(host)
    host.serve({
      bootstrap: broker.bootstrap,
      port: broker.port,
      listeners: () => broker.listeners,
      traffic: async () => ({ brokers: 1, inBytes: 0, outBytes: 0 }),
      signPrincipal: (caller) => broker.signPrincipal(caller),
      auditTrail: () => broker.auditTrail,
    })
    return broker
  }
}
