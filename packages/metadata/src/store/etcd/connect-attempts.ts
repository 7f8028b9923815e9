/**
 * Limits how long gRPC may try to connect to an etcd member. gRPC has no timeout for TCP, TLS or the HTTP/2 settings,
 * starts no other attempt while one is pending, and leaves the attempt's socket open when its client is closed. After
 * an aborted attempt, it resolves the member's name and connects again.
 *
 * gRPC passes each address from its resolver to `net.connect` as the options, so the resolver below adds an abort
 * signal to the addresses. DNS lookups are left to the system's timeouts: they cannot be aborted, and gRPC runs one at
 * a time.
 */
// biome-ignore-all lint/style/noRestrictedImports: A metadata store is itself an I/O adapter.
import type { ChannelOptions, experimental } from '@grpc/grpc-js'
import type { Timer, Timers } from '@ottla/base/time'

/** The timeout of one attempt. It allows for two retransmissions of a lost SYN. */
export const CONNECT_ATTEMPT_MS_MAX = 5_000

const SCHEME = 'ottla-etcd'
const ATTEMPTS_OPTION = 'ottla.connect_attempts'

export class ConnectAttempts {
  readonly #timers: Timers
  readonly #isConnected: () => boolean
  readonly #recent = new Map<AbortController, Timer>()

  constructor(timers: Timers, isConnected: () => boolean) {
    this.#timers = timers
    this.#isConnected = isConnected
  }

  /** Returns the target and the options for a gRPC client whose attempts this object limits. */
  targetOf(address: string, grpc: typeof experimental): { target: string; options: ChannelOptions } {
    registerResolver(grpc)
    return { target: `${SCHEME}:///${address}`, options: { [ATTEMPTS_OPTION]: this } }
  }

  /** Starts the timeout of an attempt, and returns the signal for its socket. */
  begin(): AbortSignal {
    const attempt = new AbortController()
    const timer = this.#timers.after(CONNECT_ATTEMPT_MS_MAX, () => this.#end(attempt))
    this.#recent.set(attempt, timer)
    return attempt.signal
  }

  /** Aborts the pending attempts. */
  close(): void {
    for (const attempt of this.#recent.keys()) this.#end(attempt)
  }

  #end(attempt: AbortController): void {
    this.#recent.get(attempt)?.cancel()
    this.#recent.delete(attempt)
    if (!this.#isConnected()) attempt.abort()
  }
}

/** The resolver finds its ConnectAttempts in the channel's options, so one registration can replace another. */
function registerResolver(grpc: typeof experimental): void {
  class AbortableAddresses implements experimental.Resolver {
    readonly #dns: experimental.Resolver

    constructor(target: experimental.GrpcUri, listener: experimental.ResolverListener, options: ChannelOptions) {
      const attempts: ConnectAttempts = options[ATTEMPTS_OPTION]
      const abortable = ({ addresses }: experimental.Endpoint): experimental.Endpoint => ({
        addresses: addresses.map((address) => ({
          ...address,
          // This is a getter, because gRPC reuses an address for many attempts.
          get signal() {
            return attempts.begin()
          },
        })),
      })
      const resolved: experimental.ResolverListener = (found, ...rest) =>
        listener(found.ok ? { ok: true, value: found.value.map(abortable) } : found, ...rest)
      this.#dns = grpc.createResolver({ ...target, scheme: 'dns' }, resolved, options)
    }

    static getDefaultAuthority({ path }: experimental.GrpcUri): string {
      return path
    }

    updateResolution(): void {
      this.#dns.updateResolution()
    }

    destroy(): void {
      this.#dns.destroy()
    }
  }
  grpc.registerResolver(SCHEME, AbortableAddresses)
}
