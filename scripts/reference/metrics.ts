/**
 * Writes docs/reference/metrics.md from the definitions of the broker's metrics, and from the metrics that each service
 * registers.
 */

import { BACKUP_METRICS } from '@ottla/backup/metrics'
import type { MetricDefinition } from '@ottla/base/metrics'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { METRIC_SECTIONS } from '@ottla/broker/testing/reference.ts'
import {
  BALANCER_METRICS,
  HEALTH_METRICS,
  HOST_METRICS,
  SERVICES,
  type ServiceEntry,
} from '@ottla/server/testing/reference.ts'
import { ServiceRuntime } from '@ottla/service/runtime'
import { TABLE_METRICS } from '@ottla/tables'
import { code, page, plain, table } from './markdown.ts'

type Metric = readonly [name: string, definition: MetricDefinition]

export async function metricsPage(): Promise<string> {
  const ofBroker = METRIC_SECTIONS.map((section) => ({
    ...section,
    metrics: Object.entries<MetricDefinition>(section.metrics),
  }))
  const ofServices = (await Promise.all(SERVICES.map(serviceMetrics))).flat()
  return page('Metrics', [
    `Every metric that a broker exposes at \`/metrics\` when it is started with \`--http HOST:PORT\`. Names in parentheses are those of the
corresponding metrics of Kafka. See [monitoring](../operate/monitoring.md) for dashboards and alerts.`,
    ...ofBroker.flatMap((section) => [
      `## ${section.title}`,
      ...('about' in section ? [section.about] : []),
      metricTable(section.metrics),
    ]),
    '## Health',
    'The [problems](problems.md) that `ottla top` shows. A broker of `ottla start` reports those of its groups, and the controller those of the cluster.',
    metricTable(Object.entries(HEALTH_METRICS)),
    '## Services',
    'Reported after the first request to the service, and by `ottla serve`.',
    metricTable(ofServices),
    '## Balancer',
    'Reported by the controller, with [`balancer.enable=true`](../operate/balancer.md).',
    metricTable(Object.entries(BALANCER_METRICS)),
    '## Backups',
    'Reported by [`ottla backup monitor`](../operate/backup.md#notice-a-missing-backup).',
    metricTable(Object.entries(BACKUP_METRICS)),
    '## Iceberg tables',
    'Reported by [`ottla table sync --listen HOST:PORT`](../develop/tables.md#run-it-continuously).',
    metricTable(Object.entries(TABLE_METRICS)),
  ])
}

function metricTable(metrics: readonly Metric[]): string {
  const rows = metrics.map(([name, { type, labels = {}, help }]) => {
    const shown = Object.entries(labels).map(([label, values]) => code(label) + (values === '' ? '' : ` (${values})`))
    return [code(name), type, shown.join(', '), plain(help)]
  })
  return table(['metric', 'type', 'labels', 'description'], rows)
}

/**
 * Opens a service to collect the metrics that it registers. The service does not connect to a broker until it receives
 * a request.
 */
async function serviceMetrics({ name, load }: ServiceEntry): Promise<Metric[]> {
  const cluster = { bootstrap: '', mechanisms: [], tls: null, shortcuts: [] }
  const ports = { logger: new MemoryLogger(), traffic: async () => null }
  await using runtime = await ServiceRuntime.open((await load()).service, { name, settings: {}, cluster }, ports)
  const own = Array.from(
    runtime.metrics().matchAll(/^# HELP (\S+) (.*)\n# TYPE \S+ (\w+)\n(?:\w+\{(\w+)=)?/gm),
    ([, metric, help, type, label]): Metric => [
      metric!,
      { help: help!, type: type as MetricDefinition['type'], labels: label === undefined ? {} : { [label]: '' } },
    ],
  )
  return [...Object.entries(HOST_METRICS).map(([suffix, one]): Metric => [`ottla_${name}_${suffix}`, one]), ...own]
}
