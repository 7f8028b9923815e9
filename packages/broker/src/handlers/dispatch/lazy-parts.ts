/**
 * The broker components that are created on the first request that needs them, because most brokers never need them and
 * their code takes time to load.
 */

import type { ShareDelivery, ShareDeliveryOptions } from '../../share-partition/share-delivery.ts'
import type { ClientTelemetry, ClientTelemetryOptions } from '../../telemetry/client-telemetry.ts'
import type { BrokerParts } from '../request/broker-parts.ts'

/** A component that is created on first use. */
class LazyPart<T> {
  readonly #make: () => Promise<T>
  #making: Promise<T> | null = null
  #made: T | null = null

  constructor(make: () => Promise<T>) {
    this.#make = make
  }

  /** The component, or null if it has not been created yet. */
  get made(): T | null {
    return this.#made
  }

  use(): Promise<T> {
    this.#making ??= this.#make().then((made) => {
      this.#made = made
      return made
    })
    return this.#making
  }
}

export interface LazyParts {
  /** Delivers records to share consumers. */
  readonly shareDelivery: LazyPart<ShareDelivery>
  /** Receives the metrics that clients push. */
  readonly clientTelemetry: LazyPart<ClientTelemetry>
}

type Options = ShareDeliveryOptions & Pick<ClientTelemetryOptions, 'image' | 'clock'> & Pick<BrokerParts, 'config'>

export function lazyParts(options: Options): LazyParts {
  return {
    shareDelivery: new LazyPart(async () => {
      const { ShareDelivery } = await import('../../share-partition/share-delivery.ts')
      return new ShareDelivery(options)
    }),
    clientTelemetry: new LazyPart(async () => {
      const { ClientTelemetry } = await import('../../telemetry/client-telemetry.ts')
      const reader = new LazyPart(async () => new (await import('../../telemetry/otlp-metrics.ts')).OtlpReader())
      return new ClientTelemetry({
        ...options,
        bytesMax: () => options.config().int('telemetry.max.bytes'),
        openReader: () => reader.use(),
      })
    }),
  }
}
