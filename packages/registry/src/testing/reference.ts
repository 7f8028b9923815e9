/** Exports the definitions from which the reference documentation is generated. */
export { ERROR_CODES } from '../errors.ts'
export { ROUTES } from '../routes/route-table.ts'
