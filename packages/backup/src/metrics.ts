/** The metrics of `ottla backup monitor`. */
import type { MetricDefinition } from '@ottla/base/metrics'

const labels = { destination: 'the directory, or the URL of the bucket without its options' }

export const BACKUP_METRICS = {
  ottla_backup_newest_timestamp_seconds: {
    type: 'gauge',
    help: 'When the newest complete backup began, or 0 if none was found. It keeps its value while the destination cannot be read',
    labels,
  },
  ottla_backup_age_max_seconds: { type: 'gauge', help: 'The value of --max-age', labels },
} satisfies Record<string, MetricDefinition>
