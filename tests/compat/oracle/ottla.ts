/** Starts Ottla for the scenarios: in this process, with its data in memory, on a free port. */
import { MemoryObjectStore } from '@ottla/base/testing/memory-object-store.ts'
import { Broker } from '@ottla/broker'
import { PROFILES, type ProfileName } from './profiles.ts'
import type { Target } from './run.ts'
import { warmUp } from './warm-up.ts'

export class Ottla implements AsyncDisposable {
  readonly #broker: Broker
  readonly target: Target

  /** `settings` apply unless the profile overrides them. */
  static async start(profile: ProfileName, settings: Readonly<Record<string, string>> = {}): Promise<Ottla> {
    const all = { ...settings, ...PROFILES[profile] }
    if (profile === 'logins') {
      // Clients connect to the first listener.
      const listeners = 'LOGIN://127.0.0.1:0,PLAINTEXT://127.0.0.1:0'
      return new Ottla(await Broker.start({ storage: 'memory', settings: { ...all, listeners } }))
    }
    const tiered = profile === 'tiered' && {
      settings: { ...all, 'object.store': 'file:///objects' },
      ports: { openObjects: async () => new MemoryObjectStore() },
    }
    const ottla = new Ottla(await Broker.start({ storage: 'memory', port: 0, settings: all, ...tiered }))
    // The connections of the warm-up would count towards this profile's limits until the broker has seen them close.
    if (profile !== 'crowded') await warmUp(ottla.target, profile)
    return ottla
  }

  private constructor(broker: Broker) {
    this.#broker = broker
    this.target = { host: '127.0.0.1', port: broker.port, places: [[`:${broker.port}`, ':<port>']], propagationMs: 0 }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#broker[Symbol.asyncDispose]()
  }
}
