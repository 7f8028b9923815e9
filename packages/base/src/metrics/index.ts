/** Prometheus's text format, and the metrics of the process. */
export { EndOffsets } from './end-offsets.ts'
export { EventLoopDelay } from './event-loop-delay.ts'
export { LongestTurn } from './longest-loop-turn.ts'
export { type ProcessStats, processStats } from './process-metrics.ts'
export {
  escaped,
  family,
  head,
  histogramLines,
  type Labels,
  line,
  type MetricDefinition,
  type Sample,
  type Values,
} from './prometheus-text.ts'
