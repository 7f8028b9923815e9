/**
 * Presents the brokers of this process to its services. A broker on hold is presented like any other, because the
 * services that open during the hold outlive it.
 */
import type { HeldBroker } from '@ottla/broker/options'
import type { ServingBrokers } from './host/hosted-services.ts'

export function servingBrokers(brokers: readonly HeldBroker[]): ServingBrokers {
  const first = brokers[0]!
  return {
    bootstrap: brokers.map(({ bootstrap }) => bootstrap).join(','),
    port: brokers.length === 1 ? first.port : null,
    listeners: () => brokers.flatMap(({ listeners }) => listeners),
    traffic: async () => (await import('./supervisor/traffic-counts.ts')).trafficOf(brokers),
    signPrincipal: (caller) => first.signPrincipal(caller),
    auditTrail: () => first.auditTrail,
    controllerConfig: () => brokers.find((broker) => broker.controllerConfig !== null)?.controllerConfig ?? null,
  }
}
