/** The Logger interface, and health tracking for background tasks. */
export type { LogFields, Logger } from './logger.ts'
export { type LogLevel, NodeLogger } from './node-logger.ts'
export { TASK_NAMES, TaskHealth, taskFields } from './task-health.ts'
