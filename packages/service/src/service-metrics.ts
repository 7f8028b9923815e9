/** The metrics of one service. `/metrics` exposes them as `ottla_SERVICE_NAME` while its thread runs. */
import { Counter } from '@ottla/base'
import { family } from '@ottla/base/metrics'

export class ServiceMetrics {
  readonly #prefix: string
  readonly #families = new Map<string, () => string>()

  constructor(service: string) {
    this.#prefix = `ottla_${service}_`
  }

  /** Registers a counter. By Prometheus' convention, the name ends in `_total`. */
  counter(name: string, help: string): Counter {
    const count = new Counter()
    this.#families.set(name, () => family(this.#prefix + name, { type: 'counter', help }, count.value))
    return count
  }

  /** Registers a gauge whose value is obtained from `read` on each scrape. */
  gauge(name: string, help: string, read: () => number): void {
    this.#families.set(name, () => family(this.#prefix + name, { type: 'gauge', help }, read()))
  }

  /** Returns the metrics in Prometheus' text format. */
  text(): string {
    return Array.from(this.#families.values(), (family) => family()).join('')
  }
}
