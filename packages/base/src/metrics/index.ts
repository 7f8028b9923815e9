/** Prometheus's text format, and the metrics of the process. */
export { EventLoopDelay } from './event-loop-delay.ts'
export { LongestTurn } from './longest-loop-turn.ts'
export { type ProcessFigures, processFigures } from './process-metrics.ts'
export {
  counter,
  escaped,
  family,
  gauge,
  head,
  histogramLines,
  type Labels,
  line,
  type Sample,
} from './prometheus-text.ts'
