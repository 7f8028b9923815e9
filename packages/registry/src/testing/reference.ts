/** What the generated reference is written from. */
export { ERROR_CODES } from '../errors.ts'
export { ROUTES } from '../routes/route-table.ts'
