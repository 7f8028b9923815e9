/**
 * Exports the tables from which `npm run reference` generates the reference pages. Product code cannot import this
 * file.
 */
export { API, BODY_BYTES_MAX, ROUTES } from '../server/api/router.ts'
