/** The tables from which `npm run reference` generates the reference pages. Product code cannot import this file. */
export { METRIC_SECTIONS } from '../metrics/definitions.ts'
export { ADMIN_ROUTES } from '../metrics/server.ts'
export { DEFAULTS } from '../start-options.ts'
