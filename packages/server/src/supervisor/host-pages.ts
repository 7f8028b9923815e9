/** Pure functions that combine the probes and the metrics of a host's brokers into one answer for the host. */
import { metric } from '@ottla/broker/metric-definitions'

export interface BrokerPage {
  readonly id: number
  /** Null if the broker's process is not running, or has not responded in time. */
  readonly page: HostPage | null
}

export interface HostPage {
  readonly status: number
  readonly body: string
}

export function hostPage(path: string, pages: readonly BrokerPage[]): HostPage {
  return path === '/metrics' ? { status: 200, body: hostMetrics(pages) } : hostProbe(pages)
}

/** A probe succeeds if it does for every broker. Otherwise the body has the reasons. */
function hostProbe(pages: readonly BrokerPage[]): HostPage {
  const failed = pages.filter(({ page }) => page?.status !== 200)
  if (failed.length === 0) return pages[0]!.page!
  const reasons = failed.map(({ id, page }) => `broker ${id}: ${page?.body ?? 'not responding\n'}`)
  return { status: 503, body: reasons.join('') }
}

/** The text format requires that each metric is described once, and that all its samples follow. */
function hostMetrics(pages: readonly BrokerPage[]): string {
  const families = new Map<string, { readonly owner: number; readonly lines: string[] }>()
  for (const { id, page } of pages) {
    const text = page?.status === 200 ? page.body : metric('ottla_host_broker_up', 0)
    let lines: string[] = []
    for (const line of text.split('\n')) {
      const name = /^# (?:HELP|TYPE) (\S+)/.exec(line)?.[1]
      if (name !== undefined) {
        const family = families.get(name) ?? { owner: id, lines: [] }
        families.set(name, family)
        lines = family.lines
        if (family.owner === id) lines.push(line)
      } else if (line !== '' && !line.startsWith('#')) lines.push(labeled(line, id))
    }
  }
  return Array.from(families.values(), ({ lines }) => `${lines.join('\n')}\n`).join('')
}

/** A metric that a client has pushed may have its own label `broker`. It is renamed, as Prometheus would. */
function labeled(sample: string, id: number): string {
  const end = sample.search(/[{ ]/)
  const [name, rest] = [sample.slice(0, end), sample.slice(end)]
  if (!rest.startsWith('{')) return `${name}{broker="${id}"}${rest}`
  const others = rest.replace(/(^\{|",)broker="/, '$1exported_broker="').slice(1)
  return `${name}{broker="${id}"${others.startsWith('}') ? '' : ','}${others}`
}
